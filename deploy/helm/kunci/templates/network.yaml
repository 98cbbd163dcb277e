{{- $name := include "kunci.name" . -}}
# For clients: {{ $name }}.{{ .Release.Namespace }}.svc:7400 leads to a node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  selector:
    {{- include "kunci.nodeLabels" . | nindent 4 }}
  ports:
    - { name: clients, port: 7400, targetPort: clients }
---
# A DNS name for each node, also before it is ready: the members must find each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  namespace: {{ quote .Release.Namespace }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "kunci.nodeLabels" . | nindent 4 }}
  ports:
    - { name: clients, port: 7400, targetPort: clients }
    - { name: peers, port: 7401, targetPort: peers }
---
# Only nodes can reach the peer port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  podSelector: &nodes
    matchLabels:
      {{- include "kunci.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 7400 }]
    - ports: [{ port: 7401 }]
      from: [{ podSelector: *nodes }]
