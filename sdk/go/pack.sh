#!/usr/bin/env bash
# Builds the packages of both Go modules, as a module proxy in target/sdk/go/dist. It needs only Go.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
repo=$(cd ../.. && pwd)
out=$repo/target/sdk/go
version=v0.5.0

rm -rf "$out/dist"
go build -o "$out/pack" dev/pack/main.go
"$out/pack" "$out/dist" kunci.example/kunci-client $version "$repo"/LICENSE-{MIT,APACHE}
cd kubernetes
"$out/pack" "$out/dist" kunci.example/kunci-kubernetes $version "$repo"/LICENSE-{MIT,APACHE}
