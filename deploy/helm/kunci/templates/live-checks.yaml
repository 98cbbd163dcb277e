{{- /* Refuses changes that don't fit what exists in Kubernetes. It renders no object, and `helm template` sees nothing to check. */ -}}
{{- $name := include "kunci.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $replicas := int .Values.replicas }}
{{- $live := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- $running := dig "spec" "replicas" 0 $live | int }}
{{- if and (gt $running $replicas) (ne $running (int .Values.shrinkFrom)) }}
{{- fail (printf "replicas is %d, but the cluster has %d nodes and could lose its quorum; remove the members of the last pods with `kunci cluster remove`, then set shrinkFrom=%d" $replicas $running $running) }}
{{- end }}

{{- /* Helm creates the policies after it has changed the StatefulSet, so new policies miss the first step of the rollout. */}}
{{- $ready := dig "status" "readyReplicas" 0 $live | int }}
{{- $partition := int ((.Values.updateStrategy).rollingUpdate).partition }}
{{- if and (include "kunci.createsGuard" .) (gt $ready 0) (lt $ready $running) (lt $partition $replicas) }}
{{- if not (lookup "admissionregistration.k8s.io/v1" "ValidatingAdmissionPolicyBinding" "" (print (include "kunci.guardName" .) ".pods")) }}
{{- fail (printf "only %d of %d nodes are ready, and this release has no rollout guard so far, so the upgrade could stop another node; repair the node first, or keep all pods as they are with updateStrategy.rollingUpdate.partition=%d" $ready $running $replicas) }}
{{- end }}
{{- end }}

{{- /* A parent chart may have other StatefulSets, and this chart under several aliases, which kunci/chart tells apart. */}}
{{- if and .Release.IsUpgrade (not $live) }}
{{- range (lookup "apps/v1" "StatefulSet" $namespace "").items }}
{{- $sameRelease := dig "annotations" "meta.helm.sh/release-name" "" .metadata | eq $.Release.Name }}
{{- $sameChart := dig "annotations" "kunci/chart" "" .metadata | eq $.Chart.Name }}
{{- if and $sameRelease $sameChart }}
{{- fail (printf "the nodes are called %s, and the new name %s would replace them all with empty ones; undo the change of nameOverride or fullnameOverride" .metadata.name $name) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The Job would refuse this too, but only in its log. */}}
{{- if and .Release.IsInstall (eq .Values.form "install") (not .Values.restore.file) }}
{{- with lookup "v1" "ConfigMap" $namespace (print $name "-formed") | dig "data" "clusterId" "" }}
{{- $claim := dict }}
{{- range until $replicas }}
{{- $claim = or $claim (lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-%d" $name (add1 .))) }}
{{- end }}
{{- if not $claim }}
{{- fail (printf "cluster %s was formed here and its volumes are gone, so a new cluster would know none of its holders; set restore.file, or allow a new cluster with: kubectl --namespace %s delete configmap/%s-formed" . $namespace $name) }}
{{- end }}
{{- end }}
{{- end }}
