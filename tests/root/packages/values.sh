# shellcheck shell=bash
# Each value that the packed chart accepts has its effect, and the chart suits tools that only render it.
source "$REPO/tests/root/packages/common.sh"
cd "$SANDBOX" || exit
export KUBECONFIG=/dev/null
tar -xzf "$PACKAGES"/kunci-*-chart.tgz
table=$(grep -v '^#' "$REPO/tests/root/packages/values.txt")

render() { helm template "${release:-kunci}" "${chart:-./kunci}" --namespace locks "$@" | kubectl label --local --filename - none- --output json; }
# holds CONDITION FILE
holds() {
    jq --slurp --exit-status '
        def the($kind): first(.[] | select(.kind == $kind)) // null;
        def named($name): .[] | select(.metadata.name == $name);
        def templates: .[].spec | (.jobTemplate.spec // .).template // empty;
        def pods: templates.spec;
        def containers: pods | .containers[], .initContainers[]?;
        def node: the("StatefulSet").spec.template.spec;
        def certificate: named("kunci-2").spec;
        def says($text): any(.. | strings; contains($text));'"$1" "$2" >/dev/null
}

declare -A bases=([jobs]="backup.enabled=true,selfMending.enabled=true" [none]=enabled=true [restore]=restore.file=one)
bases[all]=${bases[jobs]},certManager.enabled=true,serviceAccount.create=true,service.type=LoadBalancer
bases[all]+=,metrics.scrapeConfig=true,metrics.podMonitor=true,metrics.prometheusRule=true
for base in "${!bases[@]}"; do
    render --set "${bases[$base]}" >"$base.json"
    holds 'map([.kind, .metadata.name]) | sort == unique' "$base.json" || fail "$base: an object is rendered twice"
    holds 'all(.kind != "Secret" and .metadata.annotations."helm.sh/hook" == null)' "$base.json" || fail "$base: a Secret or a hook is rendered"
done
render --set "${bases[all]}" | cmp - all.json
holds 'all(the("PersistentVolumeClaim"), named("kunci-formed"), (.[] | select(.kind | startswith("Validating")));
    .metadata.annotations | says("Prune=false,Delete=false") and ."kustomize.toolkit.fluxcd.io/prune" == "disabled")' restore.json
holds 'all(.[] | select(.kind == "CronJob"); .spec.jobTemplate.spec.activeDeadlineSeconds > 0)' all.json

while read -r base value condition; do
    ! holds "$condition" "$base.json" || fail "this holds even without $value: $condition"
    render --set "${bases[$base]}" --set "$value" >with.json
    holds "$condition" with.json || fail "with $value, expected: $condition"
done <<<"$table"

accepted='def names: .properties | to_entries[] | .key + (.value.properties // {} | keys[] | "." + .) // .key; names'
described=$(awk '
    $1 == "#" { has_comment = 1; next }
    { key = substr($1, 1, length($1) - 1) }
    NF == 1 { parent = key "." }
    NF > 1 && has_comment { print (/^ / ? parent : "") key }
    { has_comment = 0 }' kunci/values.yaml)
for value in $(jq -r "$accepted" kunci/values.schema.json); do
    grep -qxF "$value" <<<"$described" || fail "the chart accepts $value; describe it in values.yaml"
    [[ $value == enabled ]] || grep -qE "^\w+ +${value}[=.[]" <<<"$table" || fail "the chart accepts $value; give it a row in values.txt"
done

echo "a value without an effect is refused, or gets a warning if it does no harm"
for value in restore.closeFor=1m certManager.{issuerRef.name=own,nodeIds.2=9,duration=24h} backup.{schedule=@daily,keep=2,claim=a,secret=a,shellImage=a} \
    metrics.{labels.a=b,secret=a,interval=1m} selfMending.{schedule=@daily,after=1h}; do
    [[ $(helm install kunci ./kunci --dry-run=client --set "$value") == *"Warning: "*"has no effect"* ]] || fail "no warning of $value"
done
for value in backup.keep=7 backup.enabled=true,backup.keep=2 restore.file=one,backup.claim=a metrics.scrapeConfig=true,metrics.interval=1m; do
    notes=$(helm install kunci ./kunci --dry-run=client --set "$value")
    [[ $notes != *"Warning: "* ]] || fail "a needless warning with $value"
done
fails_with "has no effect" helm template ./kunci --set restore.closeFor=1m,restore.tokenFloor=1000
for value in containerSecurityContext.{runAsUsr,fsGroup,capabilities.dorp} podSecurityContext.capabilities; do
    fails_with "${value##*.}" helm template ./kunci --set "$value=1"
done
fails_with rolloutGuard.create=false helm template ./kunci --set rolloutGuard.enabled=false,updateStrategy.rollingUpdate.partition=0

echo "the Job of an upgrade writes the record but can't form a cluster, and a Job with another pod is replaced"
render --is-upgrade >with.json
holds 'the("RoleBinding") and (the("Job") | says("KUNCI_FORMED_CONFIG_MAP") and (says("node.token") | not))' with.json
holds 'the("Job").metadata.annotations | says("Force=true,Replace=true") and ."kustomize.toolkit.fluxcd.io/force" == "enabled"' none.json
cp -r kunci changed
sed -i 's/^appVersion:.*/appVersion: next/' changed/Chart.yaml
chart=./changed render | cat - none.json >with.json
holds 'map(select(.kind == "Job").metadata.name) | unique | length == 2' with.json

echo "the chart is a dependency with a condition"
mkdir -p parent/charts
cp -r kunci parent/charts
echo '{ apiVersion: v2, name: parent, version: 1.0.0, dependencies: [{ name: kunci, version: "*", condition: kunci.enabled }] }' >parent/Chart.yaml
chart=./parent release=shop render --set kunci.enabled=true,global.imageRegistry=mirror.example,global.other=1 >with.json
holds 'named("kunci-shop") | select(.kind == "StatefulSet") | says("mirror.example/kunci:")' with.json
is "$(helm template ./parent --set kunci.enabled=false)" ""

echo "the PrometheusRule reports the faults of its own release, and of no other"
jq 'select(.kind == "PrometheusRule").spec' all.json >rules.yml
cat >test.yml <<'END'
rule_files: [rules.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="kunci.other"}', values: 0x5 }
      - { series: 'kunci_events_total{job="kunci.other", kind="expired"}', values: 0+1x5 }
      - { series: 'kunci_disk_stuck{job="kunci.other"}', values: 1x5 }
      - { series: 'kunci_disk_stuck{job="kunci.locks"}', values: 1x5 }
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="KunciNoLeader", job="kunci.locks"}', value: 1 }
          - { labels: '{alertname="KunciFsyncSlow", job="kunci.locks"}', value: 1 }
END
promtool test rules test.yml
