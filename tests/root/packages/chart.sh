# shellcheck shell=bash
# The packed chart installs a cluster that grants locks and is scraped, and that only its backup brings back once all volumes are lost.
source "$REPO/tests/root/packages/kubelet.sh"

page "Install with Helm" docs/kubernetes.md
page "Connect" docs/kubernetes.md
export KUNCI_ENDPOINTS=kunci.kunci.svc.cluster.local:7400
use_namespace kunci
eventually prints "1 2 3" members
is "$(kunci cluster status --json | jq -r '.nodes[].zone' | xargs)" "north north north"

page "Metrics" docs/kubernetes.md
step "Prometheus scrapes each node by the ConfigMap, and by the fields of the PodMonitor"
add_crds
# No scheduled backup starts during the test.
helm upgrade kunci "$CHART" --reuse-values --set metrics.podMonitor=true,metrics.interval=2s \
    --set "backup.keep=2,backup.schedule=0 $(date --utc --date '12 hours' +%-H) * * *"
kubectl get configmap/kunci-scrape --output 'jsonpath={.data.scrape\.yml}' >secrets/scrape.yml
kubectl get podmonitor/kunci --output json >monitor.json
jq -r '.spec.podMetricsEndpoints[0] | .tlsConfig.ca.secret, .authorization.credentials | "\(.name) \(.key)"' monitor.json |
    while read -r name key; do secret "$name" "$key" >"secrets/monitor-$key"; done
# Debian's Prometheus can't discover pods itself.
kubectl get pods --output json --selector "$(jq -r '.spec.selector.matchLabels | to_entries | map("\(.key)=\(.value)") | join(",")' monitor.json)" >pods.json
jq -r --slurpfile pods pods.json '
def rules: map({ target_label: .targetLabel, source_labels: .sourceLabels, replacement: (.replacement // "$1") });
.spec.podMetricsEndpoints[] | .port as $port | {
    job_name: "monitor\(.path)", metrics_path: .path, scheme, scrape_interval: .interval,
    static_configs: $pods[0].items | map({
        targets: ["\(.status.podIP):\(.spec.containers[].ports[] | select(.name == $port).containerPort)"],
        labels: { __meta_kubernetes_pod_name: .metadata.name } }),
    tls_config: { ca_file: "monitor-\(.tlsConfig.ca.secret.key)", server_name: .tlsConfig.serverName },
    authorization: { credentials_file: "monitor-\(.authorization.credentials.key)" },
    relabel_configs: .relabelings | rules, metric_relabel_configs: .metricRelabelings | rules
} | "  - \(.)"' monitor.json >>secrets/scrape.yml
daemon prometheus --config.file secrets/scrape.yml --storage.tsdb.path "$kube/prometheus"
scraped() { curl -sf 127.0.0.1:9090/api/v1/query --data "query=$1{job=\"kunci.kunci\"}" | jq '.data.result | length'; }
kunci exec jobs/scraped --cron @yearly -- true
for series in kunci_leads kunci_job_state up; do eventually prints 6 scraped "$series"; done
kill $!

page "Back up" docs/kubernetes.md
step "the newest backups and those of other releases stay, and the token can't lock"
backups=$(dirname "$kube"/volume-*/kunci.now.backup)
touch --date yesterday "$backups"/kunci{,-other}.old.backup
run_job kunci-backup last
is "$(basename -a "$backups"/* | xargs)" "kunci-other.old.backup kunci.last.backup kunci.now.backup"
fails_with "lock" kunci acquire any --owner me --access-token-file secrets/backup.token

step "when all volumes are lost, neither an upgrade nor a rollback forms a cluster"
before=$(token)
kubectl delete pvc/data-kunci-{1,2,3} pod/kunci-{1,2,3}
# was_refused TEXT
was_refused() {
    local job
    job=$(helm get manifest kunci | grep -o 'kunci-form-[0-9a-f]\{8\}')
    kubectl wait --for=jsonpath='{.status.failed}' --timeout=2m "job/$job"
    kubectl logs --selector "job-name=$job" | tee "$kube/said"
    has_said "$kube/said" "$1"
}
helm upgrade kunci "$CHART" --reuse-values
was_refused "the ConfigMap kunci-formed records"
helm rollback kunci 1
was_refused "the ConfigMap kunci-formed records"
is "$(kunci cluster status --json --endpoints kunci-1.kunci-nodes.kunci.svc:7400 | jq .clusterId)" null

# A fresh namespace has no record either.
kubectl delete configmap/kunci-formed
page "Restore" docs/kubernetes.md
eventually prints "1 2 3" members
eventually prints "$(kunci cluster status --json | jq -r .clusterId)" kubectl get configmap/kunci-formed --output 'jsonpath={.data.clusterId}'
fails_with "restored from a backup" kunci acquire tokens --owner me --try
kunci open --all
after=$(token)
((after > before + 2 ** 39)) || fail "the token after the restore is $after, and was $before before"
kunci whoami --access-token-file secrets/backup.token
