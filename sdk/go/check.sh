#!/usr/bin/env bash
# Checks and packs the Go library, and builds its conformance driver against the installed module.
# It needs Go and a C compiler (for the race detector), downloads nothing, and writes to target/sdk/go.
set -euo pipefail
# The tests run in several directories, so a relative path has to be resolved first.
[[ ${KUNCI_BIN:-} != [!/]*/* ]] || KUNCI_BIN=$PWD/$KUNCI_BIN
cd "$(dirname "${BASH_SOURCE[0]}")"
here=$PWD
repo=$(cd ../.. && pwd)
out=$repo/target/sdk/go
module=kunci.example/kunci-client
version=v0.1.0

export KUNCI_BIN=${KUNCI_BIN:-$repo/target/debug/kunci}
# With -race everywhere, the standard library is built once.
export GOFLAGS='-race -modcacherw -buildvcs=false' GORACE='halt_on_error=1 atexit_sleep_ms=0'
# The module cache is new each time, because Go never fetches a version twice.
export GOMODCACHE=$out/modules GOPROXY=off GONOPROXY=none GOWORK=off GOTOOLCHAIN=local
# The build cache would also remember which files that version had at an earlier run.
export GODEBUG=goindex=0
rm -rf "$out"/{dist,docs,modules,project}
mkdir -p "$out"/{docs,project}

unformatted=$(gofmt -s -l . ../../bench/libraries/go/sessions.go)
[[ -z $unformatted ]] || { echo "run gofmt -s -w on: $unformatted" >&2; exit 1; }
# This also refuses API that is newer than the version in go.mod.
go vet ./...
go -C dev vet ./...
go test -vet=off -count=1 -parallel=4 -timeout=5m ./...

go doc -all . >"$out/docs/kunci.txt"
go doc -all ./kuncitest >"$out/docs/kuncitest.txt"
go run dev/names/main.go $module >"$out/names.txt"
go run dev/pack/main.go "$out/dist" $module $version "$repo"/LICENSE-{MIT,APACHE}

cd "$out/project"
printf 'module example\n\ngo 1.22\n' >go.mod
install=$(grep "^GOPROXY=.* go get $module@$version$" "$here/README.md")
KUNCI_REPO=$repo bash -c "$install"
cp -R "$here"/dev/{driver,readme} .
awk -v out=readme -f readme/extract.awk "$here/README.md"
go test -vet=off -count=1 -timeout=5m ./readme

go build -o "$out/driver.bin" ./driver
printf '#!/usr/bin/env bash\nGORACE=%q exec %q\n' "$GORACE" "$out/driver.bin" >"$out/driver"
chmod +x "$out/driver"
