# The manifests for Kubernetes: valid, and their pods form a cluster that outlives restarts and a lost volume.
source "$REPO/tests/packages/machine.sh"

docker load --input ./*-image.tar
page "Kubernetes"
{ kustomize build . && echo --- && cat job/cronjob.yaml; } | python3 "$REPO/tests/packages/schemas.py" kubernetes

page "A job that runs once"
echo "of two pods of the CronJob, one runs the command"
docker derive report:1 kunci:"$(kunci --version | cut -d' ' -f2)" /usr/bin/printenv
for job in first second; do
    kubectl create job "$job" --from=cronjob/report
    kubectl wait --for=condition=complete "job/$job"
done
is "$(kubectl logs job/first | grep -cx '[0-9]\+') $(kubectl logs job/second | grep -cx '[0-9]\+' || true)" "1 0"

page "A lost volume"
echo "a lock outlives a rolling restart, in which every pod gets a new address"
kunci acquire kept --owner me --ttl 10m --retry-timeout 1m
kubectl --namespace kunci rollout restart statefulset/kunci
kubectl --namespace kunci port-forward service/kunci 7400
eventually is_held kept
is "$(kunci cluster status | awk '$1 ~ /^[0-9]+$/ { print $1 }' | xargs)" "1 3 4"
