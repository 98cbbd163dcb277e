{{- $name := include "kunci.name" . }}
{{- $namespace := .Release.Namespace }}
{{- /* The alerts expect one job for each cluster, whose name begins with kunci. */}}
{{- $job := print $name "." $namespace }}
{{- if .Values.metrics.scrapeConfig }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-scrape
  namespace: {{ quote $namespace }}
  labels: {{ toJson .Values.metrics.labels }}
data:
  scrape.yml: |
    scrape_configs:
      - job_name: {{ $job }}
        scrape_interval: {{ .Values.metrics.interval }}
        scheme: https
        tls_config: { ca_file: ca.pem }
        authorization: { credentials_file: metrics.token }
        static_configs:
          - targets:
              {{- range until (int .Values.replicas) }}
              - {{ $name }}-{{ add1 . }}.{{ $name }}-nodes.{{ $namespace }}.svc:7400
              {{- end }}
{{- end }}
{{- if .Values.metrics.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ quote $namespace }}
  labels: {{ toJson .Values.metrics.labels }}
spec:
  selector:
    matchLabels:
      {{- include "kunci.nodeLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: clients
      interval: {{ .Values.metrics.interval }}
      scheme: https
      tlsConfig:
        ca:
          secret: {{ include "kunci.ca" . }}
        # Prometheus connects to the pod's address, which no certificate names.
        serverName: {{ $name }}.{{ $namespace }}.svc
      authorization:
        credentials: { name: {{ .Values.metrics.secret | default (print $name "-metrics") | quote }}, key: metrics.token }
      relabelings:
        - { action: replace, targetLabel: job, replacement: {{ $job }} }
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
