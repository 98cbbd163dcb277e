# shellcheck shell=bash
# A machine with Kubernetes' control plane: etcd, the API server, the controller manager and the scheduler.
source "$REPO/tests/root/packages/machine.sh"
# The manual's commands run in a clone, or in the archive, which has the same directory.
ln -s kunci-*/deploy .
kube=$SANDBOX/kube machine=10.77.0.1
CHART=$(echo "$PACKAGES"/kunci-*-chart.tgz)
export CHART KUBECONFIG=$kube/config
unset "${!HELM_@}" {http,https}_proxy {HTTP,HTTPS}_PROXY
mkdir "$kube"

daemon() { "$@" >"$kube/$1.log" 2>&1 & }
# prints TEXT COMMAND…
prints() { [[ $("${@:2}") == "$1" ]] || { echo "expected '$1', found '$("${@:2}")'" >&2 && false; }; }
use_namespace() { kubectl config set-context --current --namespace "$1" >/dev/null; }
# secret NAME KEY
secret() { kubectl get "secret/$1" --output json | jq -er --arg key "$2" '.data[$key]' | base64 --decode; }
add_crds() { kubectl create --filename "$SANDBOX/../crds.yaml" && eventually kubectl get certificates,issuers,podmonitors,prometheusrules; }

# What machine.sh shows after a failure.
container_logs() {
    tail -n 3 "$kube"/*.log | cut -c-300
    kubectl get pods,jobs,pvc --all-namespaces
    kubectl events --all-namespaces --types Warning | tail -n 20
    find "$kube" -path '*/pod-logs/*.log' -exec tail -v -n 10 {} +
}

# Without an address of its own, a bridge changes it as pods come and go.
ip link add pods address 02:00:00:00:00:01 type bridge
ip address add "$machine/16" dev pods
ip link set pods up

openssl req -x509 -newkey rsa:2048 -noenc -subj /O=system:masters/CN=admin -keyout "$kube/key" -out "$kube/pem" 2>/dev/null
openssl req -x509 -config /dev/null -key "$kube/key" -CA "$kube/pem" -CAkey "$kube/key" -subj /CN=server \
    -addext "subjectAltName=IP:$machine,IP:10.78.0.1" -out "$kube/server.pem"
cat >"$KUBECONFIG" <<END
apiVersion: v1
kind: Config
clusters: [{ name: test, cluster: { server: "https://$machine:6443", certificate-authority: $kube/pem } }]
users: [{ name: test, user: { client-certificate: $kube/pem, client-key: $kube/key } }]
contexts: [{ name: test, context: { cluster: test, user: test } }]
current-context: test
END
chmod 600 "$KUBECONFIG"
cat >"$kube/admission.yaml" <<END
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: PodSecurity
    configuration:
      apiVersion: pod-security.admission.config.k8s.io/v1
      kind: PodSecurityConfiguration
      defaults: { enforce: restricted }
END

features=--feature-gates=PodTopologyLabelsAdmission=true
[[ -z ${EMULATED_VERSION:-} ]] || features=--emulated-version=$EMULATED_VERSION
daemon etcd --data-dir "$kube/etcd"
daemon kube-apiserver "$features" --etcd-servers http://127.0.0.1:2379 --advertise-address "$machine" --service-cluster-ip-range 10.78.0.0/16 \
    --authorization-mode RBAC --tls-cert-file "$kube/server.pem" \
    --{client-ca-file,kubelet-client-certificate,service-account-key-file}="$kube/pem" \
    --{tls-private-key-file,kubelet-client-key,service-account-signing-key-file}="$kube/key" \
    --service-account-issuer "https://$machine" --kubelet-preferred-address-types InternalIP \
    --admission-control-config-file "$kube/admission.yaml" \
    --disable-admission-plugins TaintNodesByCondition
eventually curl --fail --cacert "$kube/pem" --cert "$kube/pem" --key "$kube/key" "https://$machine:6443/readyz"
# Machines that are only objects stay schedulable without the controller that watches their health.
start_controllers() {
    daemon kube-controller-manager "$features" --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
        --controllers '*,-node-lifecycle-controller' --flex-volume-plugin-dir "$kube/plugins" --root-ca-file "$kube/pem" "$@"
    export controllers=$!
}
start_controllers --use-service-account-credentials
daemon kube-scheduler "$features" --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0

# Empty volumes, which bind late as those of clouds do.
{
    cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
    for volume in volume-{1..30}; do
        mkdir "$kube/$volume"
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: $volume }
spec:
  storageClassName: local
  capacity: { storage: 8Gi }
  accessModes: [ReadWriteOnce]
  local: { path: $kube/$volume }
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: topology.kubernetes.io/zone, operator: Exists }] }] } }
END
    done
} | kubectl create --filename - >/dev/null
