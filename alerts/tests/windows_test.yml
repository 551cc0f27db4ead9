# A window bridges failed scrapes for its length, and no longer. Pending alerts count.
rule_files: [../rules/recording.yml, ../rules/buckets.yml, ../rules/cluster.yml, ../rules/data.yml, ../rules/majority.yml, ../rules/stores.yml, ../rules/strict.yml]
group_eval_order: [openclaw-recording, openclaw-buckets, openclaw-cluster, openclaw-data, openclaw-majority, openclaw-stores, openclaw-strict]
evaluation_interval: 15s

tests:
  - name: what was last scraped at 2m holds at 2m45s, and is gone at 3m15s
    interval: 15s
    input_series:
      - &n1 {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x13'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '-1x8 stale'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '2x8 stale'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n1",bucket="b"}', values: '10x8 stale'}
      - {series: 'openclaw_token_bucket_capacity_tokens{job="edge",instance="n1",bucket="b"}', values: '10x8 stale'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="edge",instance="n1"}', values: '150000x8 stale'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="edge",instance="n1"}', values: '604800x8 stale'}
      - {series: 'process_start_time_seconds{job="edge",instance="n1"}', values: '0x8 stale'}
      - {series: 'openclaw_snapshot_interval_seconds{job="edge",instance="n1"}', values: '_x5 1x3 stale'} # too late to keep firing
      - {series: 'openclaw_reconcile_interval_seconds{job="edge",instance="n1"}', values: '1x8 stale'}
      - {series: 'openclaw_data_dropped_total{job="edge",instance="n1"}', values: '1x8 stale'}
      - {series: 'openclaw_store_healthy{job="edge",instance="n1",store="redis"}', values: '0x8 stale'}
      - {series: 'openclaw_store_healthy{job="edge",instance="n1",store="kv"}', values: '1x8 stale'}
      - {series: 'openclaw_reconcile_runs_total{job="edge",instance="n1",result="failed"}', values: '0+1x8 stale'}
      - {series: 'openclaw_gossip_frames_received_total{job="edge",instance="n1",peer="edge-2"}', values: '0 1 2x11'}
      - {series: 'openclaw_replication_lag_seconds{job="edge",instance="n1",peer="edge-2"}', values: '0x8 stale'}
      # A rate needs one more sample.
      - {series: 'openclaw_strict_request_duration_seconds_count{job="edge",instance="n1",result="undecided"}', values: '_x4 0+9x5 stale'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="a"}', values: '1x13'}
      - {series: 'openclaw_ready{job="edge",instance="n2"}', values: '1x13'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n2"}', values: '0x8 stale'}
      - {series: 'openclaw_cluster_region_unreachable{job="edge",instance="n2",peer_region="eu"}', values: '1x8 stale'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n2",state="alive"}', values: '3x8 stale'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",cluster="a"}', values: '1x13'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n3",state="alive"}', values: '2x13'}
      - {series: 'openclaw_loading{job="edge",instance="n3"}', values: '1x8 stale'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",cluster="a"}', values: '1x8 stale'}
    promql_expr_test:
      - &bridged {expr: 'group(openclaw:node:cut_off offset 30s) unless on () openclaw:node:cut_off', eval_time: 3m15s, exp_samples: [{value: 1}]}
      - {<<: *bridged, expr: 'group(openclaw:node:certificate_expiry offset 30s) unless on () openclaw:node:certificate_expiry'}
      - {<<: *bridged, expr: 'group(openclaw:node:degraded offset 30s) unless on () openclaw:node:degraded'}
      - {<<: *bridged, expr: 'group(openclaw:node:in_majority offset 30s) unless on () openclaw:node:in_majority'}
      - {<<: *bridged, expr: 'group(openclaw:node:loading offset 30s) unless on () openclaw:node:loading'}
      - {<<: *bridged, expr: 'group(openclaw:node:relayed offset 30s) unless on () openclaw:node:relayed'}
      - {<<: *bridged, expr: 'group(openclaw:region:unreachable offset 30s) unless on () openclaw:region:unreachable'}
      - {<<: *bridged, expr: 'group(openclaw:job:nodes_established{job="old"} offset 30s) unless on () openclaw:job:nodes_established{job="old"}'}
      - {<<: *bridged, expr: 'group(openclaw:bucket:configured_rate offset 30s) unless on () openclaw:bucket:configured_rate'}
      - {<<: *bridged, expr: 'group(openclaw:bucket:configured_capacity offset 30s) unless on () openclaw:bucket:configured_capacity'}
      - {<<: *bridged, expr: 'group(ALERTS{alertname="OpenClawCertificateExpiring"} offset 30s) unless on () ALERTS{alertname="OpenClawCertificateExpiring"}'}
      - {<<: *bridged, expr: 'group(ALERTS{alertname="OpenClawDataDropped"} offset 30s) unless on () ALERTS{alertname="OpenClawDataDropped"}'}
      - {<<: *bridged, expr: 'group(ALERTS{alertname="OpenClawLinkFailing"} offset 30s) unless on () ALERTS{alertname="OpenClawLinkFailing"}'}
      - {<<: *bridged, expr: 'group(ALERTS{alertname="OpenClawReconcileStale"} offset 30s) unless on () ALERTS{alertname="OpenClawReconcileStale"}'}
      - {<<: *bridged, expr: 'group(ALERTS{alertname="OpenClawSnapshotTooOld"} offset 30s) unless on () ALERTS{alertname="OpenClawSnapshotTooOld"}'}
      - {<<: *bridged, expr: 'group(ALERTS{alertname="OpenClawStoreFallbackFailing"} offset 30s) unless on () ALERTS{alertname="OpenClawStoreFallbackFailing"}'}
      - {<<: *bridged, expr: 'group(ALERTS{alertname="OpenClawStrictUndecided"} offset 30s) unless on () ALERTS{alertname="OpenClawStrictUndecided"}'}

  - name: a target is missed a minute after its last scrape
    interval: 15s
    input_series:
      - *n1
      # The name of n2 is unknown, and the clock of the exporter is ahead.
      - {series: 'up{job="edge",instance="n2"}', values: '1x8 0x4'}
      - {series: 'openclaw_exporter_nodes{job="exporter",instance="x"}', values: '3x8 stale'}
      - {series: 'openclaw_exporter_last_poll_timestamp_seconds{job="exporter",instance="x"}', values: '900+15x8 stale'}
    promql_expr_test:
      - {expr: &down 'sum(openclaw:node:down)', eval_time: 2m45s}
      - {expr: *down, eval_time: 3m15s, exp_samples: [{value: 1}]}
      - {expr: &exporter 'count(ALERTS{alertname="OpenClawMonitoringFailing"})', eval_time: 2m45s}
      - {expr: *exporter, eval_time: 3m15s, exp_samples: [{value: 1}]}

  - name: a limit stays a ban for three minutes
    interval: 15s
    input_series:
      - {series: 'openclaw_token_bucket_counted_total{job="edge",instance="n1",bucket="trap"}', values: '2 stale'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="trap",reason="rate_limited"}', values: '0+15x13'}
      # A blocked customer is not banned.
      - {series: 'openclaw_token_bucket_counted_total{job="edge",instance="n2",bucket="trap"}', values: '2x13'}
      - {series: 'openclaw_denials_total{job="edge",instance="n2",bucket="trap",reason="blocked"}', values: '0+15x13'}
    promql_expr_test:
      - {<<: *bridged, expr: 'group(openclaw:node:ban_rate offset 30s) unless on () openclaw:node:ban_rate'}

  - name: two scrapes without a majority count from the first until a minute after the second
    interval: 5s
    input_series:
      - *n1
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '_ -1 _ _ -1 stale'}
    promql_expr_test:
      - {expr: 'sum(openclaw:node:unstable)', eval_time: 2m30s, exp_samples: [{value: 75}]}

  - name: a node that returns at 2m15s without its majority is cut off a minute later
    interval: 15s
    input_series:
      - *n1
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '0x4 stale _x3 -1x4'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '1x4 stale _x3 2x4'}
    promql_expr_test:
      - {expr: 'count_over_time(openclaw:node:cut_off[5m])', eval_time: 3m}
      - {expr: 'count(openclaw:node:cut_off)', eval_time: 3m15s, exp_samples: [{value: 1}]}

  - name: a region that was lost is lost again only after more than a minute
    interval: 15s
    input_series:
      - {series: 'openclaw:region:unreachable{job="edge",edge_cluster="a",region="eu"}', values: '1x11 0x12 1x4'}
    promql_expr_test:
      - {expr: 'count(openclaw:region:lost)', eval_time: 7m}
      - {expr: 'count(openclaw:region:lost)', eval_time: 7m15s, exp_samples: [{value: 1}]}

  - name: a node that is scraped once a minute is down after two failures in three minutes
    interval: 1m
    input_series:
      - *n1
      - {series: 'up{job="edge",instance="n1"}', values: '0 _ _ 1 0'}
      - {series: 'up{job="edge",instance="n2"}', values: '1 1 0 1 0'}
      - {series: 'up{job="edge",instance="n3"}', values: '1 0 0 1 1'}
    promql_expr_test:
      - {expr: &firing 'count(ALERTS{alertname="OpenClawNodeDown",alertstate="firing",instance="n3"})', eval_time: 2m15s}
      - {expr: *firing, eval_time: 2m30s, exp_samples: [{value: 1}]}
      - {expr: 'count by (instance) (ALERTS{alertname="OpenClawNodeDown"})', eval_time: 4m15s, exp_samples: [{labels: '{instance="n2"}', value: 1}]}
