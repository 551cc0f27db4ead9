# Alerts that page because most callers of a cluster fail, although its nodes are healthy. The usual cause is an edit.
groups:
  - name: openclaw-callers
    interval: 15s
    rules:
      # Requests per second that each cluster has allowed, over two minutes. Votes and the decisions of an embedded node
      # show only in the counts of the limits, so a node's busiest limit stands in if it has more.
      - record: openclaw:cluster:served_rate
        expr: |
          sum by (job, namespace, edge_cluster) (
            max by (job, instance) (
              sum by (job, instance) (
                rate(openclaw_http_requests_total{status=~"2..",route=~"/v1/(take|check|reserve).*"}[2m])
                  or rate(openclaw_envoy_requests_total{result="ok"}[2m])
                  or rate(openclaw_redis_requests_total{result="ok",command=~"take|cl.throttle|decide|reserve"}[2m])
              )
                or
              sum without (result) (rate(openclaw_token_bucket_takes_total{result!="rejected"}[2m]))
            ) * on (job, instance) group_left (namespace, edge_cluster) openclaw:node:info_with_namespace
          )

      # Requests per second that each node has denied or rejected, by cause, without flooding clients. It is the lower of two rates:
      # that of two minutes, which fades like the served rate when a target is renamed, and the latest, so that a burst ends at once.
      - record: openclaw:node:failure_rate
        expr: |
          (
            rate(openclaw_denials_spread_total[2m]) < irate(openclaw_denials_spread_total[2m])
              or irate(openclaw_denials_spread_total[2m])
              or rate(openclaw_callers_rejections_total[2m]) < irate(openclaw_callers_rejections_total[2m])
              or irate(openclaw_callers_rejections_total[2m])
          ) * on (job, instance) group_left (edge_cluster) openclaw:node:info_with_namespace

      # Four of five requests are denied, not counting flooding clients, bans and blocks. A node whose refill
      # is low has its own incident.
      - alert: OpenClawMostRequestsDenied
        expr: |
          sum by (job, namespace, edge_cluster) (
            openclaw:node:failure_rate{cause="limit"} unless on (job, instance) ALERTS{alertname="OpenClawTokenBucketRefillLow"}
          ) > 4 * openclaw:cluster:served_rate + 0.5
        for: 1m
        keep_firing_for: 4m
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.edge_cluster }} denies most requests, of many callers"
          description: "Cluster {{ $labels.edge_cluster }} denies over 80% of its requests, not counting bans, lockouts, blocks and the ten most denied keys. Limit with the most denials: {{ with printf \"topk(1, sum by (bucket) (openclaw:bucket:denial_rate and on (job, instance) openclaw:node:info_with_namespace{job='%s',edge_cluster='%s'}))\" $labels.job $labels.edge_cluster | query }}{{ . | first | label \"bucket\" }}{{ else }}unknown{{ end }}. If the limits were just edited, undo that. Run openclaw-edge denials."
          promised: 3m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmostrequestsdenied

      # Four of five requests are rejected or banned, and they were served before. An attack, or one client with a wrong token,
      # can cause the first, but not the second. Once the alert has begun, the first is enough.
      - alert: OpenClawMostCallersRejected
        expr: |
          sum by (job, namespace, edge_cluster, cause) (openclaw:node:failure_rate{cause!="limit"})
            > ignoring (cause) group_left () (4 * openclaw:cluster:served_rate + 0.5)
            and on (job, edge_cluster) (
              openclaw:cluster:served_rate < 0.25 * avg_over_time(openclaw:cluster:served_rate[1h])
                or ALERTS{alertname="OpenClawMostCallersRejected"}
            )
        for: 1m
        keep_firing_for: 4m
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.edge_cluster }} rejects most callers: {{ if eq $labels.cause \"token\" }}wrong API token{{ else if eq $labels.cause \"tls\" }}TLS handshakes fail{{ else if eq $labels.cause \"ban\" }}banned or locked out{{ else }}unknown limit{{ end }}"
          description: "Cluster {{ $labels.edge_cluster }} rejects over 80% of its requests, and serves far fewer than before. If a token, a certificate or a limit was just changed, undo that. Run openclaw-edge status."
          promised: 3m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmostcallersrejected
