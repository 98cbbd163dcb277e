{{- if include "kunci.createsGuard" . }}
{{- $name := include "kunci.name" . -}}
# In a rollout, the StatefulSet controller deletes a ready pod although one with a lower number is down, and no disruption budget
# applies. This policy refuses that deletion, which the controller repeats later. It is evaluated once for each node's pod.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{ include "kunci.guardMetadata" (list . "pods") }}
spec:
  paramKind: { apiVersion: v1, kind: Pod }
  {{- include "kunci.rolloutDeletes" . | nindent 2 }}
  validations:
    - expression: >-
        {{ include "kunci.serves" "params" }}
      messageExpression: "'the rollout waits until ' + params.metadata.name + ' is ready'"
      reason: Forbidden
---
{{ include "kunci.guardBinding" (list . "pods") }}
  paramRef:
    selector:
      {{- include "kunci.guardedPods" . | nindent 6 }}
    parameterNotFoundAction: Allow
---
# The policy above misses a pod that doesn't exist, or that became ready only a moment ago. The StatefulSet's count covers both,
# but can't replace that policy: it lags, and it includes pods that are being deleted.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{ include "kunci.guardMetadata" (list . "count") }}
spec:
  paramKind: { apiVersion: apps/v1, kind: StatefulSet }
  {{- include "kunci.rolloutDeletes" . | nindent 2 }}
  validations:
    - expression: >-
        !oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.uid == params.metadata.uid) ||
        params.status.availableReplicas >= params.spec.replicas
      message: the rollout waits until all nodes have been ready for 10 seconds
      reason: Forbidden
---
{{ include "kunci.guardBinding" (list . "count") }}
  paramRef: { name: {{ $name }}, parameterNotFoundAction: Allow }
---
# A rollback or a sync to fewer replicas would stop several members at once. `helm upgrade` ties its permission to the StatefulSet's
# generation, so that a rollback can't use it again.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{ include "kunci.guardMetadata" (list . "shrink") }}
spec:
  matchConstraints:
    {{- include "kunci.guardScope" . | nindent 4 }}
    objectSelector: {}
    resourceRules:
      - { apiGroups: [apps], apiVersions: [v1], resources: [statefulsets], resourceNames: [{{ quote $name }}], operations: [UPDATE], scope: Namespaced }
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
{{ include "kunci.guardBinding" (list . "shrink") }}
{{- end }}
