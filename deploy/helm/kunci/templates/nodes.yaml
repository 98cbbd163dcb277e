{{- $name := include "kunci.name" . -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int -}}
{{- if and (gt $running (int .Values.replicas)) (ne $running (int .Values.shrinkFrom)) }}
{{- fail (printf "replicas is %v, but the cluster has %d nodes and could lose its quorum; remove the members of the last pods with `kunci cluster remove`, then set shrinkFrom=%d" .Values.replicas $running $running) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  replicas: {{ if .Values.restore.file }}0{{ else }}{{ .Values.replicas }}{{ end }}
  # {{ $name }}-1 is node 1 of a new cluster.
  ordinals: { start: 1 }
  # No node is ready before a quorum runs, so none may wait for another.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  serviceName: {{ $name }}-nodes
  selector:
    matchLabels: &labels
      {{- include "kunci.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels: *labels
    spec:
      {{- include "kunci.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 30
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spread.machines "required" }}
          # Remove this rule if your Kubernetes cluster has fewer machines than kunci has nodes.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: { matchLabels: *labels }
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: { matchLabels: *labels }
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector: { matchLabels: *labels }
      containers:
        - name: kunci
          image: {{ include "kunci.image" . | quote }}
          args: [server]
          env:
            {{- $env := .Values.env | default dict }}
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: KUNCI_ADVERTISE, value: "$(POD).{{ $name }}-nodes.$(NAMESPACE).svc:7400" }
            - { name: KUNCI_ADVERTISE_PEER, value: "$(POD).{{ $name }}-nodes.$(NAMESPACE).svc:7401" }
            - { name: KUNCI_TLS_CERT, value: "/etc/kunci/$(POD).pem" }
            - { name: KUNCI_TLS_KEY, value: "/etc/kunci/$(POD).key" }
            - { name: KUNCI_PEER_CA, value: /etc/kunci/ca.pem }
            - { name: KUNCI_PEER_CERT, value: "/etc/kunci/$(POD).pem" }
            - { name: KUNCI_PEER_KEY, value: "/etc/kunci/$(POD).key" }
            - { name: KUNCI_NODE_TOKEN_FILE, value: /etc/kunci/node.token }
            - { name: KUNCI_LOG_FORMAT, value: {{ $env.KUNCI_LOG_FORMAT | default "json" }} }
            # Empty, and so no zone, unless your Kubernetes copies this label from the machine to the pod.
            - name: KUNCI_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            {{- range $variable, $value := omit $env "KUNCI_LOG_FORMAT" }}
            {{- if regexMatch "^(POD|NAMESPACE|KUNCI_(DATA|LISTEN|PEER|ZONE|ADVERTISE(_PEER)?|(TLS|PEER)_(CA|CERT|KEY)|NODE_TOKEN_FILE))$" $variable }}
            {{- fail (printf "env has %s, which the chart decides; remove it" $variable) }}
            {{- end }}
            - { name: {{ $variable }}, value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }} }
            {{- end }}
          ports:
            - { name: clients, containerPort: 7400 }
            - { name: peers, containerPort: 7401 }
          # A node reads its snapshot and its log first.
          startupProbe:
            httpGet: { path: /livez, port: clients, scheme: HTTPS }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /livez, port: clients, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: clients, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 2
          # The Service stops sending new connections during this pause. On TERM a leader transfers leadership by itself.
          lifecycle:
            preStop:
              sleep: { seconds: 5 }
          # No CPU limit: a throttled leader misses its heartbeats.
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          {{- include "kunci.container" . | nindent 10 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/kunci }
            - { name: secrets, mountPath: /etc/kunci, readOnly: true }
      volumes:
        - name: secrets
          {{- if .Values.certManager.enabled }}
          projected:
            defaultMode: 0440
            sources:
              {{- include "kunci.caSource" . | nindent 14 }}
              - secret:
                  name: {{ include "kunci.adminSecret" . | quote }}
                  items: [{ key: node.token, path: node.token }]
              {{- range until (int .Values.replicas) }}
              {{- $pod := printf "%s-%d" $name (add1 .) }}
              - secret:
                  name: {{ $pod }}-tls
                  items: [{ key: tls.crt, path: {{ $pod }}.pem }, { key: tls.key, path: {{ $pod }}.key }]
              {{- end }}
          {{- else }}
          secret: { secretName: {{ include "kunci.nodesSecret" . | quote }}, defaultMode: 0440 }
          {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "kunci.dataClaim" . | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "kunci.nodeLabels" . | nindent 6 }}
