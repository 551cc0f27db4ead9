image: "" # example: registry.example/openclaw-edge:v0.1.0
replicas: 3

# The nodes' config file. cmd/openclaw-edge/README.md lists all settings. The chart adds to it the addresses of its pods.
config:
  version: 1 # raise it with every change of the limits
  region: default
  # cluster: default.openclaw   # default: NAMESPACE.RELEASE. It must be the same in all regions
  limits:
    - {name: per-ip, key: {ip: true}, capacity: 300, refill_rate: 30}
    - {name: per-user, key: {header: X-User-ID}, capacity: 100, refill_rate: 10}
  # trusted_proxies: [10.0.0.0/8]   # example: the pods' network, if an Ingress asks. Else its clients have one address
  gossip:
    join: [] # example: [edge.us-east.example:7946], the pods of other regions
    keys: ["${GOSSIP_KEY}"]
    forget_after: 1h # the majority forgets pods that do not come back
  api: {token_env: OPENCLAW_API_TOKEN}

# A Secret with the variables that the config names. "": the chart makes one, and keeps it on upgrades.
# Name your own if you apply the output of `helm template`, as Argo CD does: each rendering has new keys, which split the cluster.
secret: ""

# A Secret with a certificate. Its files stand beside the config, which names them: `tls: {cert: tls.crt, key: tls.key}`.
files: ""

# Pods without a majority get no requests. true: they do, for limits with a `backup`, or with `on_partition: share` or `open`.
publishNotReadyAddresses: false

# A port for Redis clients, on the pods and the Service. cmd/openclaw-edge/REDIS.md lists its commands.
redis:
  enabled: false
  port: 6379

resources:
  requests: {cpu: 100m, memory: 256Mi} # a million buckets take 160 MB

# What a pod remembers of the cluster and its counts. null: nothing, once it is deleted.
volumeClaim:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}

# More of the pods' specification, such as nodeSelector or imagePullSecrets. `containers`, `volumes` and `securityContext` add to the
# chart's own, all else replaces it.
pod: {}

# For the Prometheus operator.
prometheus:
  monitor: false # a ServiceMonitor
  rules: false # the alerts
  labels: {} # example: {release: kube-prometheus-stack}, if your Prometheus selects by labels
