{{/* Policies belong to no namespace, so their names contain it. Each install then owns its guard, and can delete no other. */}}
{{- define "kunci.guardName" -}}
{{ include "kunci.name" . }}.{{ .Release.Namespace }}{{ if include "kunci.isPlain" . }}.plain{{ end }}
{{- end }}

{{- define "kunci.createsGuard" -}}
{{ and (include "kunci.isOn" (.Values.rolloutGuard).enabled) (include "kunci.isOn" (.Values.rolloutGuard).create) }}
{{- end }}

{{- /*
Takes the root and the last part of the name. Argo CD applies the guard one wave before the StatefulSet.
The guard is kept, so that it also covers a rollback to a revision without it. Besides, an API server stops watching StatefulSets
when the last policy that reads them is deleted, and shows later policies what it saw last.
*/ -}}
{{- define "kunci.guardMetadata" -}}
{{- $wave := "argocd.argoproj.io/sync-wave" -}}
{{- $earlier := sub (get ((first .).Values.commonAnnotations | default dict) $wave | int) 1 -}}
{{- $annotations := set (include "kunci.kept" . | fromYaml) $wave (toString $earlier) -}}
{{- $name := print (include "kunci.guardName" (first .)) "." (last .) -}}
{{- $labels := dict "app.kubernetes.io/name" (include "kunci.name" (first .)) -}}
metadata:
  {{- include "kunci.withCommon" (list (first .) (dict "name" $name "labels" $labels "annotations" $annotations)) | nindent 2 }}
{{- end }}

{{/* Takes the root and the last part of the name. */}}
{{- define "kunci.guardBinding" -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
{{ include "kunci.guardMetadata" . }}
spec:
  policyName: {{ include "kunci.guardName" (first .) }}.{{ last . }}
  validationActions: [Deny]
{{- end }}

{{- /*
The guard selects no namespace, because kustomize can move the nodes to another one and wouldn't change the selector.
These fields are one atomic value, so they have the API server's defaults written out: otherwise each apply would be a change.
*/ -}}
{{- define "kunci.guardScope" -}}
matchPolicy: Equivalent
namespaceSelector: {}
{{- end }}

{{- /*
Selects the nodes by a label of the StatefulSet controller, because kustomize can change the chart's labels everywhere but here.
The list doesn't follow `replicas`, because a kept guard outlives that value.
*/ -}}
{{- define "kunci.guardedPods" -}}
matchExpressions:
  - key: statefulset.kubernetes.io/pod-name
    operator: In
    values: [{{ range until 9 }}{{ if . }}, {{ end }}{{ include "kunci.name" $ }}-{{ add1 . }}{{ end }}]
{{- end }}

{{/* A CEL expression: whether the pod in this variable is ready, and isn't being deleted. */}}
{{- define "kunci.serves" -}}
!has({{ . }}.metadata.deletionTimestamp) && {{ . }}.?status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
{{- end }}

{{/* Matches the requests by which the StatefulSet controller deletes a node that serves. */}}
{{- define "kunci.rolloutDeletes" -}}
matchConstraints:
  {{- include "kunci.guardScope" . | nindent 2 }}
  objectSelector:
    {{- include "kunci.guardedPods" . | nindent 4 }}
  resourceRules:
    - { apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [DELETE], scope: Namespaced }
matchConditions:
  - name: runs-kunci
    expression: oldObject.spec.containers.exists(c, c.name == 'kunci')
  # The controller's user differs between distributions, but it sends no options. kubectl, the kubelet and the garbage collector
  # send some, and preemption and taints mark the pod first. For a pod without a machine, the API server sets the period to 0.
  - name: by-the-controller
    expression: >-
      request.userInfo.username == 'system:serviceaccount:kube-system:statefulset-controller' ||
      !has(request.options.propagationPolicy) && !has(request.options.preconditions) &&
      (request.options.?gracePeriodSeconds.orValue(1) != 0 || !has(oldObject.spec.nodeName)) &&
      !oldObject.?status.?conditions.orValue([]).exists(c, c.type == 'DisruptionTarget' && c.status == 'True')
  - name: node-serves
    expression: >-
      {{ include "kunci.serves" "oldObject" }}
{{- end }}
