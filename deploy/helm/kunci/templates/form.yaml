{{- /*
The Job is no hook of Helm: `--wait` runs hooks only after the nodes are ready, and they are ready only after the Job.
The Job of an install can run again: in a rollback, and wherever `helm template` renders the chart. So it keeps a record.
The Job of an upgrade writes the record too, for a cluster that has none, such as a restored one.
The record is never deleted, because a rollback would bring it back empty.
*/ -}}
{{- $name := include "kunci.name" . -}}
{{- $always := eq .Values.form "always" -}}
{{- $records := eq .Values.form "install" -}}
{{- $forKubectl := or (include "kunci.isPlain" .) (and .Release.IsInstall $always) -}}
{{- $ownAccount := and $records (not (include "kunci.account" .)) -}}
{{- $pod := include "kunci.formPod" . -}}
{{- $form := print $name "-form" -}}
# The Job adds the key clusterId, and forms no cluster while that key exists. Applying this object again leaves the key alone.
apiVersion: v1
kind: ConfigMap
{{ include "kunci.metadata" (list . (print $name "-formed") (dict "annotations" (include "kunci.kept" . | fromYaml))) }}
{{- if not .Values.restore.file }}
{{- if $ownAccount }}
---
apiVersion: v1
kind: ServiceAccount
{{ include "kunci.metadata" (list . $form) }}
automountServiceAccountToken: false
{{- end }}
{{- if $records }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "kunci.metadata" (list . $form) }}
rules:
  - { apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-formed], verbs: [patch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "kunci.metadata" (list . $form) }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $form }} }
subjects:
  - { kind: ServiceAccount, name: {{ include "kunci.account" . | default $form | quote }} }
{{- end }}
---
# Forms the cluster, adds missing nodes, and lets a node that lost its data replace its old membership.
apiVersion: batch/v1
kind: Job
{{- if $forKubectl }}
{{- $replaced := dict "argocd.argoproj.io/hook" "Sync" "kustomize.toolkit.fluxcd.io/force" "enabled" }}
{{ include "kunci.metadata" (list . $form (dict "annotations" $replaced)) }}
{{- else }}
{{- /* A Job can't be changed, so another pod gets another name. The annotations cover changes that kustomize makes afterwards. */}}
{{- $replaced := dict "argocd.argoproj.io/sync-options" "Force=true,Replace=true" "kustomize.toolkit.fluxcd.io/force" "enabled" }}
{{- $hash := list .Release.Revision .Chart.Version .Values $pod | toJson | sha256sum | trunc 8 }}
{{ include "kunci.metadata" (list . (print $form "-" $hash) (dict "annotations" $replaced)) }}
{{- end }}
spec:
  {{- if $forKubectl }}
  # A Job can't be changed, so this one is deleted when it has finished, and the next `kubectl apply` runs it again.
  # The annotations make Argo CD and Flux replace it.
  ttlSecondsAfterFinished: 120
  # A pod that can't start would otherwise keep the Job for ever.
  activeDeadlineSeconds: 3600
  {{- end }}
  template:
    {{- $pod | nindent 4 }}
{{- end }}
