# shellcheck shell=bash
# With the component self-mending, a pod that has lost its volume comes back by the CronJob alone.
source "$REPO/tests/root/packages/kubelet.sh"

cd kunci-*/deploy/kubernetes || exit
../make-secrets
sed -i 's/^#components:/components:/' kustomization.yaml
sed -i 's/--after=5m/--after=0s/; s|\*/5|*|' self-mending/mend.yaml
kubectl apply --kustomize .
use_namespace kunci
kubectl wait --for=condition=complete --timeout=2m job/kunci-form

kubectl delete pvc/data-kunci-2 pod/kunci-2
export KUNCI_ENDPOINTS=kunci.kunci.svc:7400 KUNCI_CA_FILE=secrets/ca.pem KUNCI_ACCESS_TOKEN_FILE=secrets/admin.token
eventually prints "1 3 4" members
kubectl logs pod/kunci-2 | grep "as node 4"
kubectl rollout status --timeout=1m statefulset/kunci
