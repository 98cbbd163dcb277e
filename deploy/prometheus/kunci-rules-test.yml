# Tests of the alert rules. Each alert fires at the expected second and not before, and a healthy cluster under load has no
# alert.
rule_files:
  - kunci-rules.yml

evaluation_interval: 1s

tests:
  - name: a healthy cluster under load has no alert
    interval: 1s
    input_series:
      - { series: 'up{job="kunci", instance="a"}', values: "1x310" }
      - { series: 'up{job="kunci", instance="b"}', values: "1x310" }
      - { series: 'kunci_leads{job="kunci", instance="a"}', values: "1x310" }
      - { series: 'kunci_leads{job="kunci", instance="b"}', values: "0x310" }
      - { series: 'kunci_leader_changes_total{job="kunci", instance="a"}', values: "2x310" }
      - { series: 'kunci_requests_total{job="kunci", instance="a", protocol="http", op="renew", outcome="done"}', values: "0+100x310" }
      - { series: 'kunci_requests_total{job="kunci", instance="a", protocol="http", op="renew", outcome="lost"}', values: "0+1x310" }
      - { series: 'kunci_renewals_total{job="kunci", instance="a", outcome="renewed"}', values: "0+100x310" }
      - { series: 'kunci_renewals_total{job="kunci", instance="a", outcome="lost"}', values: "0+1x310" }
      - { series: 'kunci_events_total{job="kunci", instance="a", kind="expired"}', values: "7x310" }
      - { series: 'kunci_waiters{job="kunci", instance="a"}', values: "500x310" }
      - { series: 'kunci_fsync_duration_seconds_bucket{job="kunci", instance="a", le="0.01"}', values: "0+100x310" }
      - { series: 'kunci_fsync_duration_seconds_bucket{job="kunci", instance="a", le="+Inf"}', values: "0+100x310" }
      - { series: 'kunci_disk_stuck{job="kunci", instance="a"}', values: "0x310" }
      - { series: 'kunci_disk_free_bytes{job="kunci", instance="a"}', values: "10000000000-1000x310" }
      - { series: 'kunci_disk_reserve_bytes{job="kunci", instance="a"}', values: "67108864x310" }
      - { series: 'kunci_apply_lag_entries{job="kunci", instance="a"}', values: "3x310" }
      - { series: 'kunci_applied_index{job="kunci", instance="a"}', values: "1000+100x310" }
      - { series: 'kunci_applied_index{job="kunci", instance="b"}', values: "900+100x310" }
      - { series: 'kunci_fencing_rejections_total{job="kunci", instance="a"}', values: "9x310" }
    promql_expr_test:
      - { expr: 'count(ALERTS)', eval_time: 5s, exp_samples: [] }
      - { expr: 'count(ALERTS)', eval_time: 5m, exp_samples: [] }

  - name: a leader is killed and another one takes over
    interval: 1s
    input_series:
      - { series: 'up{job="kunci", instance="a"}', values: "1x9 0x60" }
      - { series: 'up{job="kunci", instance="b"}', values: "1x70" }
      - { series: 'kunci_leads{job="kunci", instance="a"}', values: "1x9 stale" }
      - { series: 'kunci_leads{job="kunci", instance="b"}', values: "0x10 1x60" }
    alert_rule_test:
      - { alertname: KunciNodeDown, eval_time: 11s, exp_alerts: [] }
      - alertname: KunciNodeDown
        eval_time: 12s
        exp_alerts:
          - exp_labels: { job: kunci, instance: a, severity: warning }
            exp_annotations:
              summary: "a of kunci doesn't answer"
              runbook: docs/on-call.md#kuncinodedown
      # A second without a leader is a normal election.
      - { alertname: KunciNoLeader, eval_time: 11s, exp_alerts: [] }
      - { alertname: KunciNoLeader, eval_time: 60s, exp_alerts: [] }

  - name: one node is cut off, and later every resource is closed
    interval: 1s
    input_series:
      - { series: 'kunci_granting{job="kunci", instance="a"}', values: "0x60" }
      - { series: 'kunci_not_granting{job="kunci", instance="a", reason="no_quorum"}', values: "1x24 0x35" }
      - { series: 'kunci_granting{job="kunci", instance="b"}', values: "1x29 0x30" }
      - { series: 'kunci_not_granting{job="kunci", instance="b", reason="closed"}', values: "0x29 1x30" }
    alert_rule_test:
      - { alertname: KunciNotGranting, eval_time: 20s, exp_alerts: [] }
      - { alertname: KunciNotGranting, eval_time: 39s, exp_alerts: [] }
      - alertname: KunciNotGranting
        eval_time: 40s
        exp_alerts:
          - exp_labels: { job: kunci, reason: closed, severity: critical }
            exp_annotations:
              summary: "kunci grants no lock: closed"
              runbook: docs/on-call.md#kuncinotgranting

  - name: two of three are gone
    interval: 1s
    input_series:
      - { series: 'up{job="kunci", instance="a"}', values: "1x9 0x60" }
      - { series: 'up{job="kunci", instance="c"}', values: "1x70" }
      - { series: 'kunci_leads{job="kunci", instance="a"}', values: "1x9 stale" }
      - { series: 'kunci_leads{job="kunci", instance="c"}', values: "0x70" }
    alert_rule_test:
      - { alertname: KunciNoLeader, eval_time: 11s, exp_alerts: [] }
      - alertname: KunciNoLeader
        eval_time: 13s
        exp_alerts:
          - exp_labels: { job: kunci, severity: critical }
            exp_annotations:
              summary: "kunci has no leader: nothing is granted, renewed or released"
              runbook: docs/on-call.md#kuncinoleader

  - name: no node answers at all
    interval: 1s
    input_series:
      - { series: 'up{job="kunci", instance="a"}', values: "0x60" }
    alert_rule_test:
      - alertname: KunciNoLeader
        eval_time: 5s
        exp_alerts:
          - exp_labels: { job: kunci, severity: critical }
            exp_annotations:
              summary: "kunci has no leader: nothing is granted, renewed or released"
              runbook: docs/on-call.md#kuncinoleader

  - name: the lead goes to and fro
    interval: 15s
    input_series:
      - { series: 'kunci_leader_changes_total{job="kunci", instance="b"}', values: "1x40 2 3 4 5 6x40" }
    alert_rule_test:
      - { alertname: KunciLeaderFlapping, eval_time: 10m, exp_alerts: [] }
      - alertname: KunciLeaderFlapping
        eval_time: 12m
        exp_alerts:
          - exp_labels: { job: kunci, severity: warning }
            exp_annotations:
              summary: "kunci changed its leader about 5 times within ten minutes"
              runbook: docs/on-call.md#kuncileaderflapping

  - name: one renewal of five is refused
    interval: 1s
    input_series:
      - { series: 'kunci_requests_total{job="kunci", instance="a", protocol="native", op="renew", outcome="done"}', values: "0+80x200" }
      - { series: 'kunci_requests_total{job="kunci", instance="a", protocol="native", op="renew", outcome="unavailable"}', values: "0x60 0+20x140" }
    alert_rule_test:
      - { alertname: KunciRenewalsFailing, eval_time: 60s, exp_alerts: [] }
      - alertname: KunciRenewalsFailing
        eval_time: 2m30s
        exp_alerts:
          - exp_labels: { job: kunci, severity: critical }
            exp_annotations:
              summary: "20% of the renewals at kunci fail: jobs lose their locks"
              runbook: docs/on-call.md#kuncirenewalsfailing

  - name: within a call about many leases half are over
    interval: 1s
    input_series:
      - { series: 'kunci_renewals_total{job="kunci", instance="a", outcome="renewed"}', values: "0+10x200" }
      - { series: 'kunci_renewals_total{job="kunci", instance="a", outcome="lost"}', values: "0+10x200" }
    alert_rule_test:
      - alertname: KunciRenewalsFailing
        eval_time: 2m
        exp_alerts:
          - exp_labels: { job: kunci, severity: critical }
            exp_annotations:
              summary: "50% of the renewals at kunci fail: jobs lose their locks"
              runbook: docs/on-call.md#kuncirenewalsfailing

  - name: a holder is stopped and its lease ends by time
    interval: 1s
    input_series:
      - { series: 'kunci_events_total{job="kunci", instance="a", kind="expired"}', values: "4x29 5x120" }
      - { series: 'kunci_events_total{job="kunci", instance="b", kind="expired"}', values: "4x29 5x120" }
    alert_rule_test:
      - { alertname: KunciLeasesExpiring, eval_time: 28s, exp_alerts: [] }
      - alertname: KunciLeasesExpiring
        eval_time: 31s
        exp_alerts:
          - exp_labels: { job: kunci, severity: info }
            exp_annotations:
              summary: "leases at kunci expired: holders died, were stopped, or can't reach the cluster"
              runbook: docs/on-call.md#kuncileasesexpiring
      # The alert ends once no lease has expired for a minute.
      - { alertname: KunciLeasesExpiring, eval_time: 2m, exp_alerts: [] }

  - name: a hot queue fills
    interval: 1s
    input_series:
      - { series: 'kunci_waiters{job="kunci", instance="a"}', values: "5x40 5+100x60" }
      - { series: 'kunci_waiters{job="kunci", instance="b"}', values: "5x40 5+100x60" }
    alert_rule_test:
      - { alertname: KunciQueueGrowing, eval_time: 40s, exp_alerts: [] }
      - alertname: KunciQueueGrowing
        eval_time: 45s
        exp_alerts:
          - exp_labels: { job: kunci, severity: warning }
            exp_annotations:
              summary: "405 requests wait at kunci: they come faster than locks are released"
              runbook: docs/on-call.md#kunciqueuegrowing

  - name: a disk takes half a second for a sync
    interval: 1s
    input_series:
      - { series: 'kunci_fsync_duration_seconds_bucket{job="kunci", instance="c", le="0.1"}', values: "0x200" }
      - { series: 'kunci_fsync_duration_seconds_bucket{job="kunci", instance="c", le="1"}', values: "0+2x200" }
      - { series: 'kunci_fsync_duration_seconds_bucket{job="kunci", instance="c", le="+Inf"}', values: "0+2x200" }
    alert_rule_test:
      - alertname: KunciFsyncSlow
        eval_time: 90s
        exp_alerts:
          - exp_labels: { job: kunci, instance: c, severity: warning }
            exp_annotations:
              summary: "the disk of c of kunci is slow"
              runbook: docs/on-call.md#kuncifsyncslow

  - name: a disk doesn't answer at all
    interval: 1s
    input_series:
      - { series: 'kunci_disk_stuck{job="kunci", instance="c"}', values: "0x10 1x60" }
    alert_rule_test:
      - { alertname: KunciFsyncSlow, eval_time: 10s, exp_alerts: [] }
      - alertname: KunciFsyncSlow
        eval_time: 20s
        exp_alerts:
          - exp_labels: { job: kunci, instance: c, severity: warning }
            exp_annotations:
              summary: "the disk of c of kunci is slow"
              runbook: docs/on-call.md#kuncifsyncslow

  - name: a disk fills up, and is full
    interval: 10s
    input_series:
      # 10 GiB, and 18 MB less every second: it is full in ten minutes.
      - { series: 'kunci_disk_free_bytes{job="kunci", instance="c"}', values: "10737418240-180000000x58 60000000x20" }
      - { series: 'kunci_disk_reserve_bytes{job="kunci", instance="c"}', values: "67108864x80" }
    alert_rule_test:
      - alertname: KunciDiskFilling
        eval_time: 5m
        exp_alerts:
          - exp_labels: { job: kunci, instance: c, severity: warning }
            exp_annotations:
              summary: "the disk of c of kunci fills up"
              runbook: docs/on-call.md#kuncidiskfilling
      - { alertname: KunciDiskFull, eval_time: 5m, exp_alerts: [] }
      - alertname: KunciDiskFull
        eval_time: 11m
        exp_alerts:
          - exp_labels: { job: kunci, instance: c, severity: critical }
            exp_annotations:
              summary: "c of kunci has 57.22MiB left: new acquires are refused"
              runbook: docs/on-call.md#kuncidiskfull

  - name: a node falls behind the others
    interval: 1s
    input_series:
      - { series: 'kunci_applied_index{job="kunci", instance="a"}', values: "100+1000x60" }
      - { series: 'kunci_applied_index{job="kunci", instance="c"}', values: "100x60" }
    alert_rule_test:
      - { alertname: KunciApplyLag, eval_time: 5s, exp_alerts: [] }
      - alertname: KunciApplyLag
        eval_time: 30s
        exp_alerts:
          - exp_labels: { job: kunci, instance: c, severity: warning }
            exp_annotations:
              summary: "c of kunci is 30k entries behind"
              runbook: docs/on-call.md#kunciapplylag

  - name: a protected resource turns a late write away
    interval: 1s
    input_series:
      - { series: 'kunci_fencing_rejections_total{job="kunci", instance="a"}', values: "0x10 1x60" }
    alert_rule_test:
      - { alertname: KunciFencingRejections, eval_time: 9s, exp_alerts: [] }
      - alertname: KunciFencingRejections
        eval_time: 13s
        exp_alerts:
          - exp_labels: { job: kunci, severity: warning }
            exp_annotations:
              summary: "resources protected by kunci refused late writes: holders wrote after their leases had ended"
              runbook: docs/on-call.md#kuncifencingrejections

  - name: two leaders of a priority cluster meet
    interval: 1s
    input_series:
      - { series: 'kunci_merges_total{job="kunci", instance="a"}', values: "0x10 1x60" }
    alert_rule_test:
      - { alertname: KunciTwoLeaders, eval_time: 9s, exp_alerts: [] }
      - alertname: KunciTwoLeaders
        eval_time: 13s
        exp_alerts:
          - exp_labels: { job: kunci, severity: warning }
            exp_annotations:
              summary: "kunci had two leaders at once: locks may have had two holders"
              runbook: docs/on-call.md#kuncitwoleaders

  - name: a job has one alert, through a change of leader and of its state, until it is done
    interval: 10s
    input_series:
      - { series: 'kunci_leads{job="kunci", instance="a"}', values: "1x5 stale" }
      - { series: 'kunci_leads{job="kunci", instance="b"}', values: "0x6 1x30" }
      - { series: 'kunci_jobs{job="kunci", instance="b", state="failed"}', values: "0 1x12 0x20" }
      - { series: 'kunci_jobs{job="kunci", instance="b", state="overdue"}', values: "0x13 1x12 0x9" }
      - { series: 'kunci_job_state{job="kunci", instance="a", resource="report", state="failed"}', values: "_ 1x4 stale" }
      - { series: 'kunci_job_state{job="kunci", instance="b", resource="report", state="failed"}', values: "_ 1x4 stale _ 1x5 stale" }
      - { series: 'kunci_job_state{job="kunci", instance="b", resource="report", state="overdue"}', values: "_x14 1x12 stale" }
      - { series: 'kunci_job_state{job="kunci", instance="c", resource="report", state="overdue"}', values: "_x14 1x12 stale" }
      - { series: 'kunci_job_state{job="kunci", instance="b", resource="report", state="done"}', values: "_x27 1" }
    alert_rule_test:
      - { alertname: KunciJobNeedsAttention, eval_time: 249s, exp_alerts: [] }
      - alertname: KunciJobNeedsAttention
        eval_time: 250s
        exp_alerts:
          - exp_labels: { job: kunci, resource: report, severity: warning }
            exp_annotations:
              summary: "the job report at kunci needs attention: overdue"
              runbook: docs/on-call.md#kuncijobneedsattention
      - { alertname: KunciJobNeedsAttention, eval_time: 270s, exp_alerts: [] }

  - name: one job hangs, one fails in every run, and the counts have those that Prometheus may not read or doesn't scrape
    interval: 10s
    input_series:
      - { series: 'kunci_leads{job="kunci", instance="a"}', values: "1x24" }
      - { series: 'kunci_jobs{job="kunci", instance="a", state="done"}', values: "50x24" }
      - { series: 'kunci_jobs{job="kunci", instance="a", state="failed"}', values: "1x4 0 1x4 0 1x4 0 1x6" }
      - { series: 'kunci_jobs{job="kunci", instance="a", state="hanging"}', values: "3x24" }
      - { series: 'kunci_job_state{job="kunci", instance="a", resource="poll", state="hanging"}', values: "1x24" }
      - { series: 'kunci_job_state{job="kunci", instance="b", resource="poll", state="hanging"}', values: "1x24" }
      - { series: 'kunci_job_state{job="kunci", resource="sync", state="failed"}', values: "1x4 stale 1x4 stale 1x4 stale 1x6" }
      - { series: 'kunci_leads{job="kunci-other", instance="a"}', values: "1x5 stale" }
      - { series: 'kunci_leads{job="kunci-other", instance="b"}', values: "0x7 1x16" }
      - { series: 'kunci_jobs{job="kunci-other", instance="a", state="failed"}', values: "1x5 stale" }
      - { series: 'kunci_jobs{job="kunci-other", instance="b", state="overdue"}', values: "0x7 1x16" }
    alert_rule_test:
      - { alertname: KunciJobNeedsAttention, eval_time: 239s, exp_alerts: [] }
      - alertname: KunciJobNeedsAttention
        eval_time: 240s
        exp_alerts:
          - exp_labels: { job: kunci, resource: poll, severity: warning }
            exp_annotations:
              summary: "the job poll at kunci needs attention: hanging"
              runbook: docs/on-call.md#kuncijobneedsattention
          - exp_labels: { job: kunci, resource: sync, severity: warning }
            exp_annotations:
              summary: "the job sync at kunci needs attention: failed"
              runbook: docs/on-call.md#kuncijobneedsattention
          - exp_labels: { job: kunci, severity: warning }
            exp_annotations:
              summary: "2 of the jobs at kunci need attention: `kunci jobs --attention` names them"
              runbook: docs/on-call.md#kuncijobneedsattention
          - exp_labels: { job: kunci-other, severity: warning }
            exp_annotations:
              summary: "1 of the jobs at kunci-other need attention: `kunci jobs --attention` names them"
              runbook: docs/on-call.md#kuncijobneedsattention

  - name: a job that its third attempt repairs, and the count of a node that is cut off, raise nothing
    interval: 10s
    input_series:
      # The second attempt takes 50 s, and the third is still running.
      - { series: 'kunci_job_state{job="kunci", resource="report", state="failed"}', values: "1 stale _x4 1x5 stale" }
      - { series: 'kunci_leads{job="kunci-other", instance="a"}', values: "1x24" }
      - { series: 'kunci_leads{job="kunci-other", instance="b"}', values: "0x24" }
      - { series: 'kunci_jobs{job="kunci-other", instance="a", state="failed"}', values: "1 0x4 1x5 0x12" }
      - { series: 'kunci_jobs{job="kunci-other", instance="b", state="overdue"}', values: "52x24" }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{alertname="KunciJobNeedsAttention", alertstate="firing"}[5m])', eval_time: 4m }

  - name: the standbys of many jobs are no growing queue
    interval: 1s
    input_series:
      - { series: 'kunci_waiters{job="kunci", instance="a"}', values: "5+100x20" }
      - { series: 'kunci_job_standbys{job="kunci", instance="a"}', values: "0+100x20" }
    alert_rule_test:
      - { alertname: KunciQueueGrowing, eval_time: 20s, exp_alerts: [] }
