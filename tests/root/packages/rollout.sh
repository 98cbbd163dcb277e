# shellcheck shell=bash
# No rollout takes a second node down, and pods that are all gone come back. The API server and the controllers are real.
# There is no kubelet: this script says which pods are ready.
source "$REPO/tests/root/packages/control-plane.sh"
mkdir earlier
git -C "$REPO" -c safe.directory="$REPO" archive "$BASELINE:deploy" | tar -x -C earlier

# set_ready STATUS NUMBER…     A pod has had that status for long, unless `since` says otherwise.
set_ready() {
    local number condition="{ type: Ready, status: '$1', lastTransitionTime: '${since:-2020-01-01T00:00:00Z}' }"
    for number in "${@:2}"; do
        eventually kubectl patch "pod/kunci-$number" --subresource status --patch "status: { phase: Running, conditions: [$condition] }"
    done
}
field() { kubectl get statefulset/kunci --output "jsonpath={$1}"; }
tags() { kubectl get pod/kunci-{1,2,3} --output 'jsonpath={..image}' | sed 's/kunci://g'; }
upgrade() { helm upgrade kunci "$CHART" --reuse-values "$@" >/dev/null; }
# install_unguarded FLAGS…     Installs the chart of the last release, with rollouts that nothing holds.
install_unguarded() { helm install kunci earlier/helm/kunci --set image.tag=a,rolloutGuard.create=false "$@" >/dev/null; }
begin_in() { kubectl create namespace "$1" && use_namespace "$1"; }
only_first_is_down() { set_ready True 2 3 && eventually prints 2 field .status.availableReplicas; }
# The controller reports a generation only after it has tried to delete a pod for it.
rests_at() {
    local generation
    generation=$(kubectl patch statefulset/kunci --patch "spec: { revisionHistoryLimit: $(($(field .metadata.generation) + 10)) }" --output 'jsonpath={.metadata.generation}')
    eventually prints "$generation" field .status.observedGeneration
    is "$(tags)" "$1"
}
# is_guarded NAME     That guard refuses a deletion.
is_guarded() {
    local said
    said=$(kubectl delete pod/kunci-3 --dry-run=server --as system:serviceaccount:kube-system:statefulset-controller 2>&1 || true)
    [[ $said == *"'$1."*"the rollout waits"* ]]
}
# hand_over OLD NEW     The old guard would hide a fault of the new one.
hand_over() { kubectl delete validatingadmissionpolicybinding "$1".{pods,count,shrink} && eventually is_guarded "$2"; }
write_record() { kubectl patch configmap/kunci-formed --field-manager kunci --patch 'data: { clusterId: first }'; }
record() { kubectl get configmap/kunci-formed --output 'jsonpath={.data.clusterId}'; }
# rolls_on OLD NEW
rolls_on() {
    set_ready True 1
    eventually prints "$1 $1 $2" tags
    set_ready True 3
    eventually prints "$1 $2 $2" tags
    set_ready True 2
    eventually prints "$2 $2 $2" tags
}

# A guard applies in all namespaces, so the steps without one come first.
step "the administrator of a namespace goes without the guard, and no upgrade or rollback restarts a pod"
begin_in kunci
kubectl create rolebinding tenant --clusterrole admin --user tenant
install_unguarded
fails_with "forbidden" upgrade --kube-as-user tenant --set rolloutGuard.create=true
only_first_is_down
upgrade --kube-as-user tenant --set image.tag=c,rolloutGuard.enabled=false
upgrade --kube-as-user tenant --set image.tag=b
helm rollback kunci --kube-as-user tenant
rests_at "a a a"

step "the manual's evictions wait for each node, and new pods get the newest template"
sed -n '/^for pod in/,/^done/{ s/kubectl/& --as tenant/; s/sleep 5/sleep 0.5/; p }' "$REPO/docs/kubernetes.md" | bash -e >evictions 2>&1 &
eventually prints "c a a" tags
eventually grep "disruption budget" evictions
rests_at "c a a"
set_ready True 1
eventually prints "c c a" tags
set_ready True 2
eventually prints "c c c" tags
wait $!
upgrade --kube-as-user tenant --set image.tag=grown,replicas=5
eventually prints "kunci:grown kunci:grown" kubectl get pod/kunci-{4,5} --output 'jsonpath={..image}'
upgrade --kube-as-user tenant --set replicas=3,shrinkFrom=5

