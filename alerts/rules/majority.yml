# Alerts about the majority of the voters. The first two name the cause of an outage, and so give its incident
# its title. Their "for" is shorter than that of the alerts for its symptoms, which therefore arrive later.
# The recording rules are in this group, because another one would add up to an interval of delay.
groups:
  - name: openclaw-majority
    interval: 15s
    rules:
      # The most spare voters that each node has seen in the last minute. Negative without a majority.
      - record: openclaw:node:spare_voters
        expr: |
          max_over_time(openclaw_cluster_spare_voters[1m])
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info

      # The part of `openclaw:node:spare_voters` for the nodes that have been missing a voter for the whole minute. They must
      # have run before that, or the starts of a rollout would add up to a partition.
      - record: openclaw:node:degraded
        expr: |
          openclaw:node:spare_voters
            and on (job, instance) min_over_time(openclaw_cluster_impaired_voters[1m]) > 0
            and on (job, instance) last_over_time(openclaw_cluster_impaired_voters[1m] offset 1m)

      # Present for each cluster that has a majority, but misses voters and would lose it with one more. It is absent
      # during a partition and for two minutes afterwards, because that has its own incident.
      - record: openclaw:cluster:no_spare_voter
        expr: |
          group by (job, edge_cluster) (openclaw:node:degraded == 0)
            unless on (job, edge_cluster) min_over_time(openclaw:node:degraded[2m]) < 0

      - alert: OpenClawRegionCutOff
        expr: |
          count by (job, edge_cluster, region) (openclaw:node:degraded < 0)
            and on (job, edge_cluster) openclaw:node:spare_voters >= 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "Network partition in region {{ $labels.region }}: {{ $value }} node(s) cut off from the majority"
          description: "In region {{ $labels.region }}, these nodes of cluster {{ $labels.edge_cluster }} are running, but cannot reach its majority:{{ range printf \"openclaw:node:degraded{job='%s',edge_cluster='%s',region='%s'} < 0\" $labels.job $labels.edge_cluster $labels.region | query | sortByLabel \"node\" }} {{ .Labels.node }}{{ end }}. They do not refill quorum limits, and deny requests to strict limits. Repair the network, and do not restart them."
          promised: 1m30s
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawregioncutoff

      - alert: OpenClawMajorityLost
        expr: |
          count by (job, edge_cluster) (openclaw:node:degraded < 0)
            unless on (job, edge_cluster) openclaw:node:spare_voters >= 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.edge_cluster }} has lost its majority"
          description: "No node of cluster {{ $labels.edge_cluster }} that Prometheus scrapes reaches a majority of working voters. The {{ $value }} that are running deny requests to strict limits, and may not refill quorum limits. Run openclaw-edge members on one of them."
          promised: 1m30s
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmajoritylost

      # A voter that has stopped cleanly may be restarting, and OpenClawMemberStopped covers it.
      - alert: OpenClawNoSpareVoter
        expr: |
          openclaw:cluster:no_spare_voter and on (job, edge_cluster) (
            openclaw:node:degraded unless on (job, instance)
              last_over_time(openclaw_cluster_impaired_voters[1m]) <= sum without (peer) (max_over_time(openclaw_cluster_member_stopped[1m]))
          )
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "One more failure would cost cluster {{ $labels.edge_cluster }} its majority"
          description: "Voters of cluster {{ $labels.edge_cluster }} are missing or impaired. Do not stop another node. Run openclaw-edge members for the cause."
          promised: 3m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawnosparevoter

      - alert: OpenClawMajorityAtRisk
        expr: openclaw:cluster:no_spare_voter
        for: 14m
        keep_firing_for: 2m # if the majority is lost next, that incident opens before this one resolves
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.edge_cluster }} has been one failure away from losing its majority for 15 minutes"
          description: "Voters of cluster {{ $labels.edge_cluster }} are missing or impaired.{{ range printf \"openclaw:node:down{job='%s',edge_cluster='%s'}\" $labels.job $labels.edge_cluster | query | sortByLabel \"node\" }} {{ .Labels.node }} in region {{ .Labels.region }} is down.{{ end }} Do not stop another node. Run openclaw-edge members for the cause."
          promised: 15m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmajorityatrisk
