# Values of the chart; values.schema.json checks them.

# The objects are named after the release: RELEASE, RELEASE-node and so on. fullnameOverride replaces RELEASE in those names. nameOverride
# makes it RELEASE-NAME, and also becomes the label app.kubernetes.io/name. Neither can be changed after the installation.
# Two copies of the chart in one release need different values of nameOverride, because only that keeps their selectors apart.
nameOverride: ""
fullnameOverride: ""
# For all objects and pods, but never for selectors or the nodes' volume claims. Changing them restarts the pods.
commonLabels: {}
# For all objects except pods and the nodes' volume claims.
commonAnnotations: {}

image:
  repository: ringhold
  tag: ""            # empty: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Internal DNS domain of the cluster.
clusterDomain: cluster.local

# runAsUser, runAsGroup and fsGroup of all pods. Each is 10001 by default, and null leaves it to the platform, which must then set an fsGroup,
# or the nodes cannot write to their volumes. On OpenShift they are left out by default, so that the policy restricted-v2 can assign them,
# unless the release's pods already run as 10001. There, `helm template` needs `--api-versions security.openshift.io/v1`.
podSecurityContext: {}

node:
  # The first three form the cluster and stay; more join it. Never below three. When you lower it, a hook first moves the data off the
  # nodes that go: docs/operate/kubernetes.md, "Scaling".
  replicas: 3
  scaleIn:
    # With authentication on, the hook needs a CACHE_API_KEY with the scope admin in existingSecret.
    hook: true
    # Scales in even if a node is down or the remaining nodes are too small, which can lose items. Unset it afterwards.
    force: false
  # Gives each node and router the zone of its machine. Needs Kubernetes 1.35, or 1.34 with the feature gate PodTopologyLabelsAdmission.
  zoneFromMachine: false
  # One failure zone for all nodes and routers of this release, which overrides zoneFromMachine. Pods are spread over the machines' zones anyway.
  zone: ""
  storage:
    # For the Raft log. Add room for the values if they are kept on disk: backends `file` and SQLite, and write_behind.
    # To raise it later, see docs/operate/kubernetes.md, "Growing the storage".
    size: 1Gi
    className: ""
  # A node starts a worker for each processor it may use, but at most one for each 64 MiB of memory.
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 1Gi}
  # How long a stopping pod may take to wait for a missing pod, to hand over its data and, with RINGHOLD_PERSIST, to save the rest.
  # It sets RINGHOLD_STOP_TIMEOUT.
  terminationGracePeriodSeconds: 90
  nodeSelector: {}
  tolerations: []
  # Never puts two nodes on one machine. A pod then stays pending until there is a machine for it, which makes an autoscaler add one.
  # That machine must be in the zone of the pod's volume.
  requireSeparateMachines: false
  # The pods prefer different machines, unless this has a podAntiAffinity of its own.
  affinity: {}
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  # Files that settings name, such as the CA certificate of a database.
  extraVolumes: []
  extraVolumeMounts: []

router:
  replicas: 2
  # Scales the routers by their CPU use, from `replicas` up to maxReplicas. Needs the metrics server.
  # Turning it on keeps the running routers, except with `helm template`, where they can drop to one until the autoscaler restores the minimum.
  autoscaling:
    enabled: false
    maxReplicas: 10
    # In per cent of resources.requests.cpu.
    targetCpuUtilization: 70
  # Enough for eight workers, the most that a router starts by itself, and requests of 256 kB.
  resources:
    requests: {cpu: 250m, memory: 128Mi}
    limits: {memory: 256Mi}
  # How long a stopping router keeps serving while it is taken out of the service.
  shutdownDelaySeconds: 5
  # As for the nodes.
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  extraVolumes: []
  extraVolumeMounts: []

# The pods of all jobs: backups, `config` and the scale-in hook. They inherit nothing from `node` or `router`.
jobs:
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  extraVolumes: []
  extraVolumeMounts: []

# Environment variables of nodes and routers (docs/reference/settings.md). A change of the cache's, such as CACHE_MAX_MEMORY, takes effect
# unless `config` below or the API has set that field. CACHE_MAX_MEMORY is per node: at most 70 % of its memory.
# For a proxy or private CAs, set HTTPS_PROXY, NO_PROXY and SSL_CERT_FILE, and mount that file in both nodes and routers.
# Values are strings: quote them, or use --set-string.
settings:
  # The limits of a new cluster, unless you set CACHE_MAX_MEMORY or CACHE_MAX_ITEMS. They never change a running one.
  RINGHOLD_INITIAL_MAX_MEMORY: "700000000"
  RINGHOLD_INITIAL_MAX_ITEMS: "0"
  # "true" keeps the items through a stop of all pods. node.storage.size then needs room for max_memory.
  # RINGHOLD_PERSIST: "true"
  RUST_LOG: info
  RINGHOLD_LOG_FORMAT: json

# The configuration document (docs/operate/configuration.md), which a job applies after each install, upgrade and rollback. The chart omits the
# settings above that it overrides. With authentication on, the job needs an admin key as CACHE_API_KEY in existingSecret.
config: {}
#  namespaces:
#    default:
#      max_memory: 640MiB
#      backends:
#        memory: {strategy: auto}
# Whether to unset everything that `config` omits. The document must then set the limits, or they return to 10,000 items and 100 MiB.
configPrune: false

# An existing secret whose entries become environment variables of nodes and routers, such as CACHE_API_KEY.
existingSecret: ""

service:
  type: ClusterIP
  port: 8000
  # PreferSameZone (PreferClose before Kubernetes 1.35) sends clients to the routers in their own zone, if it has any.
  trafficDistribution: ""
  labels: {}
  # For example, those with which your cloud makes a load balancer internal.
  annotations: {}

# Serves Redis clients on this port of the same service. They log in with an API key as their password, and networkPolicy.clients
# applies to them, too. (To use a Redis server as a backend, set REDIS_URL in `settings`.)
redis:
  enabled: false
  port: 6379

# For the Gateway API, see docs/operate/kubernetes.md, "Access from outside".
ingress:
  enabled: false
  className: ""
  host: ringhold.example.com
  path: /
  tlsSecret: ""
  annotations:
    # ingress-nginx otherwise refuses imports above 1 MB, buffers them on disk, and gives up after 60 s. Its timeouts must be shorter
    # than the routers' for idle connections (RINGHOLD_IDLE_TIMEOUT_MS, 620 s).
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-request-buffering: "off"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "600"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "600"

# Mutual TLS between nodes and routers, from either a cluster secret or certificates. Without it, their traffic is neither authenticated
# nor encrypted. docs/operate/kubernetes.md, "Securing the internal traffic", also shows how to turn it on in a running cluster.
internalTls:
  # The name of an existing Secret, and its entry that holds the output of `ringhold certs secret`. The jobs do not get it.
  clusterSecret: ""
  clusterSecretKey: RINGHOLD_CLUSTER_SECRET
  # The names of existing Secrets with `tls.crt`, `tls.key` and `ca.crt`.
  nodeSecret: ""
  routerSecret: ""
  # An existing ConfigMap or Secret, and its entry with the CA certificates to trust in place of each `ca.crt` above. While you replace
  # the CA, all pods must trust both CAs, but cert-manager writes only the issuing one to `ca.crt`. trust-manager can maintain such a bundle.
  trustBundle:
    configMap: ""
    secret: ""
    key: ca.crt

# Lets only the pods of this release reach the nodes' internal port, which without internalTls trusts everyone.
networkPolicy:
  enabled: true
  # Pods that may call the API, by label, in any namespace. If it is empty, everyone may with existingSecret or with CACHE_AUTH_ENABLED in
  # `settings`, and otherwise only this namespace and monitoring.
  clients: {}
  # Namespaces that may read metrics, by label; empty: the namespace `monitoring`.
  monitoring: {}

# Allows only one node to be down, and a node's pod is ready only when it holds all its replicas again. A rollout ignores the budget, and can
# stop a pod while another is not ready. If the cluster needs the stopping node, it keeps serving for up to 40 s, or 20 s with RINGHOLD_PERSIST.
podDisruptionBudget:
  enabled: true

# Backups of the configuration and all items, on a volume of their own; `ringhold restore` loads one. See docs/operate/save-and-restore.md.
# With authentication on, CACHE_API_KEY in existingSecret must have the scope admin.
backup:
  enabled: false
  schedule: "17 3 * * *"
  # How many backups, or exports of each namespace, to keep.
  keep: 7
  # To take exports of these namespaces instead of backups. An export holds only the items.
  namespaces: []
  storage:
    size: 10Gi
    className: ""
  # An existing volume claim to use instead.
  existingClaim: ""
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    # A few times the size of the largest item.
    limits: {memory: 512Mi}

# For the Prometheus operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
  # Needed with CACHE_AUTH_ENABLED, such as {credentials: {name: ringhold, key: CACHE_API_KEY}}.
  authorization: {}