step "the administrator of a namespace upgrades from the last release's chart, and the pods restart"
begin_in unguarded
kubectl create rolebinding tenant --clusterrole admin --user tenant
install_unguarded --kube-as-user tenant
set_ready True 1 2 3
upgrade --kube-as-user tenant --set image.tag=b
rolls_on a b

step "without the guard, the controller deletes a ready pod while another is down"
begin_in helm
install_unguarded
only_first_is_down
upgrade --set image.tag=b
eventually prints "a a b" tags
helm rollback kunci 1
eventually prints "a a a" tags
only_first_is_down

step "the upgrade that brings the guard stops no pod while one is down, and needs no more than the manual's rights"
sed -n '/^apiVersion: rbac/,/statefulsets/p' "$REPO/docs/kubernetes.md" | kubectl create --filename -
kubectl create clusterrolebinding installer --clusterrole kunci-guard --user installer
kubectl create rolebinding installer --clusterrole admin --user installer
fails_with "only 2 of 3 nodes are ready" upgrade --set image.tag=b,rolloutGuard.create=true
upgrade --kube-as-user installer --set image.tag=b,rolloutGuard.create=true,updateStrategy.rollingUpdate.partition=3
rests_at "a a a"
eventually is_guarded kunci.helm
upgrade --kube-as-user installer --set updateStrategy.rollingUpdate.partition=0
rests_at "a a a"
rolls_on a b

step "a rollback to a revision without the guard waits too"
helm rollback kunci 1
rests_at "b b b"
shrink=(kubectl patch statefulset/kunci --dry-run=server --patch 'spec: { replicas: 1 }')
fails_with "with fewer replicas" "${shrink[@]}"
kubectl annotate statefulset/kunci kunci/shrink-from=3
"${shrink[@]}"
kubectl annotate statefulset/kunci kunci/shrink-from-

step "a rollout waits for a pod that is made again, has only just become ready, or is being deleted"
upgrade --set image.tag=c,rolloutGuard.create=true
for _ in {1..5}; do kubectl delete pod/kunci-1 && eventually kubectl get pod/kunci-1; done
rests_at "c b b"
since=2100-01-01T00:00:00Z set_ready True 1
eventually prints 3 field .status.readyReplicas
rests_at "c b b"
kubectl patch pod/kunci-1 --patch 'metadata: { finalizers: [test/stopping] }'
kubectl delete pod/kunci-1 --wait=false
set_ready True 1
eventually prints 3 field .status.availableReplicas
rests_at "c b b"
set_ready False 1
eventually prints 2 field .status.availableReplicas
kubectl patch pod/kunci-1 --patch 'metadata: { finalizers: null }'

step "a node that fails during a rollout holds it, and a rollback replaces a pod that never became ready"
set_ready True 1
eventually prints "c b c" tags
set_ready False 1
set_ready True 3
rests_at "c b c"
set_ready True 1
eventually prints "c c c" tags
set_ready True 2
upgrade --set image.tag=broken
eventually prints "c c broken" tags
helm rollback kunci
eventually prints "c c c" tags

step "pods that are all gone come back together, although none is ready"
kubectl delete pod/kunci-{1,2,3}
eventually prints "c c c" tags

step "rendered without a cluster, with another namespace and label from kustomize, neither an upgrade nor fewer replicas stop a second node"
sync() {
    helm template kunci "$CHART" --namespace default "$@" >rendered/all.yaml && kubectl apply --server-side --force-conflicts --kustomize rendered >/dev/null
}
begin_in gitops
mkdir rendered
echo '{ namespace: gitops, resources: [all.yaml],
    labels: [{ pairs: { app.kubernetes.io/component: locks }, includeSelectors: true }] }' >rendered/kustomization.yaml
sync --set image.tag=a
write_record
only_first_is_down
hand_over kunci.helm kunci.default
sync --set image.tag=b
rests_at "a a a"
rolls_on a b
is "$(record)" first
fails_with "shrinkFrom…to 3" sync --set image.tag=b,replicas=1
set_ready False 2 3
sync --set image.tag=b,replicas=1,shrinkFrom=3
eventually prints 1 field .status.replicas

step "with an administrator's guard, the administrator of a namespace upgrades while a node is down"
use_namespace kunci
set_ready False 1
only_first_is_down
upgrade --kube-as-user tenant --set image.tag=d,rolloutGuard.enabled=true,rolloutGuard.create=false
rests_at "c c c"
rolls_on c d
upgrade --kube-as-user tenant --set rolloutGuard.enabled=false
is "$(field .spec.updateStrategy.type)" OnDelete

