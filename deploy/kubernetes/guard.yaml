# Generated from the Helm chart by deploy/helm/make-manifests.
# In a rollout, the StatefulSet controller deletes a ready pod although one with a lower number is down, and no disruption budget
# applies. This policy refuses that deletion, which the controller repeats later. It is evaluated once for each node's pod.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  annotations:
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/sync-wave: "-1"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/name: kunci
  name: kunci.kunci.plain.pods
spec:
  paramKind: { apiVersion: v1, kind: Pod }
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchExpressions:
        - key: statefulset.kubernetes.io/pod-name
          operator: In
          values: [kunci-1, kunci-2, kunci-3, kunci-4, kunci-5, kunci-6, kunci-7, kunci-8, kunci-9]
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
        !has(oldObject.metadata.deletionTimestamp) && oldObject.?status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
  validations:
    - expression: >-
        !has(params.metadata.deletionTimestamp) && params.?status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
      messageExpression: "'the rollout waits until ' + params.metadata.name + ' is ready'"
      reason: Forbidden
---
# The policy above misses a pod that doesn't exist, or that became ready only a moment ago. The StatefulSet's count covers both,
# but can't replace that policy: it lags, and it includes pods that are being deleted.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  annotations:
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/sync-wave: "-1"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/name: kunci
  name: kunci.kunci.plain.count
spec:
  paramKind: { apiVersion: apps/v1, kind: StatefulSet }
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchExpressions:
        - key: statefulset.kubernetes.io/pod-name
          operator: In
          values: [kunci-1, kunci-2, kunci-3, kunci-4, kunci-5, kunci-6, kunci-7, kunci-8, kunci-9]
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
        !has(oldObject.metadata.deletionTimestamp) && oldObject.?status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
  validations:
    - expression: >-
        !oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.uid == params.metadata.uid) ||
        params.status.availableReplicas >= params.spec.replicas
      message: the rollout waits until all nodes have been ready for 10 seconds
      reason: Forbidden
---
# A rollback or a sync to fewer replicas would stop several members at once. `helm upgrade` ties its permission to the StatefulSet's
# generation, so that a rollback can't use it again.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  annotations:
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/sync-wave: "-1"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/name: kunci
  name: kunci.kunci.plain.shrink
spec:
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - { apiGroups: [apps], apiVersions: [v1], resources: [statefulsets], resourceNames: ["kunci"], operations: [UPDATE], scope: Namespaced }
  matchConditions:
    - name: runs-kunci
      expression: oldObject.spec.template.spec.containers.exists(c, c.name == 'kunci')
  validations:
    - expression: >-
        object.spec.replicas >= oldObject.spec.replicas ||
        object.metadata.?annotations[?'kunci/shrink-from'].orValue('') in
        [string(oldObject.spec.replicas), string(oldObject.spec.replicas) + ' at generation ' + string(oldObject.metadata.generation)]
      messageExpression: >-
        'with fewer replicas the cluster could lose its quorum; remove the members of the last pods, then set the value ' +
        'shrinkFrom or the annotation kunci/shrink-from to ' + string(oldObject.spec.replicas)
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  annotations:
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/sync-wave: "-1"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/name: kunci
  name: kunci.kunci.plain.pods
spec:
  policyName: kunci.kunci.plain.pods
  validationActions: [Deny]
  paramRef:
    selector:
      matchExpressions:
        - key: statefulset.kubernetes.io/pod-name
          operator: In
          values: [kunci-1, kunci-2, kunci-3, kunci-4, kunci-5, kunci-6, kunci-7, kunci-8, kunci-9]
    parameterNotFoundAction: Allow
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  annotations:
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/sync-wave: "-1"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/name: kunci
  name: kunci.kunci.plain.count
spec:
  policyName: kunci.kunci.plain.count
  validationActions: [Deny]
  paramRef: { name: kunci, parameterNotFoundAction: Allow }
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  annotations:
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/sync-wave: "-1"
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/name: kunci
  name: kunci.kunci.plain.shrink
spec:
  policyName: kunci.kunci.plain.shrink
  validationActions: [Deny]
