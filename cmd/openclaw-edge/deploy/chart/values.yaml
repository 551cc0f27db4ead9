image: "" # required, for example registry.example/openclaw-edge:v0.1.0
replicas: 3
fullnameOverride: "" # base name of all objects; default: RELEASE-edge. Changing it creates new pods with empty volumes

# The nodes' config file: see cmd/openclaw-edge/docs/reference/configuration.md. The chart adds its own pods to gossip.join.
config:
  version: 1 # increase with every change to the limits or their address lists
  region: default
  # cluster: default.openclaw   # default: NAMESPACE.RELEASE. It must be the same in all regions
  limits:
    - {name: per-ip, key: {ip: true}, capacity: 300, refill_rate: 30}
    - {name: per-user, key: {header: X-User-ID}, capacity: 100, refill_rate: 10}
  # trusted_proxies: [10.0.0.0/8]   # behind an Ingress, set this to the pod network, or all clients share one bucket
  # jwt: {jwks_url: "https://id.example/.well-known/jwks.json", issuer: "https://id.example/"}   # for claims; add audience, and see also secret and files
  gossip:
    join: [] # pods in other regions, for example [edge.us-east.example:7946]
    # voters: 3   # the number of pods in all regions; required with join, and otherwise replicas by default
    keys: ["${GOSSIP_KEY}"]
    forget_after: 1h # remove members that have lost their vote and have been unreachable for this long. A voter stays, however long a partition lasts
  api:
    token_env: OPENCLAW_API_TOKEN
    # require_token: true   # the default of a new installation. Required with `helm template`, and to upgrade pods that serve callers without the token

# Name of a Secret with the environment variables that the config refers to. If empty, the chart generates one and keeps it across upgrades.
# Required with `helm template` and Argo CD, which cannot read the generated one.
secret: ""

# Name of a Secret with a TLS certificate. Its files are mounted next to the config, which can refer to them: `tls: {cert: tls.crt, key: tls.key}`.
files: ""

# The text of address lists by file name, for `networks: {crawlers: {file: crawlers.txt}}` in the config. They share its ConfigMap, which holds 1 MiB.
networkFiles: {}

# Whether pods without a majority receive requests. Enable it for limits with `backup`, `on_partition: share` or `on_partition: open`.
publishNotReadyAddresses: false

# A port for Redis clients, on the pods and the Service. See cmd/openclaw-edge/docs/integrations/redis.md.
redis:
  enabled: false
  port: 6379

# Checks that stop an upgrade before it changes anything.
checks:
  config: true # run `openclaw-edge check` on the new config with the new image and the pods' variables, in a Job
  majority: true # refuse a change of replicas that would lose the majority of config.gossip.voters

resources:
  requests: {cpu: 100m, memory: 256Mi} # enough for 400,000 token buckets; request 550 MB per million

# Memory that a node stays below, by closing flooded limits: a size of 64Mi or more, auto for resources.limits.memory, or off. Allow 50% more than the request.
# Without a memory limit, auto means the whole machine.
maxMemory: auto

# Volume for the data directory (member list, snapshots and journal). If null, the data is lost when the pod is deleted.
volumeClaim:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}

# Additional fields of the pod spec, such as nodeSelector or imagePullSecrets. `containers`, `volumes` and `securityContext` are merged
# with the chart's own. All other fields replace them.
pod: {}

# Resources for the Prometheus Operator.
prometheus:
  monitor: false # create a ServiceMonitor
  rules: false # create PrometheusRules with the alerts
  labels: {} # labels that your Prometheus selects by, for example {release: kube-prometheus-stack}
