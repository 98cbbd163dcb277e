{{/* Takes the chart's fields and the user's, which replace them. Sprig's `merge` would skip a user's `false`, 0 and null. */}}
{{- define "kunci.securityContext" -}}
{{- $context := first . }}
{{- range $field, $value := last . }}
{{- if kindIs "invalid" $value }}{{ $_ := unset $context $field }}{{ else }}{{ $_ := set $context $field $value }}{{ end }}
{{- end -}}
securityContext:
  {{- include "kunci.isOn" $context.enabled | empty | ternary dict (omit $context "enabled") | toYaml | nindent 2 }}
{{- end }}

{{/* What all pods share. With kunci.container, it meets the restricted Pod Security level. */}}
{{- define "kunci.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- $context := dict "runAsNonRoot" true "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532
  "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{ include "kunci.securityContext" (list $context .Values.podSecurityContext) }}
{{- with include "kunci.account" . }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- $secrets := list }}
{{- range concat ((.Values.global).imagePullSecrets | default list) (.Values.image.pullSecrets | default list) }}
{{- $secrets = append $secrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end }}
{{- with uniq $secrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* A Job gets no rules about other pods: a rule that keeps the nodes apart would leave no machine for it. */}}
{{- define "kunci.jobPod" -}}
restartPolicy: Never
{{ include "kunci.pod" . }}
{{- with (.Values.affinity).nodeAffinity }}
affinity: { nodeAffinity: {{ toJson . }} }
{{- end }}
{{- end }}

{{/* The user's affinity, and the rule of `spread.machines`. */}}
{{- define "kunci.nodesAffinity" -}}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- $apart := $affinity.podAntiAffinity | default dict }}
{{- $rule := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "kunci.nodeLabels" . | fromYaml)) }}
{{- if eq .Values.spread.machines "preferred" }}
{{- $rule = dict "weight" 100 "podAffinityTerm" $rule }}
{{- end }}
{{- $field := print .Values.spread.machines "DuringSchedulingIgnoredDuringExecution" }}
{{- append (get $apart $field | default list) $rule | set $apart $field | set $affinity "podAntiAffinity" | toYaml }}
{{- end }}

{{- define "kunci.container" -}}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- include "kunci.securityContext" (list $context .Values.containerSecurityContext) }}
{{- with .Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- end }}

{{- define "kunci.smallContainer" -}}
resources:
  requests: { cpu: 10m, memory: 32Mi }
  limits: { memory: 128Mi }
{{ include "kunci.container" . }}
{{- end }}

{{/* Checking a backup loads the whole state, so it gets the nodes' memory limit. */}}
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