step "neither an old permission to shrink nor a new name takes nodes away"
begin_in history
helm install kunci earlier/helm/kunci --set replicas=5 >/dev/null
upgrade --set replicas=3,shrinkFrom=5
upgrade --set replicas=5,shrinkFrom=0
fails_with "with fewer replicas" helm rollback kunci 2
fails_with "the nodes are called kunci" upgrade --set fullnameOverride=locks
fails_with "the nodes are called kunci" upgrade --set nameOverride=locks
is "$(field .spec.replicas)" 5

step "the record outlives a rollback and an uninstall"
write_record
helm rollback kunci 1
helm uninstall kunci --keep-history
helm rollback kunci 1
is "$(record)" first
helm uninstall kunci
helm install kunci "$CHART" --dry-run=server >/dev/null
kubectl delete pvc --all
fails_with "delete configmap/kunci-formed" helm install kunci "$CHART"
helm install kunci "$CHART" --set restore.file=any,restore.closeFor=1m >/dev/null
helm upgrade kunci "$CHART" --reuse-values --set restore.file= | grep "Warning: restore.closeFor"

step "with client-side apply, an upgrade takes over what was kept, also after a rollback has failed on it"
begin_in client
helm install kunci "$CHART" --server-side=false >/dev/null
write_record
upgrade --set rolloutGuard.create=false
upgrade --set rolloutGuard.create=true
is "$(record)" first
helm rollback kunci 2
fails_with "resourceVersion" helm rollback kunci 1
upgrade --set rolloutGuard.create=true

step "the plain manifests hold a restart and an upgrade, after a second install is deleted, and under a controller with another user"
kill "$controllers"
wait "$controllers" || true
start_controllers
cd deploy/kubernetes || exit
NAMESPACE=plain ../make-secrets
sed -i 's/^namespace: .*/namespace: plain/; s/newTag: .*/newTag: a/; /- form.yaml/d' kustomization.yaml
use_namespace plain
kubectl apply --kustomize .
only_first_is_down
mkdir ../overlay
{ printf 'namespace: other\nresources: [../kubernetes]\n' && sed -n '/^replacements:/,/^$/p' kustomization.yaml; } >../overlay/kustomization.yaml
kubectl apply --kustomize ../overlay
kubectl delete --kustomize ../overlay --wait=false
kubectl delete validatingadmissionpolicybinding kunci.{history,client}.{pods,count,shrink}
hand_over kunci.default kunci.plain.plain
kubectl rollout restart statefulset/kunci
sed -i 's/newTag: a/newTag: b/' kustomization.yaml
kubectl apply --kustomize .
rests_at "a a a"
rolls_on a b

step "the guard holds up neither the deletion of a StatefulSet nor that of a namespace"
kubectl delete statefulset/kunci --cascade=foreground --timeout=2m
use_namespace helm
only_first_is_down
kubectl delete namespace/helm --timeout=2m
is "$(kubectl get validatingadmissionpolicies --output 'jsonpath={..expressionWarnings}')" ""

step "the manual's rights remove the guard, and install it again"
# All other guards go too, so that no policy reads StatefulSets.
kubectl delete validatingadmissionpolicybinding --selector app.kubernetes.io/name=kunci --as installer
begin_in again
kubectl create rolebinding installer --clusterrole admin --user installer
# An API server looks for changed policies once a second.
sleep 5
helm install kunci "$CHART" --kube-as-user installer --set image.tag=a >/dev/null
kubectl create --filename - <<<'{ "apiVersion": "v1", "kind": "Node", "metadata": { "name": "drained" } }'
kubectl create --filename - <<<'{ "apiVersion": "v1", "kind": "Binding", "metadata": { "name": "kunci-3" }, "target": { "name": "drained" } }'
only_first_is_down
eventually is_guarded kunci.again

step "the guard refuses a drain without evictions while a node is down, but no deletion by hand"
fails_with "the rollout waits" kubectl drain drained --disable-eviction --delete-emptydir-data --timeout 10s
kubectl delete pod/kunci-3 --dry-run=server

step "as the manual warns, that guard misses a node that has only just become ready"
since=2100-01-01T00:00:00Z set_ready True 1
eventually prints "3 2" field '.status.readyReplicas} {.status.availableReplicas'
eventually kubectl delete pod/kunci-3 --dry-run=server --as system:serviceaccount:kube-system:statefulset-controller
