# Limits and settings of this node. After you edit this file, run:
#
#   openclaw-edge check /etc/openclaw-edge/edge.yaml
#   systemctl reload openclaw-edge
#
# Set listen addresses, the node name and secrets in /etc/openclaw-edge/environment.
compatibility_level: 2
version: 1                 # increase with every change
limits:
  - name: per-user         # POST /v1/take/per-user/alice
    key: {header: X-User-ID}
    capacity: 100          # a burst of 100 requests
    refill_rate: 10        # then 10 per second
  - name: per-ip
    key: {ip: true}        # one bucket per client address
    capacity: 300
    refill_rate: 30
#api:                      # required before other machines can call this node
#  token_env: OPENCLAW_API_TOKEN   # set it in the file environment: openssl rand -hex 32
#  require_token: true
#gossip:                   # for a cluster
#  join: [edge-1.example:7946, edge-2.example:7946, edge-3.example:7946]
#  keys_file: gossip.key   # openclaw-edge keygen > /etc/openclaw-edge/gossip.key
