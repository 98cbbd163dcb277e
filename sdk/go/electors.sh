#!/usr/bin/env bash
# Runs the tests of integrations/electors with the oldest client-go that the Kubernetes module supports, or with the
# newest. integrations.sh calls it with its own environment. Further arguments go to `go test`.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
project=$(mktemp -d)
trap 'rm -rf "$project"' EXIT
cp -R "$here"/integrations/{electors,process} "$project"
cd "$project"
cp "$here"/kubernetes/go.{mod,sum} .
go mod edit -module=kunci.example/integrations -require=kunci.example/kunci-kubernetes@v0.5.0

case $1 in
oldest)
    go mod edit -go=1.26.0
    ;;
newest)
    # That release needs a newer Go, which the go command downloads as a module.
    export GOTOOLCHAIN=go1.27.0
    go mod edit -go=1.27.0 -require=k8s.io/client-go@v0.38.0
    export TEST_ALL_OPTIONS=1
    ;;
*)
    echo "usage: $0 oldest|newest [ARGUMENTS]" >&2
    exit 2
    ;;
esac
go mod edit -replace=kunci.example/kunci-client="$here" -replace=kunci.example/kunci-kubernetes="$here/kubernetes"
go test -mod=mod -vet=off -count=1 -parallel=32 -timeout=10m ./electors "${@:2}"
