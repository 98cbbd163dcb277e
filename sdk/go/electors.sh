#!/usr/bin/env bash
# Runs the tests of integrations/electors with the oldest client-go that the Kubernetes module supports, or with the
# newest elector. integrations.sh calls it with its own environment. Further arguments go to `go test`.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
newest=v0.38.0
project=$(mktemp -d)
trap 'rm -rf "$project"' EXIT
cp -R "$here"/integrations/{electors,process} "$project"
cd "$project"

case $1 in
oldest)
    cp "$here"/kubernetes/go.{mod,sum} .
    go mod edit -module=kunci.example/integrations -go=1.26.0 -require=kunci.example/kunci-kubernetes@v0.4.0
    ;;
newest)
    # That release needs Go 1.27, so the go command downloads it and then fails. Its elector also compiles with the
    # client-go of integrations/go.mod, apart from one interface.
    go mod download k8s.io/client-go@$newest 2>download.log || true
    source=$(go env GOMODCACHE)/k8s.io/client-go@$newest
    [[ -d $source ]] || { cat download.log >&2; exit 1; }
    mkdir leaderelection
    install -m 644 "$source"/tools/leaderelection/{leaderelection,writegate,healthzadaptor,metrics}.go leaderelection
    sed -i -e '\,"k8s.io/client-go/util/workqueue",d' -e 's/= workqueue.Pausable/interface{ Pause(); Resume() }/' leaderelection/writegate.go
    sed -i 's,"k8s.io/client-go/tools/leaderelection","kunci.example/integrations/leaderelection",' electors/*.go
    cp "$here"/integrations/go.{mod,sum} .
    export TEST_ALL_OPTIONS=1
    ;;
*)
    echo "usage: $0 oldest|newest [ARGUMENTS]" >&2
    exit 2
    ;;
esac
go mod edit -replace=kunci.example/kunci-client="$here" -replace=kunci.example/kunci-kubernetes="$here/kubernetes"
go test -mod=mod -vet=off -count=1 -parallel=32 -timeout=10m ./electors "${@:2}"
