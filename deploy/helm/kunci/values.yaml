# NAME stands for the name of the release, with `kunci-` before it unless it begins with `kunci`.
# "All pods" are the nodes and the pods of the chart's Jobs.

# A parent chart can give its dependency `condition: kunci.enabled`.
enabled: true

# Other keys of `global` belong to other charts, and this chart ignores them.
global:
  # The registry of the images whose names have no host. If both are set, `global.imageRegistry` wins over `image.registry`, and
  # then applies to all images.
  imageRegistry: ""
  # Is added to `image.pullSecrets`. Each entry is a name, or an object with `name`.
  imagePullSecrets: []

# Takes the place of `kunci` in NAME. Choose it before you install, because a new name gets new, empty volumes.
nameOverride: ""
# Takes the place of the whole NAME. Choose it before you install.
fullnameOverride: ""
# Labels of all objects and pods, except the claims that the StatefulSet makes.
commonLabels: {}
# Annotations of all objects that the chart renders.
commonAnnotations: {}

image:
  # The registry of all images, which may have a path. It replaces a host in `image.repository` and in `backup.shellImage`.
  registry: ""
  # The name under which you have pushed the image to your registry.
  repository: kunci
  # If it is empty, the tag is the chart's version. A digest may follow the tag, as in `1@sha256:…`.
  tag: ""
  # `Always`, `IfNotPresent` or `Never`, for all containers. If it is empty, Kubernetes decides.
  pullPolicy: ""
  # The names of the Secrets with which all pods pull their images.
  pullSecrets: []

# The number of nodes: 1, 3, 5 or 7.
replicas: 3
# To lower `replicas`, remove the members of the last pods with `kunci cluster remove`, and give the old number here.
shrinkFrom: 0

# When the Job forms a new cluster, which knows no holder, from nodes that are all empty:
#   install   only while the ConfigMap NAME-formed has no cluster id, and never in a `helm upgrade`
#   always    whenever it finds all nodes empty
#   never     not at all
# With `install`, each Job writes the cluster's id into that ConfigMap, so a restored cluster gets one too. For that, its account
# (NAME-form, unless you set `serviceAccount`) gets the right to patch that ConfigMap, and no other. With `always` or `never`, the
# Job needs no Role and doesn't call the API server.
form: install

rolloutGuard:
  # Admission policies hold a rollout while a node is down. Without them, a pod is updated only when you evict or delete it.
  enabled: true
  # Creates those policies, which needs rights beyond the namespace. Turn it off if an administrator has installed them, or to accept unguarded rollouts.
  create: true
updateStrategy:
  # With `partition: 2`, the first two pods aren't updated. It needs the guard.
  rollingUpdate: {}

storage:
  # The class of each node's volume, or empty for the default class. Kubernetes refuses to change it later.
  class: ""
  # The size of each node's volume. Kubernetes refuses to change it later, so resize the claims themselves.
  size: 8Gi

resources:
  # What each node requests.
  requests: { cpu: 500m, memory: 512Mi }
  # Each node's limits. Set no CPU limit, because a throttled leader misses its heartbeats.
  # Backups and restores get this memory limit too, so keep it at three times what a node uses.
  limits: { memory: 2Gi }

spread:
  # Whether it is `required` or `preferred` that no two nodes share a machine.
  machines: required
  # Whether it is `required` or `preferred` that each zone has equally many nodes.
  # With `required`, a pod stays Pending rather than crowd a zone. A node knows its own zone from Kubernetes 1.35, or on 1.34 with
  # the feature gate PodTopologyLabelsAdmission.
  zones: preferred
# Is added to the nodes' rule of `spread.machines`. The pods of Jobs get only its `nodeAffinity`.
affinity: {}
# The labels that the machine of every pod must have.
nodeSelector: {}
# The tolerations of all pods.
tolerations: []
# The priority class of all pods.
priorityClassName: ""

# Further labels of all pods.
podLabels: {}
# Annotations of all pods.
podAnnotations: {}
# Each field replaces the chart's own in all pods, which run as user and group 65532. `enabled: false` leaves all fields out.
podSecurityContext: {}
# Each field replaces the chart's own in all containers, which have no capabilities and a read-only root. `enabled: false` leaves
# all fields out.
containerSecurityContext: {}

serviceAccount:
  # Makes a service account for all pods.
  create: false
  # The account of all pods. If it is empty, an account that the chart makes is called NAME.
  name: ""
  # Annotations of the account that the chart makes.
  annotations: {}

# Further settings of the nodes, such as `KUNCI_PROTOCOLS: http,native,redis`.
env: {}
# Further volumes of the nodes' pods.
extraVolumes: []
# Where the nodes mount those volumes.
extraVolumeMounts: []

service:
  # The type of the clients' Service: `ClusterIP`, `NodePort` or `LoadBalancer`.
  type: ClusterIP
  # Annotations of the clients' Service.
  annotations: {}
  # The networks that may use the load balancer.
  loadBalancerSourceRanges: []
networkPolicy:
  # Makes a NetworkPolicy that opens the clients' port to everybody, and the peer port only to the nodes.
  enabled: true
# The DNS domain of Kubernetes, for the certificates of cert-manager.
clusterDomain: cluster.local

# Existing Secrets, which `make-secrets --helm RELEASE` writes.
secrets:
  # The Secret with ca.pem, node.token, and POD.pem and POD.key for each pod, if it isn't NAME-nodes. cert-manager replaces it.
  nodes: ""
  # The Secret with admin.token, node.token and, without cert-manager, ca.pem, if it isn't NAME-admin.
  admin: ""

certManager:
  # Gets the nodes' certificates from cert-manager.
  enabled: false
  # `name`, `kind` and `group` of an issuer that fills in ca.crt. Whoever gets certificates from it can act as a member, so it
  # must sign nothing else. If it is empty, the release gets an authority of its own.
  # An example is `{ name: kunci-members, kind: Issuer }`. The issuer may be an intermediate authority under your company's root,
  # which clients then trust. The chart sets peer_same_issuer, so a node from another issuer under that root can't become a
  # member.
  # Nodes recognise the issuer by its name and its key. To change the key, upgrade with env.KUNCI_PEER_SAME_ISSUER=false, renew
  # the certificates of the issuer and of all nodes, and remove that value again.
  issuerRef: {}
  # How long a node's certificate lasts.
  duration: 2160h
  # Further DNS names of every node's certificate, such as the name of a load balancer.
  extraDnsNames: []
  # IP addresses of every node's certificate.
  extraIpAddresses: []
  # For pods that join with another id than their number: `"4": 5` gives NAME-4 the certificate of node 5.
  nodeIds: {}

backup:
  # Makes a CronJob that saves backups.
  enabled: false
  # When a backup is saved, in UTC.
  schedule: "0 3 * * *"
  # How many files stay.
  keep: 7
  # The existing PersistentVolumeClaim for the files, if it isn't NAME-backup.
  claim: ""
  # The existing Secret with backup.token, if it isn't NAME-backup. The token's caller needs the right `backup`.
  secret: ""
  # The image that lists and deletes old files, because kunci's image has no shell.
  shellImage: busybox:1.37

restore:
  # A path in `backup.claim`. With it, `helm install` starts no node, and restores that backup to the first node's volume.
  file: ""
  # How long a cluster that is restored from `restore.file` grants nothing. If it is empty, that is 24 hours under the default policy.
  closeFor: ""
  # The fencing tokens of a new cluster are larger than this, with or without a file.
  tokenFloor: 0

metrics:
  # Makes the ConfigMap NAME-scrape, with a scrape configuration for Prometheus.
  scrapeConfig: false
  # Makes a PodMonitor for the Prometheus Operator.
  podMonitor: false
  # Makes a PrometheusRule with the alerts for the job of that ConfigMap or PodMonitor.
  prometheusRule: false
  # Labels of these three objects.
  labels: {}
  # How often the nodes are scraped and the alerts are evaluated.
  interval: 15s
  # The PodMonitor's existing Secret with metrics.token, if it isn't NAME-metrics. The token's caller needs the right `monitor`,
  # and `read` for the jobs that alerts are to name.
  secret: ""

selfMending:
  # Makes a CronJob with the administrator's token, which lets a node that has lost its volume rejoin.
  enabled: false
  # When the CronJob looks for such a node.
  schedule: "*/5 * * * *"
  # How long it waits for the volume to come back. Kubernetes ends a run 20 minutes after that time.
  after: 5m
