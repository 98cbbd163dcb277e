# The alerts that take hours: promtool test rules kunci-slow-rules-test.yml
# Evaluating every rule each second of these would take minutes.
rule_files:
  - kunci-rules.yml

evaluation_interval: 5m

tests:
  - name: one pod of a cluster is Pending, then all are, and then those of the other cluster too
    interval: 1m
    input_series:
      - { series: 'up{job="kunci", instance="a"}', values: "1x14 stale" }
      - { series: 'up{job="kunci", instance="b"}', values: "1x14 stale" }
      - { series: 'up{job="kunci", instance="c"}', values: "1x4 stale" }
      - { series: 'kunci_members{job="kunci", instance="a"}', values: "3x14 stale" }
      - { series: 'up{job="kunci-other", instance="a"}', values: "1x24 stale" }
    alert_rule_test:
      - { alertname: KunciNodeDown, eval_time: 5m, exp_alerts: [] }
      - alertname: KunciNodeDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: { job: kunci, severity: warning, reason: no_target }
            exp_annotations:
              summary: "Prometheus doesn't find 1 of the members of kunci: a pod may be Pending"
              runbook: docs/on-call.md#kuncinodedown
      - { alertname: KunciNoLeader, eval_time: 15m, exp_alerts: [] }
      - alertname: KunciNoLeader
        eval_time: 20m
        exp_alerts:
          - exp_labels: { job: kunci, severity: critical, reason: no_target }
            exp_annotations: &no_node
              summary: "Prometheus finds no node of kunci: all pods may be Pending"
              runbook: docs/on-call.md#kuncinoleader
      - alertname: KunciNoLeader
        eval_time: 90m
        exp_alerts:
          - exp_labels: { severity: critical, reason: no_target }
            exp_annotations: *no_node

  - name: the clocks of a machine run at different speeds
    interval: 1m
    input_series:
      - { series: 'kunci_clocks_disagree_seconds_total{job="kunci", instance="a"}', values: "0+60x40" }
      - { series: 'kunci_clocks_disagree_seconds_total{job="kunci", instance="b"}', values: "0+60x10 600x30" }
    alert_rule_test:
      - { alertname: KunciClocksDisagree, eval_time: 15m, exp_alerts: [] }
      - alertname: KunciClocksDisagree
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: kunci, instance: a, severity: warning }
            exp_annotations:
              summary: "the clocks of a of kunci run at different speeds: its leases may end too early"
              runbook: docs/on-call.md#kunciclocksdisagree

  - name: the states of two members differ
    interval: 1m
    input_series:
      - { series: 'kunci_digests_differed_total{job="kunci", instance="a"}', values: "0x9 1+1x5" }
    alert_rule_test:
      - { alertname: KunciStatesDiffer, eval_time: 5m, exp_alerts: [] }
      - alertname: KunciStatesDiffer
        eval_time: 10m
        exp_alerts:
          - exp_labels: { job: kunci, instance: a, severity: critical }
            exp_annotations:
              summary: "the state of a of kunci differs from another member's"
              runbook: docs/on-call.md#kuncistatesdiffer

  - name: a certificate ends
    interval: 1h
    input_series:
      - { series: 'kunci_certificate_ends_seconds{job="kunci", instance="a", for="clients"}', values: "1216800-3600x4" }
      - { series: 'kunci_certificate_ends_seconds{job="kunci", instance="a", for="members"}', values: "9216800-3600x4" }
    alert_rule_test:
      - { alertname: KunciCertificateEnding, eval_time: 1h, exp_alerts: [] }
      - alertname: KunciCertificateEnding
        eval_time: 3h
        exp_alerts:
          - exp_labels: { job: kunci, instance: a, for: clients, severity: warning }
            exp_annotations:
              summary: "the certificate of a of kunci for its clients expires in 13d 23h 0m 0s"
              runbook: docs/on-call.md#kuncicertificateending

  - name: an access token ends
    interval: 1h
    input_series:
      - { series: 'kunci_access_token_ends_seconds{job="kunci", instance="a"}', values: "1216800-3600x4" }
    alert_rule_test:
      - { alertname: KunciAccessTokenEnding, eval_time: 1h, exp_alerts: [] }
      - alertname: KunciAccessTokenEnding
        eval_time: 3h
        exp_alerts:
          - exp_labels: { job: kunci, severity: warning }
            exp_annotations:
              summary: "an access token of kunci ends in 13d 23h 0m 0s"
              runbook: docs/on-call.md#kunciaccesstokenending

  - name: backups stop, after one by each of two leaders and a restart
    interval: 5m
    input_series:
      - { series: 'kunci_backups_total{job="kunci", instance="a"}', values: "0x120 1x120 0x600" }
      - { series: 'kunci_backups_total{job="kunci", instance="b"}', values: "0x408 1x432" }
    alert_rule_test:
      - { alertname: KunciBackupOld, eval_time: 9h, exp_alerts: [] }
      - { alertname: KunciBackupOld, eval_time: 33h, exp_alerts: [] }
      - { alertname: KunciBackupOld, eval_time: 59h, exp_alerts: [] }
      - alertname: KunciBackupOld
        eval_time: 61h
        exp_alerts:
          - exp_labels: { job: kunci, severity: warning }
            exp_annotations:
              summary: "no backup of kunci was saved for 26 hours"
              runbook: docs/on-call.md#kuncibackupold
