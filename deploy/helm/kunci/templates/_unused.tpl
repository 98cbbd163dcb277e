{{/* One line of warning for each value that has no effect. Switching a feature off mustn't fail because its values are still set. */}}
{{- define "kunci.unusedValues" -}}
{{- if and .Values.restore.closeFor (not .Values.restore.file) }}
restore.closeFor has no effect without restore.file; remove it, and wait for old leases yourself if you have no backup
{{- end }}
{{- include "kunci.needs" (list . "certManager" "enabled" (dict "issuerRef" dict "nodeIds" dict "duration" "2160h")) }}
{{- include "kunci.needs" (list . "backup" "enabled" (dict "schedule" "0 3 * * *" "keep" 7 "secret" "")) }}
{{- if not .Values.restore.file }}
{{- include "kunci.needs" (list . "backup" "enabled" (dict "claim" "" "shellImage" "busybox:1.37")) }}
{{- end }}
{{- include "kunci.needs" (list . "metrics" "podMonitor" (dict "secret" "")) }}
{{- if not (or .Values.metrics.scrapeConfig .Values.metrics.prometheusRule) }}
{{- include "kunci.needs" (list . "metrics" "podMonitor" (dict "labels" dict "interval" "15s")) }}
{{- end }}
{{- include "kunci.needs" (list . "selfMending" "enabled" (dict "schedule" "*/5 * * * *" "after" "5m")) }}
{{- end }}

{{/* Takes the root, a group of values, its switch, and the defaults of the values that need that switch. */}}
{{- define "kunci.needs" -}}
{{- $group := index . 1 }}
{{- $switch := index . 2 }}
{{- $values := get (first .).Values $group }}
{{- range $value, $default := last . }}
{{- if and (not (get $values $switch)) (ne (get $values $value | default $default | toJson) (toJson $default)) }}
{{ $group }}.{{ $value }} has no effect while its feature is off; remove it, or set {{ $group }}.{{ $switch }}=true
{{- end }}
{{- end }}
{{- end }}
