{{/* What the names of all objects begin with. 45 characters leave room for a CronJob's suffixes. make-secrets has the same rule. */}}
{{- define "kunci.name" -}}
{{- $name := .Release.Name | replace "." "-" -}}
{{- ternary $name (print "kunci-" $name) (hasPrefix "kunci" $name) | trunc 45 | trimAll "-" -}}
{{- end }}

{{/* The labels of the nodes' pods. The name tells releases apart, because an existing StatefulSet's selector can't gain a label. */}}
{{- define "kunci.nodeLabels" -}}
app.kubernetes.io/name: {{ include "kunci.name" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "kunci.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "kunci.nodesSecret" -}}
{{ .Values.secrets.nodes | default (print (include "kunci.name" .) "-nodes") }}
{{- end }}

{{- define "kunci.adminSecret" -}}
{{ .Values.secrets.admin | default (print (include "kunci.name" .) "-admin") }}
{{- end }}

{{- define "kunci.backupClaim" -}}
{{ .Values.backup.claim | default (print (include "kunci.name" .) "-backup") }}
{{- end }}

{{/* The Secret and the key that hold the authority's certificate. */}}
{{- define "kunci.ca" -}}
{{- if .Values.certManager.enabled -}}
{ name: {{ include "kunci.name" . }}-1-tls, key: ca.crt }
{{- else -}}
{ name: {{ include "kunci.nodesSecret" . | quote }}, key: ca.pem }
{{- end }}
{{- end }}
