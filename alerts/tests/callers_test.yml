# Trouble begins at 5m. n1 misses a scrape, and n2 gets only a burst of bad requests.
rule_files: [../rules/recording.yml, ../rules/cluster.yml]
group_eval_order: [openclaw-recording, openclaw-cluster]
evaluation_interval: 15s

tests:
  - name: callers are rejected
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x40'}
      - {series: 'openclaw_callers_rejected{job="edge",instance="n1",cause="token"}', values: '0x19 1x6 stale 1x7 0x4'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="a"}', values: '1x40'}
      - {series: 'openclaw_callers_rejected{job="edge",instance="n2",cause="token"}', values: '0x24 1x7 0x7'}
      - {series: 'openclaw_build_info{job="other",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x40'}
      - {series: 'openclaw_callers_rejected{job="other",instance="n1",cause="unknown_limit"}', values: '0x19 1x15 0x4'}
      - {series: 'openclaw_callers_rejected{job="other",instance="n1",cause="tls"}', values: '0x19 1x15 0x4'}
    alert_rule_test:
      - {eval_time: 7m35s, alertname: OpenClawCallersRejected}
      - eval_time: 8m5s
        alertname: OpenClawCallersRejected
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, edge_cluster: a, cause: token, severity: warning}
            exp_annotations:
              summary: "edge-1 rejects its callers: wrong API token"
              description: "Node edge-1 (n1) rejects many requests. A token rotation has probably missed the node or its callers. Run openclaw-edge status."
              promised: 3m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawcallersrejected
          - exp_labels: {job: other, instance: n1, node: edge-1, region: eu, edge_cluster: a, cause: unknown_limit, severity: warning}
            exp_annotations:
              summary: "edge-1 rejects its callers: unknown limit"
              description: "Node edge-1 (n1) rejects many requests. A limit that they name was probably renamed or removed. Run openclaw-edge status."
              promised: 3m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawcallersrejected
          - exp_labels: {job: other, instance: n1, node: edge-1, region: eu, edge_cluster: a, cause: tls, severity: warning}
            exp_annotations:
              summary: "edge-1 rejects its callers: TLS handshakes fail"
              description: "Node edge-1 (n1) rejects many requests. Callers use plain HTTP, do not trust its certificate, or lack a client certificate. Run openclaw-edge status."
              promised: 3m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawcallersrejected
      - {eval_time: 9m5s, alertname: OpenClawCallersRejected}
