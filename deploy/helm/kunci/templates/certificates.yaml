{{- if .Values.certManager.enabled }}
{{- $name := include "kunci.name" . }}
{{- $namespace := .Release.Namespace }}
{{- if .Values.secrets.nodes }}
{{- fail "both secrets.nodes and certManager.enabled give the nodes' certificates; set only one" }}
{{- end }}
{{- if not .Values.certManager.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-self-signed
  namespace: {{ quote $namespace }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-ca
  namespace: {{ quote $namespace }}
spec:
  secretName: {{ $name }}-ca
  issuerRef: { name: {{ $name }}-self-signed }
  isCA: true
  commonName: {{ $name }} authority
  duration: 87600h
  # A renewal keeps the key, so that old and new certificates of nodes accept each other.
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Never }
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-ca
  namespace: {{ quote $namespace }}
spec:
  ca: { secretName: {{ $name }}-ca }
{{- end }}
{{- $ids := list }}
{{- range until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" $name (add1 .) }}
{{- $id := $.Values.certManager.nodeIds | default dict | dig (toString (add1 .)) (add1 .) | int }}
{{- if has $id $ids }}
{{- fail (printf "%s and an earlier pod both have the id %d; give each its own in certManager.nodeIds" $pod $id) }}
{{- end }}
{{- $ids = append $ids $id }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $pod }}
  namespace: {{ quote $namespace }}
spec:
  secretName: {{ $pod }}-tls
  issuerRef: {{ $.Values.certManager.issuerRef | default (dict "name" (print $name "-ca")) | toJson }}
  commonName: node-{{ $id }}.kunci
  dnsNames:
    # The other members know the node by this name.
    - node-{{ $id }}.kunci
    - {{ $pod }}.{{ $name }}-nodes.{{ $namespace }}.svc
    - {{ $name }}.{{ $namespace }}.svc
    # For `kubectl port-forward`.
    - localhost
  usages: [digital signature, server auth, client auth]
  duration: {{ $.Values.certManager.duration }}
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Always }
{{- end }}
{{- end }}
