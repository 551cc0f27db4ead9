# Alerts about the majority of the voters. The first two name the cause of an outage, and so give its incident
# its title. Their "for" is shorter than that of the alerts for its symptoms, which therefore arrive later.
groups:
  - name: openclaw-majority
    interval: 15s
    rules:
      - alert: OpenClawRegionCutOff
        expr: |
          count by (job, edge_cluster, region) (openclaw:node:degraded < 0)
            and on (job, edge_cluster) openclaw:node:spare_voters >= 0
        for: 45s
        labels:
          severity: critical
        annotations:
          summary: "Network partition in region {{ $labels.region }}: {{ $value }} node(s) cut off from the majority"
          description: "In region {{ $labels.region }}, these nodes of cluster {{ $labels.edge_cluster }} are running, but cannot reach its majority:{{ range printf \"openclaw:node:degraded{job='%s',edge_cluster='%s',region='%s'} < 0\" $labels.job $labels.edge_cluster $labels.region | query | sortByLabel \"node\" }} {{ .Labels.node }}{{ end }}. They do not refill quorum limits, and deny requests to strict limits. Repair the network, and do not restart them."
          promised: 1m45s
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawregioncutoff

      - alert: OpenClawMajorityLost
        expr: |
          count by (job, edge_cluster) (openclaw:node:degraded < 0)
            unless on (job, edge_cluster) openclaw:node:spare_voters >= 0
        for: 45s
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.edge_cluster }} has lost its majority"
          description: "No node of cluster {{ $labels.edge_cluster }} that Prometheus scrapes reaches a majority of working voters. The {{ $value }} that are running deny requests to strict limits, and may not refill quorum limits. Run openclaw-edge members on one of them."
          promised: 1m45s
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
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.edge_cluster }} has been one failure away from losing its majority for 15 minutes"
          description: "Voters of cluster {{ $labels.edge_cluster }} are missing or impaired.{{ range printf \"openclaw:node:down{job='%s',edge_cluster='%s'}\" $labels.job $labels.edge_cluster | query | sortByLabel \"node\" }} {{ .Labels.node }} in region {{ .Labels.region }} is down.{{ end }} Do not stop another node. Run openclaw-edge members for the cause."
          promised: 15m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmajorityatrisk
