# Data alerts: discarded data, customer tables or memory that are nearly full, handler panics, and undelivered webhooks.
groups:
  - name: openclaw-data
    interval: 15s
    rules:
      # Fires on a single item. Most drops happen while a node loads its stores, before the first scrape, where
      # increase() cannot see them. For the first ten minutes of a process, the rule therefore also checks the raw counter.
      - alert: OpenClawDataDropped
        expr: |
          (
            increase(openclaw_data_dropped_total[10m]) > 0
              or
            last_over_time(openclaw_data_dropped_total[1m]) > 0
              and on (job, instance) time() - last_over_time(process_start_time_seconds[1m]) < 600
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} dropped data: {{ $labels.kind }}, {{ $labels.reason }}"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) discarded data in the last ten minutes (kind {{ $labels.kind }}, reason {{ $labels.reason }}). Usage, plans or top-ups may be wrong on this node."
          promised: 0s
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawdatadropped

      - alert: OpenClawCustomerTableNearlyFull
        expr: |
          (min_over_time(openclaw_customer_entries[3m]) / min_over_time(openclaw_customer_entries_limit[3m]) > 0.9)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.table }} table is {{ $value | humanizePercentage }} full on {{ $labels.node }}"
          description: "The {{ $labels.table }} table on node {{ $labels.node }} ({{ $labels.instance }}) is {{ $value | humanizePercentage }} full. Once it is full, entries are rejected or dropped."
          promised: 5m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawcustomertablenearlyfull

      # A table can fill within minutes, so the rule looks ahead. Rejections reveal a burst between two scrapes.
      - alert: OpenClawReservationTableNearlyFull
        expr: |
          (
            max without (bound) (predict_linear(openclaw_reservations_fill_ratio[1m], 120)) > 0.9
              or
            sum without (result) (rate(openclaw_reservations_total{result="full"}[3m])) > 0
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} is running out of room for reservations"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) is within two minutes of using 90% of its room for reservations, or of the room of one key, or already rejects some with 503."
          promised: 30s
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawreservationtablenearlyfull

      # The second condition also catches takes without a token, which may fill only half of the table.
      - alert: OpenClawIdempotencyKeysNearlyFull
        expr: |
          (
            max without (table) (predict_linear(openclaw_idempotency_keys_held[1m], 120) / last_over_time(openclaw_idempotency_keys_limit[1m])) > 0.9
              or
            rate(openclaw_idempotency_keys_ignored_total[3m]) > 0
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} is running out of room for idempotency keys"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) is within two minutes of using 90% of its room for idempotency keys, or already ignores some. A retry whose key was ignored counts twice."
          promised: 30s
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawidempotencykeysnearlyfull

      # The node decides when to warn. The table's name is no label of the alert, because it can change.
      - alert: OpenClawMemoryFilling
        expr: |
          (last_over_time(openclaw_memory_data_ratio[1m]) and last_over_time(openclaw_memory_advised_bytes[1m]))
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The data of {{ $labels.node }} is at {{ $value | humanizePercentage }} of what --max-memory allows"
          description: "From 100%, node {{ $labels.node }} ({{ $labels.instance }}) closes the limits that grow to new keys.{{ with printf \"openclaw_memory_growing_info{job='%s',instance='%s'}\" $labels.job $labels.instance | query }} Grown most: {{ . | first | label \"table\" }}.{{ end }}{{ with printf \"openclaw_memory_advised_bytes{job='%s',instance='%s'}\" $labels.job $labels.instance | query }} Give each node {{ . | first | value | humanize1024 }}B of memory.{{ end }}{{ with printf \"openclaw_memory_advised_max_buckets{job='%s',instance='%s'}\" $labels.job $labels.instance | query }} If the keys are invented, lower the limit's max_buckets to {{ . | first | value | printf \"%.0f\" }} instead.{{ end }}"
          promised: 3m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmemoryfilling

      # The threshold is below 90% of a container's limit, where the garbage collector holds the usage for as long as it can.
      - alert: OpenClawMemoryNearlyFull
        expr: |
          (
            min_over_time(process_resident_memory_bytes[1m]) / max_over_time(openclaw_memory_limit_bytes[1m]) > 0.8
            or last_over_time(process_resident_memory_bytes[1m]) / last_over_time(openclaw_memory_limit_bytes[1m]) and min_over_time(openclaw_memory_full[1m]) == 1
          )
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} uses {{ $value | humanizePercentage }} of its memory"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) uses {{ $value | humanizePercentage }} of the memory that is available to it. With --max-memory, it closes the limits that fill it. At the limit, it slows down or is killed. Its peers hold the same data, so they may follow."
          promised: 3m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmemorynearlyfull

      - alert: OpenClawHandlerPanics
        expr: |
          (increase(openclaw_handler_panics_total[10m]) > 0)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "A request handler panicked on {{ $labels.node }}"
          description: "A request handler ({{ $labels.front_end }}) panicked on node {{ $labels.node }} ({{ $labels.instance }}) in the last ten minutes, and the request failed. This is a bug. The log has the stack trace."
          promised: 0s
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawhandlerpanics

      # A large backlog that is draining, as after the end of a window, does not fire.
      - alert: OpenClawWebhookBacklog
        expr: |
          (min_over_time(openclaw_webhook_backlog[5m]) > 0 unless delta(openclaw_webhook_backlog[5m]) < 0)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Usage webhooks are not being delivered from {{ $labels.node }}"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) has had at least {{ $value }} undelivered webhook events for five minutes, and the backlog is not shrinking."
          promised: 10m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawwebhookbacklog
