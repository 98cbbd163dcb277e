#!/usr/bin/env bash
# Checks and packs the Go library, and builds its conformance driver against the installed module.
# It needs Go, git and a C compiler (for the race detector), downloads nothing, and writes to target/sdk/go.
# With BUILD_ONLY=1 it runs no test.
set -euo pipefail
# The tests run in several directories, so a relative path has to be resolved first.
[[ ${KUNCI_BIN:-} != [!/]*/* ]] || KUNCI_BIN=$PWD/$KUNCI_BIN
cd "$(dirname "${BASH_SOURCE[0]}")"
here=$PWD
repo=$(cd ../.. && pwd)
out=$repo/target/sdk/go

export KUNCI_BIN=${KUNCI_BIN:-$repo/target/debug/kunci}
# With -race everywhere, the standard library is built once.
export GOFLAGS='-race -modcacherw -buildvcs=false' GORACE='halt_on_error=1 atexit_sleep_ms=0'
# The module cache is new each time, because Go never fetches a version twice.
export GOMODCACHE=$out/modules GOPROXY=off GONOPROXY=none GOWORK=off GOTOOLCHAIN=local
# The build cache would also remember which files that version had at an earlier run.
export GODEBUG=goindex=0
rm -rf "$out"/{docs,modules}
mkdir -p "$out/docs"

unformatted=$(gofmt -s -l . ../../bench/wide/go)
[[ -z $unformatted ]] || { echo "run gofmt -s -w on: $unformatted" >&2; exit 1; }
# integrations.sh vets the modules that have dependencies.
# This also refuses API that is newer than the version in go.mod.
go vet ./...
go -C dev vet ./...
go_test() { [[ -n ${BUILD_ONLY:-} ]] || go test -vet=off -count=1 -timeout=20m "$@"; }
go_test -parallel=4 ./...

go doc -all . >"$out/docs/kunci.txt"
go doc -all ./kuncitest >"$out/docs/kuncitest.txt"
./pack.sh

# Each install goes into a project outside the checkout, which also needs a module from another proxy.
projects=$(mktemp -d)
trap 'rm -rf "$projects"' EXIT
mkdir "$projects"/{other,KUNCI_REPO,KUNCI_DIST}
cd "$projects/other"
echo 'module other.example/other' >go.mod
echo 'package other' >other.go
"$out/pack" "$projects/proxy" other.example/other v1.0.0
export GOPROXY=file://$projects/proxy GONOSUMDB=other.example

install_from() {
    cd "$projects/$1"
    rm -rf "$GOMODCACHE"
    printf 'module example\n\ngo 1.22\n\nrequire other.example/other v1.0.0\n' >go.mod
    printf 'package example\n\nimport _ "other.example/other"\n' >example.go
    "$here/dev/readme/install.sh" "$here/README.md" "$1"
    cp -R "$here/dev/readme" .
    awk -v out=readme -f readme/extract.awk "$here/README.md"
    go mod tidy
    go build .
}

install_from KUNCI_REPO
# The other examples may need changes that aren't committed yet.
go_test readme/main{,_test}.go
install_from KUNCI_DIST
go_test ./readme

cp -R "$here/dev/driver" .
go build -o "$out/driver.bin" ./driver
printf '#!/usr/bin/env bash\nGORACE=%q exec %q\n' "$GORACE" "$out/driver.bin" >"$out/driver"
chmod +x "$out/driver"
