# Alerts about the majority of the voters. The first three name the cause of an outage, and so give its incident
# its title. They fire before the alerts for its symptoms, and resolve after them. keep_firing_for also makes
# a fault that returns within two minutes one incident. It must not be set on an alert that switches backup buckets.
# The recording rules are in this group, because another one would add up to an interval of delay.
#
#   Alert                          Its records
#   RegionCutOff, MajorityLost     cut_off and in_majority, which read unstable
#   RegionLost                     lost, which reads unreachable
#   NoSpareVoter, MajorityAtRisk   no_spare_voter, which reads degraded
#
# 15 * sum_over_time(x[3m:15s]) is for how many seconds of three minutes x was 1, at any scrape or evaluation interval.
groups:
  - name: openclaw-majority
    interval: 15s
    rules:
      # Present for each node that had no majority for over 60 s of the last three minutes. The value is that time.
      - record: openclaw:node:unstable
        expr: |
          (15 * sum_over_time((last_over_time(openclaw_cluster_spare_voters[1m]) < bool 0)[3m:15s]) > 60)
            * on (job, instance) group_left (region, edge_cluster) openclaw:node:info_with_namespace

      # Present for each node that misses too many voters for a majority, and has done so for a minute or keeps doing so.
      # Prometheus must have seen that over a minute ago, so that it has tried to scrape all other nodes since.
      - record: openclaw:node:cut_off
        expr: |
          (last_over_time(openclaw_cluster_spare_voters[1m]) < 0 and last_over_time(openclaw_cluster_impaired_voters[1m]) > 0)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
            and on (job, instance) (
              max_over_time(openclaw_cluster_spare_voters[1m]) < 0
                or openclaw:node:unstable
                or 15 * sum_over_time((last_over_time(openclaw_cluster_spare_voters[1m]) < bool 0)[10m:15s]) > 150
            )
            and on (job, instance) min_over_time(openclaw_cluster_spare_voters[1m] offset 1m) < 0
            unless on (job, instance) openclaw:node:loading

      # Present for each node that has a majority, and has not just regained it.
      - record: openclaw:node:in_majority
        expr: |
          (max_over_time(openclaw_cluster_spare_voters[1m]) >= 0)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
            unless on (job, instance) openclaw:node:unstable

      # A node that has only just appeared is no proof that a majority has existed elsewhere.
      - alert: OpenClawRegionCutOff
        expr: |
          count by (job, namespace, edge_cluster, region) (openclaw:node:cut_off)
            and on (job, edge_cluster) (
              openclaw:node:in_majority and on (job, instance) last_over_time(openclaw_cluster_spare_voters[1m] offset 1m)
            )
        for: 15s
        keep_firing_for: 4m
        labels:
          severity: critical
        annotations:
          summary: "Network partition in region {{ $labels.region }}: nodes are cut off from the majority"
          description: "In region {{ $labels.region }}, these nodes of cluster {{ $labels.edge_cluster }} are running, but cannot reach its majority:{{ range printf \"openclaw:node:cut_off{job='%s',edge_cluster='%s',region='%s'}\" $labels.job $labels.edge_cluster $labels.region | query | sortByLabel \"node\" }} {{ .Labels.node }}{{ end }}. They do not refill quorum limits, and deny requests to strict limits. Repair the network, and do not restart them."
          promised: 1m30s
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawregioncutoff

      - alert: OpenClawMajorityLost
        expr: |
          count by (job, namespace, edge_cluster) (openclaw:node:cut_off)
            unless on (job, edge_cluster) openclaw:node:in_majority
        for: 15s
        keep_firing_for: 4m
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.edge_cluster }} has lost its majority, or Prometheus is cut off from it"
          description: "No node of cluster {{ $labels.edge_cluster }} that Prometheus scrapes reaches a majority of working voters. The {{ $value }} that it scrapes deny requests to strict limits, and may not refill quorum limits. Run openclaw-edge members on one of them, and in another region."
          promised: 1m30s
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmajoritylost

      # 1 if a majority reaches no voter of a region, otherwise 0.
      - record: openclaw:region:unreachable
        expr: |
          max by (job, namespace, edge_cluster, region) (label_replace(
            last_over_time(openclaw_cluster_region_unreachable[1m])
              * on (job, instance) group_left (edge_cluster) openclaw:node:info_with_namespace
              * ignoring (peer_region, edge_cluster) group_left () (last_over_time(openclaw_cluster_spare_voters[1m]) >= bool 0),
            "region", "$1", "peer_region", "(.*)"
          ))

      # The part of `openclaw:region:unreachable` that is 1, and has been for over 150 s of the last ten minutes. It must also
      # have been for over 60 s of the last three, or a brief pause after a repaired partition would page again.
      # A region in which a replacement is loading is not lost.
      - record: openclaw:region:lost
        expr: |
          openclaw:region:unreachable == 1
            and 15 * sum_over_time(openclaw:region:unreachable[10m:15s]) > 150
            and 15 * sum_over_time(openclaw:region:unreachable[3m:15s]) > 60
            unless on (job, edge_cluster, region) openclaw:node:loading_voter

      # The majority cannot tell a partition from a crash. If Prometheus sees the other side, OpenClawRegionCutOff says which it is.
      - alert: OpenClawRegionLost
        expr: |
          openclaw:region:lost
            unless on (job, edge_cluster, region) (openclaw:node:unstable or ALERTS{alertname="OpenClawRegionCutOff"})
        for: 0s
        keep_firing_for: 4m
        labels:
          severity: critical
        annotations:
          summary: "Region {{ $labels.region }} is cut off or down"
          description: "Neither Prometheus nor the majority of cluster {{ $labels.edge_cluster }} reaches the voters in region {{ $labels.region }}. If they are running, they do not refill quorum limits, and deny requests to strict limits. Do not stop another node."
          promised: 3m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawregionlost

      # The spare voters of each node that has been missing a voter for a whole minute. Negative without a majority.
      # The node must have run before that, so that the starts of a rollout do not count.
      - record: openclaw:node:degraded
        expr: |
          max_over_time(openclaw_cluster_spare_voters[1m])
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
            and on (job, instance) min_over_time(openclaw_cluster_impaired_voters[1m]) > 0
            and on (job, instance) last_over_time(openclaw_cluster_impaired_voters[1m] offset 1m)
            unless on (job, instance) openclaw:node:loading

      # Present for each cluster that has a majority, but misses voters and would lose it with one more. It is absent
      # during a partition and for two minutes afterwards, because that has its own incident.
      - record: openclaw:cluster:no_spare_voter
        expr: |
          group by (job, edge_cluster) (openclaw:node:degraded == 0)
            unless on (job, edge_cluster) min_over_time(openclaw:node:degraded[2m]) < 0

      # A voter that has stopped cleanly may be restarting, and OpenClawMemberStopped covers it.
      - alert: OpenClawNoSpareVoter
        expr: |
          group by (job, namespace, edge_cluster) (
            openclaw:node:degraded unless on (job, instance)
              last_over_time(openclaw_cluster_impaired_voters[1m]) <= sum without (peer) (max_over_time(openclaw_cluster_member_stopped[1m]))
          ) and on (job, edge_cluster) openclaw:cluster:no_spare_voter
        for: 2m
        keep_firing_for: 3m # if the majority is lost next, that incident inhibits this warning before it resolves
        labels:
          severity: warning
        annotations:
          summary: "One more failure would cost cluster {{ $labels.edge_cluster }} its majority"
          description: "Voters of cluster {{ $labels.edge_cluster }} are missing or impaired. Do not stop another node. Run openclaw-edge members for the cause."
          promised: 3m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawnosparevoter

      # It does not fire while a node is loading for each missing voter.
      - alert: OpenClawMajorityAtRisk
        expr: |
          group by (job, namespace, edge_cluster) (openclaw:node:degraded)
            and on (job, edge_cluster) openclaw:cluster:no_spare_voter
            unless on (job, edge_cluster) openclaw:region:lost
            unless on (job, edge_cluster) count by (job, edge_cluster) (openclaw:node:loading_voter) >= max by (job, edge_cluster) (
              min_over_time(openclaw_cluster_impaired_voters[1m]) * on (job, instance) group_left (edge_cluster) (openclaw:node:degraded == bool 0)
            )
        for: 14m
        keep_firing_for: 2m # if the majority is lost next, that incident opens before this one resolves
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.edge_cluster }} has been one failure away from losing its majority for 15 minutes"
          description: "Voters of cluster {{ $labels.edge_cluster }} are missing or impaired.{{ range printf \"openclaw:node:down{job='%s',edge_cluster='%s'}\" $labels.job $labels.edge_cluster | query | sortByLabel \"node\" }} {{ .Labels.node }} in region {{ .Labels.region }} is down.{{ end }} Do not stop another node. Run openclaw-edge members for the cause."
          promised: 15m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmajorityatrisk
