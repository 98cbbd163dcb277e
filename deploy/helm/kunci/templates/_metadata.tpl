{{- /*
`helm upgrade --reuse-values` keeps the defaults of the chart that first installed the release, which may lack a value. So the
templates read newer values as `(.Values.service).type`, and repeat their defaults.
*/ -}}

{{/* Takes a switch that is on by default, and is empty if it is off. */}}
{{- define "kunci.isOn" -}}
{{ if ne (toString .) "false" }}true{{ end }}
{{- end }}

{{/* Takes the root and an object's own metadata, and adds the labels and annotations that all objects get. */}}
{{- define "kunci.withCommon" -}}
{{- $values := (first .).Values }}
{{- $metadata := deepCopy (last .) }}
{{- range $field, $common := dict "labels" $values.commonLabels "annotations" $values.commonAnnotations }}
{{- $all := merge dict (get $metadata $field | default dict) ($common | default dict) }}
{{- $metadata = omit $metadata $field }}
{{- if $all }}{{ $_ := set $metadata $field $all }}{{ end }}
{{- end }}
{{- toYaml $metadata }}
{{- end }}

{{/* The metadata of an object in the namespace. Takes the root, the name, and optionally a dict of `labels` and `annotations`. */}}
{{- define "kunci.metadata" -}}
{{- $own := dict "name" (index . 1) "namespace" (first .).Release.Namespace -}}
metadata:
  {{- include "kunci.withCommon" (list (first .) (merge $own (index (append . dict) 2))) | nindent 2 }}
{{- end }}

{{/* The metadata of a pod. Takes the root and the component. */}}
{{- define "kunci.podMetadata" -}}
{{- $values := (first .).Values -}}
{{- $labels := dict "app.kubernetes.io/name" (include "kunci.name" (first .)) "app.kubernetes.io/component" (last .) -}}
metadata:
  labels:
    {{- merge $labels ($values.podLabels | default dict) ($values.commonLabels | default dict) | toYaml | nindent 4 }}
  {{- with $values.podAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
{{- end }}

{{/* Not empty while make-manifests renders the plain manifests, whose namespace and image kustomize sets later. */}}
{{- define "kunci.isPlain" -}}
{{ if .Capabilities.APIVersions.Has "kunci/plain-manifests" }}true{{ end }}
{{- end }}

{{/* The annotations of an object that Helm, Flux and Argo CD must never delete. */}}
{{- define "kunci.kept" -}}
helm.sh/resource-policy: keep
kustomize.toolkit.fluxcd.io/prune: disabled
argocd.argoproj.io/sync-options: Prune=false,Delete=false
argocd.argoproj.io/compare-options: IgnoreExtraneous
{{- end }}
