{{- /*
The Job is no hook: `--wait` runs hooks only after the nodes are ready, and they are ready only after the Job.
Only the node token can form a cluster. With the administrator's token, the Job fails if all nodes are empty.
*/ -}}
{{- if not .Values.restore.file }}
{{- $name := include "kunci.name" . -}}
{{- $always := eq .Values.form "always" -}}
{{- $once := and .Release.IsInstall (eq .Values.form "install") -}}
{{- $forKubectl := and .Release.IsInstall $always -}}
# Forms the cluster, adds missing nodes, and lets a node that lost its data replace its old membership.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-form{{ if not $forKubectl }}-{{ list .Release.Revision .Chart.Version .Values | toJson | sha256sum | trunc 8 }}{{ end }}
  namespace: {{ quote .Release.Namespace }}
spec:
  {{- if $forKubectl }}
  # A Job can't be changed, so this one is deleted when it has finished, and the next `kubectl apply` runs it again.
  ttlSecondsAfterFinished: 120
  {{- end }}
  template:
    {{- if not $forKubectl }}
    metadata:
      labels:
        app.kubernetes.io/name: {{ $name }}
        app.kubernetes.io/component: form
    {{- end }}
    spec:
      restartPolicy: Never
      {{- include "kunci.pod" . | nindent 6 }}
      containers:
        - name: form
          image: {{ include "kunci.image" . | quote }}
          args:
            - cluster
            - form
            - --access-token-file=/etc/kunci/{{ if $once }}$(TOKEN){{ else if $always }}node.token{{ else }}admin.token{{ end }}
            - --admin-token-file=/etc/kunci/admin.token
            - --retry-timeout=5m
            {{- with int64 .Values.restore.tokenFloor }}
            - --token-floor={{ . }}
            {{- end }}
          env:
            {{- if $once }}
            - { name: TOKEN, valueFrom: { configMapKeyRef: { name: {{ $name }}-form, key: token } } }
            {{- end }}
            {{- include "kunci.clientEnv" . | nindent 12 }}
          {{- include "kunci.smallContainer" . | nindent 10 }}
          volumeMounts:
            - { name: secrets, mountPath: /etc/kunci, readOnly: true }
      volumes:
        {{- include "kunci.adminVolume" . | nindent 8 }}
{{- if $once }}
{{- range $hook, $token := dict "pre-install" "node.token" "pre-rollback" "admin.token" }}
---
# A rollback to the first revision runs its Job again, which must then form no cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-form
  namespace: {{ quote $.Release.Namespace }}
  annotations: { helm.sh/hook: {{ $hook }} }
data: { token: {{ $token }} }
{{- end }}
{{- end }}
{{- end }}
