# Alerts for strict limits. A cluster without one exports none of these metrics.
groups:
  - name: openclaw-strict
    interval: 15s
    rules:
      # A takeover lasts a second or two, so a single sample of 0 is normal.
      - alert: OpenClawStrictUnavailable
        expr: |
          (max_over_time(openclaw_strict_available[1m]) == 0)
            * on (job, instance) group_left (node, region) openclaw:node:info
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} is denying all requests to strict limits"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) has not reached a coordinator for a minute. It denies every request to a strict limit with the reason undecided."
          promised: 2m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstrictunavailable

      # Takeovers are too short for the rule above. A rolling restart makes a node the coordinator once or twice.
      - alert: OpenClawStrictCoordinatorUnstable
        expr: |
          (increase(openclaw_strict_takeovers_total[10m]) > 3.5)
            * on (job, instance) group_left (node, region) openclaw:node:info
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "The coordinator of strict limits keeps changing"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) has taken over as coordinator at least four times in ten minutes. Each takeover delays requests to strict limits, and may deny some."
          promised: 10m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstrictcoordinatorunstable
