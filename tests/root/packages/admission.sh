# shellcheck shell=bash
# Kubernetes admits the manifests and each option of the packed chart under the restricted Pod Security level, and spreads the pods.
# The oldest version that the chart promises.
export EMULATED_VERSION=1.31
source "$REPO/tests/root/packages/control-plane.sh"
deploy=$(echo "$PWD"/kunci-*/deploy)

step "bad values are refused by name"
helm lint --strict "$CHART"
while read -r values text; do
    fails_with "$text" helm template "$CHART" --set "$values"
done <<'END'
replica=3 'replica' not allowed
replicas=2 /replicas…1, 3, 5, 7
storage.size=8GB /storage/size
resources.limits.memory=512m /resources/limits/memory
image.repository=kunci:1 /image/repository
backup.keep=0 /backup/keep
backup.schedule=daily /backup/schedule
certManager.enabled=true,secrets.nodes=mine set only one
certManager.enabled=true,certManager.nodeIds.2=3 both have the id 3
env.KUNCI_DATA=/tmp the chart decides
podSecurityContext.runAsUser="1" /podSecurityContext/runAsUser
enabled=false condition: kunci.enabled
podLabels.app\.kubernetes\.io/name=own selects its pods
serviceAccount.annotations.a=b serviceAccount.create=true
service.loadBalancerSourceRanges={10.0.0.0/8} service.type=LoadBalancer
certManager.extraDnsNames={locks.example} make-secrets --host
clusterDomain=own make-secrets --cluster-domain
extraVolumes[0].name=data choose another
END

# The machines of the first zone are the roomiest, so the scheduler prefers them.
for node in north-{1,2,3}:64 south-1:4 west-1:4; do
    jq -n --arg name "${node%:*}" --arg cpu "${node#*:}" '{ apiVersion: "v1", kind: "Node",
        metadata: { $name, labels: { "kubernetes.io/hostname": $name, "topology.kubernetes.io/zone": $name[:-2] } },
        status: { capacity: { $cpu, memory: "64Gi", pods: "100" } } }'
done | kubectl create --filename -
add_crds

count() { kubectl get "$@" --output name | wc -l; }
places() { kubectl get pods --selector "app.kubernetes.io/name=$1,app.kubernetes.io/component=node" --output 'jsonpath={..nodeName}' | xargs -n1 | sort | xargs; }
zones() { places "$1" | tr -d 0-9-; }
# The controllers make so many pods, with one for each CronJob.
admits() {
    local cronjob
    for cronjob in $(kubectl get cronjobs --output name); do kubectl create job "${cronjob#*/}" --from="$cronjob"; done
    # Leave out what a schedule has started.
    eventually prints "$1" eval 'kubectl get pods --output name | grep -cvE "(mend|backup|report)-[0-9]{4,}-?.{5}$"'
}
# A selector that selects nothing, or another release, is valid and silent.
selects_its_nodes() {
    local selectors
    selectors=$(kubectl get {service,pdb,networkpolicy}/"$1" "service/$1-nodes" --output json |
        jq -r '.items[].spec | .selector // .podSelector | .matchLabels // . | to_entries | map("\(.key)=\(.value)") | join(",")' | sort -u)
    is "$(kubectl get pods --selector "$selectors" --output name | xargs)" "pod/$1-1 pod/$1-2 pod/$1-3"
}
# install_in NAMESPACE RELEASE FLAGS…
install_in() { use_namespace "$1" && helm install "$2" "$CHART" --create-namespace "${@:3}" >/dev/null; }

step "the manifests apply over those of the last release, once their Job is gone"
cd "$deploy/kubernetes" || exit
../make-secrets
sed -i 's/^#components:/components:/' kustomization.yaml
cp -r . ../earlier
git -C "$REPO" -c safe.directory="$REPO" archive "$BASELINE:deploy/kubernetes" | tar -x -C ../earlier --exclude kustomization.yaml
kubectl apply --kustomize ../earlier --output name >../earlier/objects
use_namespace kunci
# If the rollout replaced a pod while it is being placed, the scheduler would count both pods.
eventually prints "north south west" zones kunci
eventually prints 1 count pods --selector job-name=kunci-form
kubectl delete job/kunci-form
# No kubelet confirms that a pod has stopped, or makes one ready so that a rollout goes on.
kubectl delete pods --selector job-name=kunci-form --force --ignore-not-found
kubectl apply --kustomize . --output name | grep -Fxf ../earlier/objects | diff ../earlier/objects -
kubectl delete pods --selector app.kubernetes.io/component=node --force --wait=false
kubectl apply --filename job/cronjob.yaml
admits 6
eventually prints "north south west" zones kunci

step "a release shares that namespace, and required zones keep its nodes apart"
install_in kunci other --set spread.zones=required,spread.machines=preferred
eventually prints "north south west" zones kunci-other
selects_its_nodes kunci
selects_its_nodes kunci-other

step "no two nodes share a machine, and no upgrade takes nodes away unasked"
install_in seven kunci --set replicas=7,form=always,storage.class=local,storage.size=1Gi,restore.tokenFloor=7
kubectl get job/kunci-form --output yaml | grep -e --token-floor=7
admits 8
eventually prints "north-1 north-2 north-3 south-1 west-1" places kunci
fails_with "shrinkFrom=7" helm upgrade kunci "$CHART" --reuse-values --set replicas=5
helm upgrade kunci "$CHART" --reuse-values --set replicas=5,shrinkFrom=7,image.tag=next >/dev/null
fails_with 'violates PodSecurity "restricted' kubectl run bad --image kunci

step "a restore needs a new release and empty nodes"
fails_with "restore.file is set in an upgrade" helm upgrade kunci "$CHART" --reuse-values --set restore.file=any
helm uninstall kunci
fails_with "data-kunci-1 exists" install_in seven kunci --set restore.file=any
install_in restored kunci --set restore.file=any,restore.closeFor=1m --set-json restore.tokenFloor=2199023255552
admits 1
kubectl get job/kunci-restore --output yaml | grep -e --token-floor=2199023255552

step "all options, with the longest name and each source of certificates"
all=(--set "backup.enabled=true,selfMending.enabled=true,metrics.podMonitor=true,metrics.scrapeConfig=true,metrics.prometheusRule=true")
long=1.$(printf 'x%.0s' {1..51})
install_in 123 "$long" "${all[@]}"
admits 6
NAMESPACE=123 ../make-secrets --helm "$long"
kubectl apply --server-side --filename secrets/helm.yaml
name=$(kubectl get statefulsets --output 'jsonpath={.items[0].metadata.name}')
secret "$name-nodes" "$name-3.pem" | openssl verify -CAfile secrets/ca.pem -verify_hostname "$name-3.$name-nodes.123.svc"

step "make-secrets keeps further names for its next run"
NAMESPACE=kunci ../make-secrets --host locks.example --cluster-domain own 2>&1 | grep "^warning: .*123" >/dev/null
../make-secrets --name locks
grep -q '^  locks-1.pem:' secrets/helm.yaml
for host in locks{,.example,.kunci,.kunci.svc.own} locks-1.locks-nodes.kunci.svc.own; do
    openssl verify -CAfile secrets/ca.pem -verify_hostname "$host" secrets/kunci-1.pem
done

install_in authority "$long" "${all[@]}" --set certManager.enabled=true
admits 6
is "$(count issuers) $(count certificates) $(count podmonitors)" "2 4 1"

kubectl create priorityclass locks --value 1000
install_in issuer kunci "${all[@]}" --values - <<END
image: { repository: "registry.example:5000/kunci", tag: "1", pullSecrets: [pull] }
replicas: 1
form: never
commonLabels: { team: platform }
commonAnnotations: { argocd.argoproj.io/sync-wave: "-3" }
podAnnotations: { sidecar.istio.io/inject: "false" }
priorityClassName: locks
serviceAccount: { create: true }
podSecurityContext: { runAsUser: 1000770000 }
extraVolumes: [{ name: audit, emptyDir: {} }]
extraVolumeMounts: [{ name: audit, mountPath: /audit }]
service: { type: LoadBalancer, loadBalancerSourceRanges: [10.0.0.0/8] }
resources: { requests: { cpu: 1 }, limits: null }
nodeSelector: { topology.kubernetes.io/zone: west }
tolerations: [{ key: locks, operator: Exists }]
env: { KUNCI_LOG_FORMAT: text, KUNCI_QUEUED_COMMANDS_MAX: 1000000 }
secrets: { admin: tokens }
certManager: { enabled: true, issuerRef: { name: ours, kind: ClusterIssuer } }
backup: { claim: files, secret: tokens }
metrics: { labels: { release: monitoring }, secret: tokens }
END
admits 4
is "$(count issuers) $(count certificates)" "0 1"
eventually prints west zones kunci
kubectl get pod/kunci-1 --output yaml | grep 'value: "1000000"'
kubectl get validatingadmissionpolicy/kunci.issuer.pods --output yaml | grep 'sync-wave: "-4"'
