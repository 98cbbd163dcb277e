# A node that has lost its volume rejoins automatically, under a new id and with its old certificate.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - mend.yaml
