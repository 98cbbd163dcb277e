# Generated from deploy/prometheus/kunci-rules.yml by deploy/helm/make-manifests.
groups:
  - name: kunci
    interval: 1s
    rules:
      - alert: KunciNoLeader
        expr: max by (job) (kunci_leads) == 0 or max by (job) (up{job=~"kunci.*"}) == 0
        for: 2s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has no leader: nothing is granted, renewed or released"
          runbook: docs/on-call.md#kuncinoleader

      - alert: KunciNodeDown
        expr: up{job=~"kunci.*"} == 0
        for: 2s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} doesn't answer"
          runbook: docs/on-call.md#kuncinodedown

      - alert: KunciNoLeader
        expr: |
          absent(up{job=~"kunci.*"})
          or (group by (job) (last_over_time(up{job=~"kunci.*"}[1h])) unless on (job) up{job=~"kunci.*"})
        for: 1m
        labels:
          severity: critical
          reason: no_target
        annotations:
          summary: 'Prometheus finds no node of {{ or $labels.job "kunci" }}: all pods may be Pending'
          runbook: docs/on-call.md#kuncinoleader

      - alert: KunciNodeDown
        expr: max by (job) (kunci_members) - count by (job) (up{job=~"kunci.*"}) > 0
        for: 1m
        labels:
          severity: warning
          reason: no_target
        annotations:
          summary: "Prometheus doesn't find {{ $value }} of the members of {{ $labels.job }}: a pod may be Pending"
          runbook: docs/on-call.md#kuncinodedown

      - alert: KunciNotGranting
        expr: max by (job, reason) (kunci_not_granting) == 1 and on (job) max by (job) (kunci_granting) == 0
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} grants no lock: {{ $labels.reason }}"
          runbook: docs/on-call.md#kuncinotgranting

      - alert: KunciLeaderFlapping
        expr: max by (job) (increase(kunci_leader_changes_total[10m])) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} changed its leader about {{ $value | humanize }} times within ten minutes"
          runbook: docs/on-call.md#kuncileaderflapping

      - alert: KunciRenewalsFailing
        expr: |
          sum by (job) (rate(kunci_requests_total{op=~"renew|renew_many|keep", outcome=~"lost|limited|unavailable|unknown"}[1m]))
            / sum by (job) (rate(kunci_requests_total{op=~"renew|renew_many|keep"}[1m])) > 0.05
          or
          max by (job) (rate(kunci_renewals_total{outcome="lost"}[1m]))
            / max by (job) (sum by (job, instance) (rate(kunci_renewals_total[1m]))) > 0.05
        for: 5s
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of the renewals at {{ $labels.job }} fail: jobs lose their locks"
          runbook: docs/on-call.md#kuncirenewalsfailing

      - alert: KunciLeasesExpiring
        expr: max by (job) (increase(kunci_events_total{kind="expired"}[1m])) > 0
        labels:
          severity: info
        annotations:
          summary: "leases at {{ $labels.job }} expired: holders died, were stopped, or can't reach the cluster"
          runbook: docs/on-call.md#kuncileasesexpiring

      - alert: KunciQueueGrowing
        expr: |
          max by (job) (kunci_waiters) > 100 and max by (job) (delta(kunci_waiters[30s])) > 20
          unless max by (job) (kunci_waiters - kunci_job_standbys) <= 100
        for: 1s
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanize }} requests wait at {{ $labels.job }}: they come faster than locks are released"
          runbook: docs/on-call.md#kunciqueuegrowing

      - alert: KunciJobNeedsAttention
        expr: |
          max by (job, resource) (
            1 * max_over_time(kunci_job_state{state="failed"}[1m])
            or 2 * max_over_time(kunci_job_state{state="hanging"}[1m])
            or 3 * max_over_time(kunci_job_state{state="overdue"}[1m])
          )
          unless on (job, resource) kunci_job_state{state="done"}
        for: 4m
        labels:
          severity: warning
        annotations:
          summary: >-
            the job {{ $labels.resource }} at {{ $labels.job }} needs attention:
            {{ if eq $value 1.0 }}failed{{ else if eq $value 2.0 }}hanging{{ else }}overdue{{ end }}
          runbook: docs/on-call.md#kuncijobneedsattention

      - alert: KunciJobNeedsAttention
        expr: |
          max by (job) (max_over_time((
            sum by (job, instance) (kunci_jobs{state=~"failed|hanging|overdue"}) and on (job, instance) kunci_leads == 1
          )[1m:5s]))
          - (
            max_over_time(count by (job) (group by (job, resource) (kunci_job_state{state=~"failed|hanging|overdue"}))[1m:5s])
            or 0 * group by (job) (kunci_leads)
          ) > 0
        for: 4m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} of the jobs at {{ $labels.job }} need attention: `kunci jobs --attention` names them"
          runbook: docs/on-call.md#kuncijobneedsattention

      - alert: KunciFsyncSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(kunci_fsync_duration_seconds_bucket[1m]))) > 0.1
          or kunci_disk_stuck == 1
        for: 5s
        labels:
          severity: warning
        annotations:
          summary: "the disk of {{ $labels.instance }} of {{ $labels.job }} is slow"
          runbook: docs/on-call.md#kuncifsyncslow

      - alert: KunciDiskFilling
        expr: |
          kunci_disk_free_bytes < 8 * kunci_disk_reserve_bytes
          or predict_linear(kunci_disk_free_bytes[30m], 4 * 3600) < kunci_disk_reserve_bytes and kunci_disk_free_bytes < 256 * kunci_disk_reserve_bytes
        for: 10s
        labels:
          severity: warning
        annotations:
          summary: "the disk of {{ $labels.instance }} of {{ $labels.job }} fills up"
          runbook: docs/on-call.md#kuncidiskfilling

      - alert: KunciDiskFull
        expr: kunci_disk_free_bytes < kunci_disk_reserve_bytes
        for: 2s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} has {{ $value | humanize1024 }}B left: new acquires are refused"
          runbook: docs/on-call.md#kuncidiskfull

      - alert: KunciApplyLag
        expr: |
          kunci_apply_lag_entries > 1000
          or on (job, instance) (max by (job) (kunci_applied_index) - on (job) group_right () kunci_applied_index) > 5000
        for: 10s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is {{ $value | humanize }} entries behind"
          runbook: docs/on-call.md#kunciapplylag

      - alert: KunciFencingRejections
        expr: sum by (job) (increase(kunci_fencing_rejections_total[5m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "resources protected by {{ $labels.job }} refused late writes: holders wrote after their leases had ended"
          runbook: docs/on-call.md#kuncifencingrejections

      - alert: KunciTwoLeaders
        expr: max by (job) (increase(kunci_merges_total[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} had two leaders at once: locks may have had two holders"
          runbook: docs/on-call.md#kuncitwoleaders

      - alert: KunciClocksDisagree
        expr: increase(kunci_clocks_disagree_seconds_total[30m]) > 1200
        labels:
          severity: warning
        annotations:
          summary: "the clocks of {{ $labels.instance }} of {{ $labels.job }} run at different speeds: its leases may end too early"
          runbook: docs/on-call.md#kunciclocksdisagree

      - alert: KunciStatesDiffer
        expr: increase(kunci_digests_differed_total[10m]) > 0
        labels:
          severity: critical
        annotations:
          summary: "the state of {{ $labels.instance }} of {{ $labels.job }} differs from another member's"
          runbook: docs/on-call.md#kuncistatesdiffer

      - alert: KunciCertificateEnding
        expr: kunci_certificate_ends_seconds < 14 * 86400
        labels:
          severity: warning
        annotations:
          summary: "the certificate of {{ $labels.instance }} of {{ $labels.job }} for its {{ $labels.for }} expires in {{ $value | humanizeDuration }}"
          runbook: docs/on-call.md#kuncicertificateending

      - alert: KunciAccessTokenEnding
        expr: min by (job) (kunci_access_token_ends_seconds) < 14 * 86400
        labels:
          severity: warning
        annotations:
          summary: "an access token of {{ $labels.job }} ends in {{ $value | humanizeDuration }}"
          runbook: docs/on-call.md#kunciaccesstokenending

      - alert: KunciBackupOld
        expr: |
          sum by (job) (increase(kunci_backups_total[26h])) == 0
          and on (job) kunci_backups_total offset 26h
        labels:
          severity: warning
        annotations:
          summary: "no backup of {{ $labels.job }} was saved for 26 hours"
          runbook: docs/on-call.md#kuncibackupold
