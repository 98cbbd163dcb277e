{{- if and .Values.selfMending.enabled (not .Values.restore.file) }}
{{- $name := include "kunci.name" . -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-mend
  namespace: {{ quote .Release.Namespace }}
spec:
  schedule: {{ quote .Values.selfMending.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          {{- include "kunci.pod" . | nindent 10 }}
          containers:
            - name: mend
              image: {{ include "kunci.image" . | quote }}
              args:
                - cluster
                - repair
                - --access-token-file=/etc/kunci/admin.token
                - --after={{ .Values.selfMending.after }}
              env:
                {{- include "kunci.clientEnv" . | nindent 16 }}
              {{- include "kunci.smallContainer" . | nindent 14 }}
              volumeMounts:
                - { name: secrets, mountPath: /etc/kunci, readOnly: true }
          volumes:
            {{- include "kunci.adminVolume" . | nindent 12 }}
{{- end }}
