# shellcheck shell=bash
# With the certificates that the chart asks cert-manager for, a cluster forms, mends, takes renewals, and grows. OpenSSL issues them.
source "$REPO/tests/root/packages/kubelet.sh"
add_crds
mkdir issued

# Writes the Secret of a Certificate, by its fields and those of its Issuer.
issue() {
    local spec name authority signer=()
    spec=$(kubectl get "certificate/$1" --output 'jsonpath={.spec}')
    field() { jq -r "$1" <<<"$spec"; }
    name=$(field .secretName)
    authority=$(kubectl get "issuer/$(field .issuerRef.name)" --output 'jsonpath={.spec.ca.secretName}')
    [[ -z $authority ]] || signer=(-CA "issued/$authority.crt" -CAkey "issued/$authority.key")
    # cert-manager writes such a key as SEC 1, and `kunci cert` as PKCS #8.
    is "$(field '.privateKey | "\(.algorithm) \(.size)"')" "ECDSA 256"
    [[ -e issued/$name.key && $(field .privateKey.rotationPolicy) == Never ]] ||
        openssl ecparam -genkey -noout -name prime256v1 -out "issued/$name.key"
    field '"[wanted]", "basicConstraints=critical,CA:\(.isCA // false)",
        "keyUsage=critical,digitalSignature\(if .isCA then ",keyEncipherment,keyCertSign" else "" end)",
        "extendedKeyUsage=\(.usages // empty | map(select(endswith(" auth")) | sub(" auth"; "Auth")) | join(","))",
        "subjectAltName=\(.dnsNames // empty | map("DNS:" + .) | join(","))"' >issued/config
    openssl req -x509 "${signer[@]}" -config issued/config -extensions wanted -subj "/CN=$(field .commonName)" \
        -key "issued/$name.key" -out "issued/$name.crt"
    kubectl create secret generic "$name" --type kubernetes.io/tls --dry-run=client --output yaml \
        --from-file={tls.crt="issued/$name.crt",tls.key="issued/$name.key",ca.crt="issued/${authority:-$name}.crt"} | kubectl apply --filename -
}
serves_newest() {
    openssl s_client -connect "$1.kunci-shop-nodes.locks.svc:7400" </dev/null | openssl x509 | cmp - "issued/$1-tls.crt"
}
upgrade() { helm upgrade shop "$CHART" --reuse-values --timeout 3m "$@"; }

kubectl create namespace locks
use_namespace locks
env NAMESPACE=locks kunci-*/deploy/make-secrets --helm shop --only-tokens
kubectl apply --server-side --filename secrets/helm.yaml
helm install shop "$CHART" --set certManager.enabled=true,resources.requests.cpu=100m
for certificate in kunci-shop-{ca,1,2,3}; do issue "$certificate"; done
secret kunci-shop-1-tls ca.crt >secrets/ca.pem
export KUNCI_ENDPOINTS=kunci-shop.locks.svc:7400 KUNCI_CA_FILE=secrets/ca.pem KUNCI_ACCESS_TOKEN_FILE=secrets/admin.token
kubectl wait --for=condition=complete --timeout=2m job --all
kunci acquire kept --owner me --ttl 10m --retry-timeout 1m

step "an upgrade brings back a node that has lost its volume"
kubectl delete pvc/data-kunci-shop-2 pod/kunci-shop-2
upgrade --wait --wait-for-jobs
eventually prints "1 3 4" members

step "running nodes take renewed certificates, of a renewed authority"
for certificate in kunci-shop-{ca,1,2,3}; do issue "$certificate"; done
for pod in kunci-shop-{1,2,3}; do eventually serves_newest "$pod"; done
is "$(kubectl get pod/kunci-shop-{1,2,3} --output 'jsonpath={..restartCount}')" "0 0 0"

step "one upgrade adds two nodes and restarts the others"
upgrade --wait --wait-for-jobs --set replicas=5,certManager.nodeIds.4=5,certManager.nodeIds.5=6 &
eventually kubectl get certificate/kunci-shop-{4,5}
for certificate in kunci-shop-{4,5}; do issue "$certificate"; done
wait $!
eventually prints "1 3 4 5 6" members
is_held kept
