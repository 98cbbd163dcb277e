# Generated from the Helm chart by deploy/helm/make-manifests.
# Forms the cluster, adds missing nodes, and lets a node that lost its data replace its old membership.
apiVersion: batch/v1
kind: Job
metadata:
  name: kunci-form
spec:
  # A Job can't be changed, so this one is deleted when it has finished, and the next `kubectl apply` runs it again.
  ttlSecondsAfterFinished: 120
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: form
          image: kunci
          args:
            - cluster
            - form
            - --access-token-file=/etc/kunci/node.token
            - --admin-token-file=/etc/kunci/admin.token
            - --retry-timeout=5m
          env:
            - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: NODES, value: "kunci-nodes.$(NAMESPACE).svc:7400" }
            - { name: KUNCI_ENDPOINTS, value: "kunci-1.$(NODES),kunci-2.$(NODES),kunci-3.$(NODES)" }
            - { name: KUNCI_CA_FILE, value: /etc/kunci/ca.pem }
          resources:
            requests: { cpu: 10m, memory: 32Mi }
            limits: { memory: 128Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: secrets, mountPath: /etc/kunci, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: "kunci-admin", defaultMode: 0440 }
