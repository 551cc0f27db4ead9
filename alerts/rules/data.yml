# Data and faults: what a node has discarded, tables that are about to reject customers, and handlers that have panicked.
groups:
  - name: openclaw-data
    interval: 15s
    rules:
      # A single item is enough. A node drops most while it loads its stores, before its first scrape. increase() cannot see
      # that, so in the first ten minutes of a process the counter's value counts.
      - alert: OpenClawDataDropped
        expr: |
          (
            increase(openclaw_data_dropped_total[10m]) > 0
              or
            last_over_time(openclaw_data_dropped_total[1m]) > 0
              and on (job, instance) time() - last_over_time(process_start_time_seconds[1m]) < 600
          ) * on (job, instance) group_left (node, region) openclaw:node:info
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} has dropped data: {{ $labels.kind }}, {{ $labels.reason }}"
          description: "In the last ten minutes, node {{ $labels.node }} ({{ $labels.instance }}) has discarded data of the kind {{ $labels.kind }}, for the reason {{ $labels.reason }}. Usage, plans or top-ups may be wrong on this node."
          promised: 0s
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawdatadropped

      - alert: OpenClawCustomerTableNearlyFull
        expr: |
          (min_over_time(openclaw_customer_entries[3m]) / min_over_time(openclaw_customer_entries_limit[3m]) > 0.9)
            * on (job, instance) group_left (node, region) openclaw:node:info
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The table of {{ $labels.table }} is {{ $value | humanizePercentage }} full on {{ $labels.node }}"
          description: "The table of {{ $labels.table }} on node {{ $labels.node }} ({{ $labels.instance }}) is {{ $value | humanizePercentage }} full. When it is full, new entries are rejected or dropped."
          promised: 5m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawcustomertablenearlyfull

      - alert: OpenClawHandlerPanics
        expr: |
          (increase(openclaw_handler_panics_total[10m]) > 0)
            * on (job, instance) group_left (node, region) openclaw:node:info
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "A request handler has panicked on {{ $labels.node }}"
          description: "In the last ten minutes, a handler of the {{ $labels.front_end }} front end has panicked on node {{ $labels.node }} ({{ $labels.instance }}). The request failed. This is a bug, and the log has the stack trace."
          promised: 0s
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawhandlerpanics
