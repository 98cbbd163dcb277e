# Three nodes with TLS and access tokens, for Kubernetes 1.31 and later. Run ../make-secrets in this directory first.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kunci
resources:
  - namespace.yaml
  - guard.yaml
  - nodes.yaml
  - network.yaml
  - form.yaml
#components: [self-mending]

images:
  # Add `newName` with the name under which you have pushed the image to your registry.
  - name: kunci
    newTag: 0.5.0

# Puts the namespace into the names of the guard, so that deleting one install leaves the guard of another.
# An overlay that sets another namespace needs a copy of this block.
replacements:
  - source: { kind: StatefulSet, name: kunci, fieldPath: metadata.namespace }
    targets:
      - select: { kind: ValidatingAdmissionPolicy, labelSelector: app.kubernetes.io/name=kunci }
        fieldPaths: [metadata.name]
        options: { delimiter: ".", index: 1 }
      - select: { kind: ValidatingAdmissionPolicyBinding, labelSelector: app.kubernetes.io/name=kunci }
        fieldPaths: [metadata.name, spec.policyName]
        options: { delimiter: ".", index: 1 }

# The names stay the same when the content changes, because nodes reload certificates without a restart.
generatorOptions:
  disableNameSuffixHash: true
secretGenerator:
  - name: kunci-nodes
    files:
      - secrets/ca.pem
      - secrets/node.token
      - secrets/kunci-1.pem
      - secrets/kunci-1.key
      - secrets/kunci-2.pem
      - secrets/kunci-2.key
      - secrets/kunci-3.pem
      - secrets/kunci-3.key
  - name: kunci-admin
    files:
      - secrets/ca.pem
      - secrets/node.token
      - secrets/admin.token
