{{- $name := include "kunci.name" . }}
{{- $namespace := .Release.Namespace }}
{{- /* The alerts expect one job for each cluster, whose name begins with kunci. */}}
{{- $job := print (hasPrefix "kunci" $name | ternary "" "kunci-") $name "." $namespace }}
{{- /* A scrape of the jobs' series fails without a leader. So its `up` has a job that no alert watches, and only the series get ours. */}}
{{- $scrapes := dict "/metrics" $job "/metrics/jobs" (print "jobs-of-" $job) }}
{{- if .Values.metrics.scrapeConfig }}
apiVersion: v1
kind: ConfigMap
{{ include "kunci.metadata" (list . (print $name "-scrape") (dict "labels" .Values.metrics.labels)) }}
data:
  scrape.yml: |
    scrape_configs:
      {{- range $path, $scrape := $scrapes }}
      - job_name: {{ $scrape }}
        metrics_path: {{ $path }}
        scrape_interval: {{ $.Values.metrics.interval }}
        scheme: https
        tls_config: { ca_file: ca.pem }
        authorization: { credentials_file: metrics.token }
        static_configs:
          - targets:
              {{- range until (int $.Values.replicas) }}
              - {{ $name }}-{{ add1 . }}.{{ $name }}-nodes.{{ $namespace }}.svc:7400
              {{- end }}
        metric_relabel_configs:
          - { target_label: job, replacement: {{ $job }} }
      {{- end }}
{{- end }}
{{- if .Values.metrics.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ include "kunci.metadata" (list . $name (dict "labels" .Values.metrics.labels)) }}
spec:
  selector:
    matchLabels:
      {{- include "kunci.nodeLabels" . | nindent 6 }}
  podMetricsEndpoints:
    {{- range $path, $scrape := $scrapes }}
    - port: clients
      path: {{ $path }}
      interval: {{ $.Values.metrics.interval }}
      scheme: https
      tlsConfig:
        ca:
          secret: {{ include "kunci.ca" $ }}
        # Prometheus connects to the pod's address, which no certificate names.
        serverName: {{ $name }}.{{ $namespace }}.svc
      authorization:
        credentials: { name: {{ $.Values.metrics.secret | default (print $name "-metrics") | quote }}, key: metrics.token }
      relabelings:
        - { action: replace, targetLabel: job, replacement: {{ $scrape }} }
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
      metricRelabelings:
        - { action: replace, targetLabel: job, replacement: {{ $job }} }
    {{- end }}
{{- end }}
{{- if .Values.metrics.prometheusRule }}
{{- /* Each selector is limited to this release's job, so that two releases don't report each other's faults. */}}
{{- $ours := printf "job=%q" $job }}
{{- $rules := .Files.Get "files/kunci-rules.yml" | replace `job=~"kunci.*"` $ours }}
{{- $rules = regexReplaceAll `\bkunci_\w+` $rules (printf "${0}{%s}" $ours) | replace (print $ours "}{") (print $ours ", ") }}
{{- /* A rate needs several samples, so no range is shorter than four scrapes. */}}
{{- $shortest := include "kunci.seconds" .Values.metrics.interval | mul 4 }}
{{- range regexFindAll `\[[0-9]+[smh]\b` $rules -1 | uniq }}
{{- if lt (include "kunci.seconds" . | int64) $shortest }}
{{- $rules = replace . (printf "[%ds" $shortest) $rules }}
{{- end }}
{{- end }}
{{- /* The alerts about jobs wait for two minutes and two of their ranges. */}}
{{- $rules = replace "for: 4m" (printf "for: %ds" (max 60 $shortest | mul 2 | add 120)) $rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "kunci.metadata" (list . $name (dict "labels" .Values.metrics.labels)) }}
spec:
  groups:
    {{- range (fromYaml $rules).groups }}
    {{- set . "interval" $.Values.metrics.interval | list | toYaml | nindent 4 }}
    {{- end }}
{{- end }}
