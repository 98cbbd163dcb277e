#!/usr/bin/env bash
# Tests the Go modules with database drivers, OpenTelemetry, client-go and controller-runtime, builds the holder for
# controller-runtime, and installs the Kubernetes module in both ways. It needs Go 1.26, PostgreSQL and MariaDB (or MySQL
# in KUNCI_MYSQL_BIN), and downloads the modules of integrations/go.sum.
# With BUILD_ONLY=1 it runs no test.
set -euo pipefail
[[ ${KUNCI_BIN:-} != [!/]*/* ]] || KUNCI_BIN=$PWD/$KUNCI_BIN
cd "$(dirname "${BASH_SOURCE[0]}")"
here=$PWD
repo=$(cd ../.. && pwd)

export KUNCI_BIN=${KUNCI_BIN:-$repo/target/debug/kunci}
# Without -race, since client-go takes minutes to compile.
export GOFLAGS='-modcacherw -buildvcs=false' GOWORK=off GOTOOLCHAIN=local GODEBUG=goindex=0
export GOMODCACHE=${GOMODCACHE:-$repo/target/sdk/go/dependencies}
go -C integrations build -o "$repo/target/sdk/go/controller-holder" ./holder
[[ -z ${BUILD_ONLY:-} ]] || exit 0

for programs in /usr/lib/postgresql/*/bin; do PATH=$programs:$PATH; done
projects=$(mktemp -d)
database=$(mktemp -d)

# PostgreSQL refuses to run as root.
as_owner() (
    cd "$database"
    if ((EUID == 0)); then setpriv --reuid=nobody --regid="$(id -g nobody)" --clear-groups "$@"; else "$@"; fi
)
# Go never fetches a version twice, so the packages of this run must not stay in the cache.
forget_packages() { rm -rf "$GOMODCACHE"/{,cache/download/}kunci.example; }
clean_up() {
    [[ ! -e $database/data/postmaster.pid ]] || as_owner pg_ctl stop --silent -D data -m immediate
    [[ -z ${mysqld_pid:-} ]] || { kill -KILL "$mysqld_pid" && wait "$mysqld_pid"; } 2>/dev/null || true
    rm -rf "$projects" "$database"
    forget_packages
}
trap clean_up EXIT

((EUID != 0)) || chown nobody "$database"
as_owner initdb -D data -A trust -U postgres -E UTF8 --locale=C --no-sync >/dev/null
as_owner pg_ctl start --silent -D data -l log -o "-k '$database' -p 5432 -c listen_addresses= -c fsync=off"
export TEST_DATABASE="host=$database port=5432 user=postgres dbname=postgres sslmode=disable"
"$KUNCI_BIN" fence postgres print | psql -qX -v ON_ERROR_STOP=1 "$TEST_DATABASE"

mysql_home=$projects/mysql
mkdir "$mysql_home"
settings=(--no-defaults --datadir="$mysql_home/data" --tmpdir="$mysql_home" --innodb-buffer-pool-size=16M --innodb-use-native-aio=0)
if [[ -n ${KUNCI_MYSQL_BIN:-} ]]; then
    mysqld=$KUNCI_MYSQL_BIN/mysqld mysql=$KUNCI_MYSQL_BIN/mysql
    "$mysqld" "${settings[@]}" --initialize-insecure
else
    mysqld=/usr/sbin/mariadbd mysql=mariadb
    mariadb-install-db "${settings[@]}" --auth-root-authentication-method=normal --skip-test-db --skip-name-resolve >/dev/null
fi
"$mysqld" "${settings[@]}" --user=root --skip-networking --loose-mysqlx=0 --socket="$mysql_home/socket" &>"$mysql_home/log" &
mysqld_pid=$!
run_sql() { "$mysql" --no-defaults --user=root --protocol=socket --socket="$mysql_home/socket" "$@"; }
give_up_at=$((SECONDS + 120))
until run_sql -e "CREATE DATABASE shop; CREATE USER shop; GRANT ALL ON shop.* TO shop" 2>/dev/null; do
    ((SECONDS < give_up_at)) || { cat "$mysql_home/log" >&2; exit 1; }
    sleep 0.5
done
"$KUNCI_BIN" fence mysql print | run_sql
run_sql -e "GRANT EXECUTE ON kunci.* TO shop"
export TEST_MYSQL="shop@unix($mysql_home/socket)/shop"

diff <(sed -n '/^func /,/^}/p' kubernetes/README.md) <(sed -n '/^func /,/^}/p' integrations/election/manager.go)
go -C integrations vet ./... kunci.example/kunci-kubernetes
# The elections mostly sleep, the longest for five minutes.
go -C integrations test -vet=off -count=1 -parallel=32 -timeout=10m ./...
./electors.sh oldest
./electors.sh newest

./pack.sh
forget_packages
for source in KUNCI_REPO KUNCI_DIST; do
    mkdir "$projects/$source"
    cd "$projects/$source"
    cp "$here"/integrations/{go.mod,go.sum,election/manager.go} .
    go mod edit -drop{require,replace}=kunci.example/kunci-{client,kubernetes}
    "$here/dev/readme/install.sh" "$here/kubernetes/README.md" $source
    go mod tidy
    go build ./...
done

"$repo/sdk/windows.sh" go
