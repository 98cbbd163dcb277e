{{/* What all pods share. With kunci.container, it meets the restricted Pod Security level. */}}
{{- define "kunci.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "kunci.container" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{- define "kunci.smallContainer" -}}
resources:
  requests: { cpu: 10m, memory: 32Mi }
  limits: { memory: 128Mi }
{{ include "kunci.container" . }}
{{- end }}

{{/* Checking a backup loads the whole state, so it may need as much memory as a node. */}}
{{- define "kunci.backupContainer" -}}
resources:
  requests: { cpu: 10m, memory: 32Mi }
  {{- with dig "limits" "memory" "" (.Values.resources | default dict) }}
  limits: { memory: {{ toJson . }} }
  {{- end }}
{{ include "kunci.container" . }}
{{- end }}

{{/* The environment of a client that names every node, in the order of their ids. */}}
{{- define "kunci.clientEnv" -}}
{{- $name := include "kunci.name" . -}}
{{- $endpoints := list -}}
{{- range until (int .Values.replicas) }}
{{- $endpoints = append $endpoints (printf "%s-%d.$(NODES)" $name (add1 .)) }}
{{- end -}}
- { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
- { name: NODES, value: "{{ $name }}-nodes.$(NAMESPACE).svc:7400" }
- { name: KUNCI_ENDPOINTS, value: {{ join "," $endpoints | quote }} }
- { name: KUNCI_CA_FILE, value: /etc/kunci/ca.pem }
{{- end }}

{{/* Puts ca.pem, and nothing else of its Secret, into a projected volume. */}}
{{- define "kunci.caSource" -}}
{{- $ca := include "kunci.ca" . | fromYaml -}}
- secret:
    name: {{ quote $ca.name }}
    items: [{ key: {{ $ca.key }}, path: ca.pem }]
{{- end }}

{{- define "kunci.adminVolume" -}}
- name: secrets
  {{- if .Values.certManager.enabled }}
  projected:
    defaultMode: 0440
    sources:
      {{- include "kunci.caSource" . | nindent 6 }}
      - secret:
          name: {{ include "kunci.adminSecret" . | quote }}
          items: [{ key: node.token, path: node.token }, { key: admin.token, path: admin.token }]
  {{- else }}
  secret: { secretName: {{ include "kunci.adminSecret" . | quote }}, defaultMode: 0440 }
  {{- end }}
{{- end }}

{{- define "kunci.dataClaim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.class }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: { storage: {{ .Values.storage.size }} }
{{- end }}
