# As in buckets_test.yml. Snapshots and reconciles of n1 stop at 5m or so; the age counts from the last
# success, so from then.
rule_files: [../rules/recording.yml, ../rules/stores.yml]
group_eval_order: [openclaw-recording, openclaw-stores] # as they are evaluated in any order otherwise
evaluation_interval: 15s

tests:
  # n1: from 5m to 25m. n2: for four minutes. n3: a scrape fails.
  - name: snapshots go to Redis
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x26 stale 1x92'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_store_fallback_active{job="edge",instance="n1"}', values: '0x19 1x79 0x20'}
      - {series: 'openclaw_store_fallback_active{job="edge",instance="n2"}', values: '0x19 1x16 0x60'}
      - {series: 'openclaw_store_fallback_active{job="edge",instance="n3"}', values: '0x19 1x6 stale 1x50 0x40'}
      - {series: 'openclaw_store_fallback_active{job="old",instance="n1"}', values: '0x120'}
      - {series: 'openclaw_store_pending_segments{job="edge",instance="n1",store="redis"}', values: '0x19 7x90'}
      - {series: 'openclaw_store_pending_segments{job="edge",instance="n3",store="redis"}', values: '0x19 12x6 stale 12x92'}
    promql_expr_test:
      - {expr: &fallback 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawStoreFallbackActive",alertstate="firing"})', eval_time: 9m35s}
      - expr: *fallback
        eval_time: 10m20s
        exp_samples: &falls
          - {labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="warning"}', value: 1}
          - {labels: '{job="edge",instance="n3",node="edge-3",region="ap",severity="warning"}', value: 1}
      - {expr: *fallback, eval_time: 19m, exp_samples: *falls}
      - {expr: 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawStoreFallbackActive",alertstate="firing",instance="n1"})', eval_time: 26m}
    alert_rule_test:
      - eval_time: 23m
        alertname: OpenClawStoreFallbackActive
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: warning}
            exp_annotations:
              summary: "edge-1 is writing snapshots to the Redis fallback"
              description: "Node edge-1 (n1) cannot write all snapshots to KV and is using Redis instead. Segments waiting for KV: 7."
              promised: 5m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstorefallbackactive

  # Snapshots every 10 s: six of them are a minute, and two more. Reconciles every 300 s: four are 20 minutes,
  # and five more. n1: the last of both is at 5m. n2: starts again at 10m, and there is none since. n3: nothing
  # is persisted.
  - name: snapshots and reconciles are old
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x24 stale 1x175'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x200'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x200'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x200'}
      - {series: 'process_start_time_seconds{job="edge",instance="n1"}', values: '1x24 stale stale stale 1x90 stale stale stale 1x80'}
      - {series: 'process_start_time_seconds{job="edge",instance="n2"}', values: '1x39 600x160'}
      - {series: 'process_start_time_seconds{job="edge",instance="n3"}', values: '1x200'}
      - {series: 'openclaw_snapshot_last_success_timestamp_seconds{job="edge",instance="n1"}', values: '0.1+15x19 300x4 stale stale stale 300x175'}
      - {series: 'openclaw_snapshot_last_success_timestamp_seconds{job="edge",instance="n2"}', values: '0.1+15x39 0x160'}
      - {series: 'openclaw_snapshot_last_success_timestamp_seconds{job="edge",instance="n3"}', values: '0x200'}
      - {series: 'openclaw_snapshot_interval_seconds{job="edge",instance="n1"}', values: '10x24 stale stale stale 10x175'}
      - {series: 'openclaw_snapshot_interval_seconds{job="edge",instance="n2"}', values: '10x200'}
      - {series: 'openclaw_snapshot_interval_seconds{job="edge",instance="n3"}', values: '0x200'}
      - {series: 'openclaw_reconcile_last_success_timestamp_seconds{job="edge",instance="n1"}', values: '0x19 300x95 stale stale stale 300x80'}
      - {series: 'openclaw_reconcile_last_success_timestamp_seconds{job="edge",instance="n2"}', values: '0x200'}
      - {series: 'openclaw_reconcile_last_success_timestamp_seconds{job="edge",instance="n3"}', values: '0x200'}
      - {series: 'openclaw_reconcile_interval_seconds{job="edge",instance="n1"}', values: '300x115 stale stale stale 300x80'}
      - {series: 'openclaw_reconcile_interval_seconds{job="edge",instance="n2"}', values: '300x200'}
      - {series: 'openclaw_reconcile_interval_seconds{job="edge",instance="n3"}', values: '0x200'}
    promql_expr_test:
      - {expr: &old 'group by (alertname, node, region) (ALERTS{alertstate="firing"})', eval_time: 7m55s}
      - {expr: *old, eval_time: 8m25s, exp_samples: [&s1 {labels: '{alertname="OpenClawSnapshotTooOld",node="edge-1",region="eu"}', value: 1}]}
      - {expr: *old, eval_time: 12m35s, exp_samples: [*s1]}
      - {expr: *old, eval_time: 13m25s, exp_samples: [*s1, &s2 {labels: '{alertname="OpenClawSnapshotTooOld",node="edge-2",region="us"}', value: 1}]}
      - {expr: *old, eval_time: 29m35s, exp_samples: [*s1, *s2]}
      - {expr: *old, eval_time: 30m20s, exp_samples: [*s1, *s2, &r1 {labels: '{alertname="OpenClawReconcileStale",node="edge-1",region="eu"}', value: 1}]}
      - {expr: *old, eval_time: 34m35s, exp_samples: [*s1, *s2, *r1]}
      - {expr: *old, eval_time: 35m20s, exp_samples: [*s1, *s2, *r1, {labels: '{alertname="OpenClawReconcileStale",node="edge-2",region="us"}', value: 1}]}

  - name: a disk hangs
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1 fails a scrape at 8m and recovers at 10m. n2 is affected for a single scrape.
      - {series: 'openclaw_disk_stalled_seconds{job="edge",instance="n1"}', values: '0x19 1x11 stale 1x6 0x80'}
      - {series: 'openclaw_disk_stalled_seconds{job="edge",instance="n2"}', values: '0x19 1 0x99'}
    promql_expr_test:
      - {expr: &disk 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawDiskStalled",alertstate="firing"})', eval_time: 6m35s}
      - {expr: *disk, eval_time: 7m5s, exp_samples: &disk1 [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="warning"}', value: 1}]}
      - {expr: *disk, eval_time: 8m5s, exp_samples: *disk1}
      - {expr: *disk, eval_time: 10m20s}

  - name: the journal fails
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1 fails a scrape at 8m and recovers at 10m. n2 is affected for a single scrape.
      - {series: 'openclaw_journal_healthy{job="edge",instance="n1"}', values: '1x19 0x11 stale 0x6 1x80'}
      - {series: 'openclaw_journal_healthy{job="edge",instance="n2"}', values: '1x19 0 1x99'}
    promql_expr_test:
      - {expr: &journal 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawJournalFailing",alertstate="firing"})', eval_time: 6m35s}
      - {expr: *journal, eval_time: 7m5s, exp_samples: &journal1 [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="critical"}', value: 1}]}
      - {expr: *journal, eval_time: 8m5s, exp_samples: *journal1}
      - {expr: *journal, eval_time: 13m20s, exp_samples: *journal1}
      - {expr: *journal, eval_time: 14m20s}

  - name: an old scrape is not an old snapshot
    interval: 1m
    input_series:
      # At each scrape, the snapshot of n1 is 25 s old, and that of n2 35 s.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu"}', values: '1x2'}
      - {series: 'openclaw_snapshot_interval_seconds{job="edge",instance="n1"}', values: '10x2'}
      - {series: 'openclaw_snapshot_last_success_timestamp_seconds{job="edge",instance="n1"}', values: '0 35 95'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="eu"}', values: '1x2'}
      - {series: 'openclaw_snapshot_interval_seconds{job="edge",instance="n2"}', values: '10x2'}
      - {series: 'openclaw_snapshot_last_success_timestamp_seconds{job="edge",instance="n2"}', values: '0 25 85'}
    promql_expr_test:
      - {expr: 'group by (instance) (ALERTS{alertname="OpenClawSnapshotTooOld"})', eval_time: 1m50s, exp_samples: [{labels: '{instance="n2"}', value: 1}]}

  - name: a full disk pages once
    interval: 15s
    input_series:
      # The snapshots of both nodes fail, but only the journal of n1.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu"}', values: '1x20'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us"}', values: '1x20'}
      - {series: 'openclaw_journal_healthy{job="edge",instance="n1"}', values: '0x20'}
      - {series: 'openclaw_snapshot_last_success_timestamp_seconds{job="edge",instance="n1"}', values: '1x20'}
      - {series: 'openclaw_snapshot_last_success_timestamp_seconds{job="edge",instance="n2"}', values: '1x20'}
      - {series: 'openclaw_snapshot_interval_seconds{job="edge",instance="n1"}', values: '10x20'}
      - {series: 'openclaw_snapshot_interval_seconds{job="edge",instance="n2"}', values: '10x20'}
    promql_expr_test:
      - expr: 'group by (alertname, node) (ALERTS{alertname=~"OpenClawJournalFailing|OpenClawSnapshotTooOld",alertstate="firing"})'
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="OpenClawJournalFailing",node="edge-1"}', value: 1}
          - {labels: '{alertname="OpenClawSnapshotTooOld",node="edge-2"}', value: 1}
