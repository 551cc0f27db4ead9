# Alerts for strict limits. A cluster without one exports none of these metrics.
groups:
  - name: openclaw-strict
    interval: 15s
    rules:
      # A takeover lasts a second or two, so a single sample of 0 is normal. A node that waits for data has its own alert.
      - alert: OpenClawStrictUnavailable
        expr: |
          (max_over_time(openclaw_strict_available[1m]) == 0 unless min_over_time(openclaw_strict_waiting_for_data[1m]) == 1)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
            unless on (job, instance) openclaw:node:loading
        for: 1m
        keep_firing_for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} is denying all requests to strict limits"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) has not reached a leader for a minute. It denies every request to a strict limit with the reason undecided."
          promised: 2m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstrictunavailable

      # Every start may wait for a few seconds.
      - alert: OpenClawStrictWaitingForData
        expr: |
          (min_over_time(openclaw_strict_waiting_for_data[1m]) == 1)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
            unless on (job, instance) openclaw:node:loading
        for: 1m
        keep_firing_for: 4m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} denies strict limits because it may have missed their data"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) denies every request to a strict limit with the reason undecided. Too few nodes have answered, it has not read a store, or two clusters have met. The body of /readyz gives the reason."
          promised: 2m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstrictwaitingfordata

      # Covers a leader that is reachable but too slow. "for" is longer than the window, so one takeover does not fire the alert.
      - alert: OpenClawStrictUndecided
        expr: |
          (
            sum by (job, instance) (rate(openclaw_strict_request_duration_seconds_count{result="undecided"}[1m]))
              / sum by (job, instance) (rate(openclaw_strict_request_duration_seconds_count[1m])) > 0.5
                unless on (job, instance) max_over_time(openclaw_strict_available[1m]) == 0
          ) * on (job, instance) group_left (node, region, edge_cluster, namespace) openclaw:node:info_with_namespace
            unless on (job, instance) openclaw:node:loading
        for: 2m
        keep_firing_for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} gets no decision for most requests to strict limits"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) reaches a leader, but most of its requests to strict limits end as undecided, and are denied."
          promised: 3m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstrictundecided

      # The threshold is half of the time at which a leader steps down. A single slow sync does not fire the alert.
      - alert: OpenClawStrictDiskSlow
        expr: |
          (rate(openclaw_strict_sync_duration_seconds_sum[2m]) / rate(openclaw_strict_sync_duration_seconds_count[2m]) > 0.5)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.node }} is slow"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) needs {{ printf \"%.1f\" $value }} seconds on average to sync the log of strict limits. Requests time out if a majority needs such a disk."
          promised: 5m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstrictdiskslow

      # Only limits that deny new keys when they are full export their max_buckets.
      - alert: OpenClawLimitNearlyFull
        expr: |
          (openclaw_token_bucket_live_keys / openclaw_strict_max_buckets > 0.8)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Limit {{ $labels.bucket }} will soon deny new keys on {{ $labels.node }}"
          description: "Limit {{ $labels.bucket }} uses {{ $value | humanizePercentage }} of max_buckets on node {{ $labels.node }} ({{ $labels.instance }}). Once it is full, it denies new keys."
          promised: 2m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawlimitnearlyfull

      # The first condition needs no traffic. The second catches denials while a few buckets could still be evicted.
      # "for" is longer than the window, so a single denial does not fire the alert.
      - alert: OpenClawStrictLimitFull
        expr: |
          (
            last_over_time(openclaw_token_bucket_live_keys[3m]) >= last_over_time(openclaw_strict_max_buckets[3m])
              or
            rate(openclaw_strict_no_room_total[3m]) > 0
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 4m
        keep_firing_for: 4m
        labels:
          severity: critical
        annotations:
          summary: "Limit {{ $labels.bucket }} denies new keys on {{ $labels.node }}"
          description: "Limit {{ $labels.bucket }} has {{ if printf \"openclaw_memory_closed_buckets{job='%s',instance='%s',bucket='%s'}\" $labels.job $labels.instance $labels.bucket | query }}been closed by --max-memory{{ else }}reached max_buckets{{ end }} on node {{ $labels.node }} ({{ $labels.instance }}). Requests for new keys are denied with the reason undecided."
          promised: 4m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstrictlimitfull

      # Takeovers are too short for the rule above. A rolling restart makes a node the leader once or twice.
      - alert: OpenClawStrictCoordinatorUnstable
        expr: |
          (increase(openclaw_strict_takeovers_total[10m]) > 3.5)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "The leader of strict limits keeps changing"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) has taken over as leader at least four times in ten minutes. Each takeover delays requests to strict limits, and may deny some."
          promised: 10m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstrictcoordinatorunstable
