# shellcheck shell=bash
# With the chart's settings, a node listens with and without IPv6, and only the cluster's own issuer makes members.
source "$REPO/tests/root/packages/common.sh"
cd "$SANDBOX" || exit
ip link set lo up
tar -xzf "$PACKAGES"/kunci-*-linux-x86_64.tar.gz --strip-components 1
PATH=$PWD/bin:$PATH
deploy/make-secrets --only-tokens
cd secrets || exit

# issue NAME ISSUER FLAGS…     NAME.pem has the chain without the root, as cert-manager writes it.
issue() {
    openssl req -x509 -config /dev/null -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj "/CN=$1" -keyout "$1.key" -out "$1.pem" \
        ${2:+-CA "$2.pem" -CAkey "$2.key"} "${@:3}"
    [[ ${2:-ca} == ca ]] || cat "$2.pem" >>"$1.pem"
}
issue ca "" -addext basicConstraints=CA:true
for issuer in own sibling; do issue "$issuer" ca -addext basicConstraints=CA:true; done
KUBECONFIG=/dev/null helm template kunci ../deploy/helm/kunci --set certManager.enabled=true,certManager.issuerRef.name=own |
    sed -nE 's/.*name: (KUNCI_(LISTEN|PEER|TLS|NODE)\w*), value: "?([^" ]*).*/\1=\3/p' >settings

# start NUMBER ISSUER HOST [WRAPPER…]
start() {
    local settings
    issue "kunci-$1" "$2" -addext "subjectAltName=DNS:node-$1.kunci,IP:::1,IP:127.0.0.1"
    mapfile -t settings < <(sed "s|/etc/kunci/||; s/\$(POD)/kunci-$1/; s/:740/:75$1/" settings)
    env "${settings[@]}" "${@:4}" kunci server --data "data-$1" --advertise "$3:75${1}0" --advertise-peer "$3:75${1}1" &
    eventually curl --noproxy '*' --fail --cacert ca.pem "https://$3:75${1}0/livez"
}
form() { kunci cluster form --ca ca.pem --access-token-file node.token --admin-token-file admin.token --endpoints "$@"; }

start 1 own '[::1]'
start 2 own 127.0.0.1
form '[::1]:7510,127.0.0.1:7520' --retry-timeout 1m

echo "a kernel without IPv6 refuses the sockets by which a node asks for it"
start 4 own 127.0.0.1 strace --output sockets --trace socket --inject socket:error=EAFNOSUPPORT:when=1..2
is "$(ss --listening --tcp --numeric | grep -c '0.0.0.0:754[01]')" 2

echo "a node from a sibling issuer doesn't join, although it trusts the whole root"
start 3 sibling '[::1]' env KUNCI_PEER_SAME_ISSUER=false
fails_with "another issuer" form '[::1]:7510,[::1]:7530'

echo "a renewal keeps the namespace and the release, also where only the certificates have them"
mkdir ../renewed
cd ../renewed || exit
renews() {
    ../deploy/make-secrets
    sed -n 's/^  kunci-shop-1.pem: //p' secrets/helm.yaml | base64 --decode | cmp - secrets/kunci-1.pem
    openssl verify -CAfile secrets/ca.pem -verify_hostname kunci-shop.locks.svc secrets/kunci-1.pem
}
NAMESPACE=locks ../deploy/make-secrets --helm shop
renews
rm secrets/service
renews
NAMESPACE=other ../deploy/make-secrets 2>said
has_said said "were for the Service kunci-shop.locks"
