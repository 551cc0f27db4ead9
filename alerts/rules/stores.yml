# Store alerts: snapshots, the Redis fallback and reconciliation. A store failure does not stop rate
# limit decisions, but increases what a crash would lose.
groups:
  - name: openclaw-stores
    interval: 15s
    rules:
      - alert: OpenClawStoreFallbackActive
        expr: |
          (min_over_time(openclaw_store_fallback_active[3m]) > 0)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} is writing snapshots to the Redis fallback"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) cannot write all snapshots to KV and is using Redis instead. Segments waiting for KV: {{ with printf \"sum(openclaw_store_pending_segments{job='%s',instance='%s'})\" $labels.job $labels.instance | query }}{{ . | first | value }}{{ else }}unknown{{ end }}."
          promised: 5m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstorefallbackactive

      # Nothing is written to an idle fallback, so only reconciliations notice. A failed one is retried after a minute.
      # Once it fires, a failure of KV does not resolve it, because that is about to page.
      - alert: OpenClawStoreFallbackFailing
        expr: |
          (
            max without (store) (max_over_time(openclaw_store_healthy{store="redis"}[1m])) == 0
              and on (job, instance) (max_over_time(openclaw_store_healthy{store="kv"}[1m]) == 1 or ALERTS{alertname="OpenClawStoreFallbackFailing"})
              and on (job, instance) changes(openclaw_reconcile_runs_total{result="failed"}[15m]) >= 2
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "The Redis fallback of {{ $labels.node }} is failing"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) has failed to reach Redis in two reconciliations. Snapshots have nowhere to go if its primary store fails too."
          promised: 7m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstorefallbackfailing

      # A node makes only a few calls a minute, so the shares need a long window. KV must have failed in both halves
      # of it, or one short outage would fire the alert after its end.
      - alert: OpenClawStoreDegraded
        expr: |
          (
            sum without (op, result) (rate(openclaw_store_operations_total{store="kv",result!="ok"}[10m]))
              / sum without (op, result) (rate(openclaw_store_operations_total[10m])) > 0.1
              and ignoring (op, result) rate(openclaw_store_operations_total{result!="ok"}[5m]) > 0
              and ignoring (op, result) rate(openclaw_store_operations_total{result!="ok"}[5m] offset 5m) > 0
              or
            histogram_quantile(0.5, sum without (op) (rate(openclaw_store_operation_duration_seconds_bucket{store="redis"}[10m]))) > 1
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "{{ if eq $labels.store \"redis\" }}Redis is slow{{ else }}Calls to KV are failing{{ end }} on {{ $labels.node }}"
          description: "In the last ten minutes, {{ if eq $labels.store \"redis\" }}the median call to Redis has taken {{ humanizeDuration $value }}{{ else }}{{ humanizePercentage $value }} of the calls to KV, or to the local backend, have failed{{ end }} on node {{ $labels.node }} ({{ $labels.instance }}). Snapshots and restores may be late."
          promised: 13m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstoredegraded

      # Measures from the last success, or from process start if there was none (the metric is then 0).
      # With the default interval of 10s, the threshold is one minute. A snapshot that was recent at the last scrape
      # does not count, because that scrape can itself be a minute old at every evaluation. A full disk already pages for the journal.
      - alert: OpenClawSnapshotTooOld
        expr: |
          (
            time() - (
              last_over_time(openclaw_snapshot_last_success_timestamp_seconds[1m]) > 0
                or last_over_time(process_start_time_seconds[1m])
            ) > 6 * (last_over_time(openclaw_snapshot_interval_seconds[1m]) > 0)
              unless timestamp(openclaw_snapshot_last_success_timestamp_seconds) - openclaw_snapshot_last_success_timestamp_seconds
                < 3 * openclaw_snapshot_interval_seconds
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
            unless on (job, instance) (openclaw:node:loading or ALERTS{alertname="OpenClawJournalFailing"})
        for: 2m
        keep_firing_for: 4m
        labels:
          severity: critical
        annotations:
          summary: "The last snapshot of {{ $labels.node }} is {{ humanizeDuration $value }} old"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) has not completed a snapshot for {{ humanizeDuration $value }}, more than six snapshot intervals. If all nodes crash, changes made since then may be lost, unless their disks have them."
          promised: 3m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawsnapshottooold

      # Works like OpenClawSnapshotTooOld. With the default interval of 5m, the threshold is 20 minutes.
      - alert: OpenClawReconcileStale
        expr: |
          (
            time() - (
              last_over_time(openclaw_reconcile_last_success_timestamp_seconds[1m]) > 0
                or last_over_time(process_start_time_seconds[1m])
            ) > 4 * (last_over_time(openclaw_reconcile_interval_seconds[1m]) > 0)
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} has not reconciled its stores for {{ humanizeDuration $value }}"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) has not reconciled its stores for {{ humanizeDuration $value }}, more than four reconciliation intervals. Obsolete keys and fallback copies in Redis are accumulating."
          promised: 25m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawreconcilestale

      # Only a warning, because requests are still served. The journal and the snapshots have critical alerts.
      - alert: OpenClawDiskStalled
        expr: |
          (min_over_time(openclaw_disk_stalled_seconds[1m]) > 0)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.node }} hangs or fails"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) cannot write to its data directory. It still serves requests from memory."
          promised: 2m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawdiskstalled

      # The metric exists only on nodes that have a journal.
      - alert: OpenClawJournalFailing
        expr: |
          (max_over_time(openclaw_journal_healthy[1m]) == 0)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 1m
        keep_firing_for: 4m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} cannot write its journal"
          description: "Writes to the journal of node {{ $labels.node }} ({{ $labels.instance }}) fail or hang. Administrative writes and strict limits now depend on other nodes."
          promised: 2m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawjournalfailing
