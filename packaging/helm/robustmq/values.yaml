# Lets the cluster assign the node ids. A pod that loses its volume is then refilled, and with
# `split` the brokers are a Deployment. For an installed release, see
# docs/reference/explicit-ids.md#move-a-release-to-join.
join:
  enabled: false
  # The nodes that store the metadata. Default: 3; an upgrade that omits a number of pods keeps the present one.
  # replicas: 3
# Without `join`: the node id of each pod, starting with pod 0. An id is permanently tied to its volume: if pod 1 loses
# its volume, replace its id with one that was never used, as in [1, 4, 3]. Default:
# nodeIds: [1, 2, 3]
# The nodes that bootstrap the cluster; all others join it. Never change this after the installation.
# For a single node, set both lists to [1].
founders: [1, 2, 3]

image:
  repository: robustmq # the name under which you pushed the image
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# A Secret whose key `secret` holds grpc.secret. If this is empty, the chart generates one. Tools that only render the
# templates, such as Argo CD, would generate a new one each time, and must set this.
existingSecret: ""

# The content of robust-server.toml, as YAML. A change restarts the pods one at a time.
# Access rules, queues, streams, bridges and retention belong in the stored configuration: see docs/kubernetes.md#values.
# The chart sets mqtt.auth.anonymous to nowhere and grpc.tls.from_secret to true, unless you set them here.
settings:
  http:
    open: [health, metrics]
  # log: { level: debug }
# Added to the server and backup pods, for example for passwords and certificates.
env: []
volumes: []
volumeMounts: []

# Added to every object, and the labels also to the pods. Selectors and data volume claims do not change.
commonLabels: {}
commonAnnotations: {}
podLabels: {}
podAnnotations: {}

serviceAccount:
  create: false
  name: "" # default: the release's name with `create`, otherwise the namespace's default account
  annotations: {} # such as a cloud identity for S3
  automount: false # the server does not use the Kubernetes API

# Set a field to null to remove it, such as the three ids on OpenShift.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch # avoids scanning a large volume at each start
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

# While a pod is down, a rolling update can stop the healthy ones: see docs/reference/installation.md#upgrade-while-a-pod-is-down.
updateStrategy:
  type: RollingUpdate # or OnDelete

storage:
  size: 20Gi
  className: "" # default: the cluster's default class

service:
  type: ClusterIP # LoadBalancer exposes it externally
  annotations: {}
  # Add the port of each listener that `settings` enables, such as `tls: 8883`. `quic` is UDP, and `http` leads to
  # the dashboard, health checks and metrics.
  ports:
    mqtt: 1883
    ws: 8083
    # kafka: 9092 # with settings.kafka.bind; clients outside Kubernetes also need settings.kafka.advertise

resources:
  requests: { cpu: 500m, memory: 1Gi }
  limits: { memory: 2Gi }

# How long a terminating pod waits for all messages to be fully replicated, from 0 to 600.
# Use 0 with a replication factor of 1, one voter or one broker, where a stop never becomes safe.
replicationWaitSeconds: 300

# Requires a separate machine for each pod of a StatefulSet. Disable it only for trials.
spread: true
nodeSelector: {}
tolerations: []

zones:
  # Spreads the pods of each StatefulSet across zones: "required", "preferred" or "none".
  # Default: "preferred" with split roles, otherwise "none".
  spread: ""
  # From Kubernetes 1.35, a spread pod learns its zone from its labels. On earlier versions, list the zone of every node
  # id, such as { "1": eu-west-1a }. Adding an entry restarts the pods one at a time.
  byNodeId: {}

# Installs metadata, journal and broker nodes as three StatefulSets. Never change `enabled` after the installation.
# `nodeIds` and `founders` above are then the metadata nodes. Each role may have its own `settings`, `storage`,
# `resources`, `nodeSelector` and `tolerations`, which are merged over those above.
split:
  enabled: false
  meta:
    storage: { size: 4Gi }
  journal: {}
    # The defaults, with `join` and without it:
    # replicas: 3
    # nodeIds: [101, 102, 103]
  broker:
    # replicas: 2 # with `join`, unless `autoscaling` is enabled
    autoscaling: { enabled: false, minReplicas: 2, maxReplicas: 10, cpuPercent: 70 }
    # nodeIds: [201, 202, 203] # without `join`
    storage: { size: 1Gi } # without `join`

# Creates a PodMonitor for the Prometheus Operator.
podMonitor: false
podMonitorLabels: {} # kube-prometheus-stack selects { release: ITS_RELEASE_NAME }

backup:
  enabled: false
  schedule: "0 3 * * *"
  keep: 7
  # s3://BUCKET/PREFIX, with `settings.backup.s3`. If this is empty, backups go to a volume.
  s3: ""
  volume:
    existingClaim: "" # default: the chart creates a claim, which `helm uninstall` does not delete
    size: 40Gi
    className: ""
  # Added to the backup pod only, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY from a Secret.
  env: []
  resources:
    requests: { cpu: 100m, memory: 256Mi }
