# shellcheck shell=bash
# The pods of the plain manifests form a cluster that outlives restarts and a lost volume.
source "$REPO/tests/root/packages/kubelet.sh"

page "Install without Helm" docs/kubernetes.md
page "Connect" docs/kubernetes.md

page "A job that runs once" docs/kubernetes.md
step "of two pods of the CronJob, one runs the command"
cp /usr/local/bin/kunci /usr/bin/printenv "$kube/image/usr/bin"
{ ldd /usr/bin/printenv /usr/local/bin/kunci || true; } | grep -oP '\s\K/\S+' | sort -u | xargs cp --parents -t "$kube/image"
add_image report:1
run_job report first
run_job report second
is "$(kubectl logs job/first | grep -cx '[0-9]\+') $(kubectl logs job/second | grep -cx '[0-9]\+' || true)" "1 0"

page "A lost volume" docs/kubernetes.md
step "a lock outlives a rolling restart, in which every pod gets a new address"
use_namespace kunci
export KUNCI_ENDPOINTS=kunci.kunci.svc:7400
kunci acquire kept --owner me --ttl 10m --retry-timeout 1m
kubectl rollout restart statefulset/kunci
kubectl rollout status --timeout=3m statefulset/kunci
eventually is_held kept
eventually prints "1 3 4" members

step "a cluster whose pods are all gone comes back by itself"
kubectl delete pod/kunci-{1,2,3}
eventually prints "1 3 4" members
eventually is_held kept

step "when all volumes are lost, applying again forms no cluster"
kubectl delete --ignore-not-found job/kunci-form pvc/data-kunci-{1,2,3} pod/kunci-{1,2,3}
kubectl apply --kustomize .
kubectl wait --for=jsonpath='{.status.failed}' --timeout=2m job/kunci-form
kubectl logs --selector job-name=kunci-form | grep "the ConfigMap kunci-formed records"
