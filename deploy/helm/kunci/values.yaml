# NAME stands for the name of the release, with `kunci-` before it unless it begins with `kunci`.

image:
  # The name under which you have pushed the image to your registry.
  repository: kunci
  # Empty: the chart's version.
  tag: ""
  # Names of Secrets.
  pullSecrets: []

# The number of nodes: 1, 3, 5 or 7.
replicas: 3
# To lower `replicas`, remove the members of the last pods with `kunci cluster remove`, and give the old number here.
shrinkFrom: 0

# When nodes that are all empty form a new cluster, whose fencing tokens begin at 1: `install`, `never` or `always`.
form: install

# Each node's volume. Kubernetes refuses to change these later: resize the claims themselves.
storage:
  # Empty: the default class.
  class: ""
  size: 8Gi

# Set no CPU limit: a throttled leader misses its heartbeats.
resources:
  requests:
    cpu: 500m
    memory: 512Mi
  limits:
    memory: 2Gi

# Each is `required` or `preferred`.
spread:
  # No two nodes on one machine.
  machines: required
  # Equally many nodes in each zone.
  zones: preferred
# For all pods.
nodeSelector: {}
tolerations: []

# Further settings of the nodes, such as `KUNCI_PROTOCOLS: http,native,redis`.
env: {}

# Existing Secrets, which `make-secrets --helm RELEASE` writes.
secrets:
  # Has ca.pem, node.token, and POD.pem and POD.key for each pod. Not used with cert-manager. Empty: NAME-nodes.
  nodes: ""
  # Has admin.token, node.token and, without cert-manager, ca.pem. Empty: NAME-admin.
  admin: ""

certManager:
  enabled: false
  # `name`, `kind` and `group` of an issuer that fills in ca.crt. Whoever gets certificates from it can act as a member, so it
  # must sign nothing else. Empty: the release gets an authority of its own.
  issuerRef: {}
  duration: 2160h
  # For pods that join with another id than their number: `"4": 5` gives NAME-4 the certificate of node 5.
  nodeIds: {}

backup:
  enabled: false
  # In UTC.
  schedule: "0 3 * * *"
  # How many files stay.
  keep: 7
  # An existing PersistentVolumeClaim. Empty: NAME-backup.
  claim: ""
  # An existing Secret with backup.token, whose caller has the right `backup`. Empty: NAME-backup.
  secret: ""
  # Deletes old files, because kunci's image has no shell.
  shellImage: busybox:1.37

# With a file, `helm install` starts no node, and restores that backup to the first node's volume.
restore:
  # A path in `backup.claim`.
  file: ""
  # How long the restored cluster grants nothing. Empty: as `kunci backup restore` decides.
  closeFor: ""
  # The fencing tokens of a new cluster are larger than this, with or without a file.
  tokenFloor: 0

metrics:
  # The ConfigMap NAME-scrape, with a scrape configuration for Prometheus.
  scrapeConfig: false
  # A PodMonitor for the Prometheus Operator.
  podMonitor: false
  # Labels of both.
  labels: {}
  interval: 15s
  # For the PodMonitor: an existing Secret with metrics.token, whose caller has the right `monitor`. Empty: NAME-metrics.
  secret: ""

# A CronJob with the administrator's token lets a node that has lost its volume rejoin.
selfMending:
  enabled: false
  schedule: "*/5 * * * *"
  # How long it waits for the volume to come back.
  after: 5m
