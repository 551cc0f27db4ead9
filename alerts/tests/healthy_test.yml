# Three nodes of one cluster, one of them idle since its start, and nothing wrong: no rule of ours may
# even become pending. On the way n2 fails a scrape, n3 is restarted (counters begin at 0, it leaves and
# joins), and a reload doubles the limit on all of them.
rule_files:
  - ../rules/recording.yml
  - ../rules/buckets.yml
  - ../rules/callers.yml
  - ../rules/cluster.yml
  - ../rules/stores.yml
  - ../rules/data.yml
  - ../rules/strict.yml
  - ../rules/majority.yml
group_eval_order: [openclaw-recording, openclaw-buckets, openclaw-callers, openclaw-cluster, openclaw-stores, openclaw-data, openclaw-strict, openclaw-majority] # as they are evaluated in any order otherwise
evaluation_interval: 15s

tests:
  - name: all is well
    interval: 15s
    input_series:
      - {series: 'up{job="edge",instance="n1"}', values: '1x80'}
      - {series: 'up{job="edge",instance="n2"}', values: '1x30 0 1x48'}
      - {series: 'up{job="edge",instance="n3"}', values: '1x40 0 1x48'}
      - {series: 'process_start_time_seconds{job="edge",instance="n1"}', values: '-9x80'}
      - {series: 'process_start_time_seconds{job="edge",instance="n3"}', values: '-9x40 stale 610x40'}
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x80'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x30 stale 1x48'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x40 stale'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="2"}', values: '_x42 1x40'}
      # n1 is busy and refuses 2 %; n2 is idle and full; n3 is dry, as its keys were, and nobody asks.
      - {series: 'openclaw_token_bucket_refill_rate{job="edge",instance="n1",bucket="b"}', values: '10x20 20x60'}
      - {series: 'openclaw_token_bucket_refill_rate{job="edge",instance="n2",bucket="b"}', values: '10x21 20x8 stale 20x48'}
      - {series: 'openclaw_token_bucket_refill_rate{job="edge",instance="n3",bucket="b"}', values: '9.9x22 19.8x17 stale 0 20x38'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n1",bucket="b"}', values: '10x20 20x60'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n2",bucket="b"}', values: '10x21 20x8 stale 20x48'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n3",bucket="b"}', values: '10x22 20x17 stale 20x38'}
      - {series: 'openclaw_token_bucket_capacity_tokens{job="edge",instance="n1",bucket="b"}', values: '100x80'}
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n1",bucket="b"}', values: '40 90 3 0 70 100x80'}
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n2",bucket="b"}', values: '100x30 stale 100x48'}
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n3",bucket="b"}', values: '0x39 stale 0 100x40'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="b",result="allowed"}', values: '0+980x80'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="b",result="rejected"}', values: '0+20x80'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n3",bucket="b",result="rejected"}', values: '0x40 stale 0x40'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/take",status="200"}', values: '0+980x80'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/take",status="429"}', values: '0+20x80'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n2",route="/v1/take",status="429"}', values: '0x30 stale 0x48'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n1",state="alive"}', values: '3x40 2 3x39'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n1",state="unreachable"}', values: '0x80'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n3",state="alive"}', values: '3x40 stale 1 3x38'}
      - {series: 'openclaw_gossip_frames_received_total{job="edge",instance="n1",peer="edge-2"}', values: '0+75x80'}
      - {series: 'openclaw_gossip_frames_received_total{job="edge",instance="n1",peer="edge-0"}', values: '12x80'} # has left
      - {series: 'openclaw_gossip_frames_dropped_total{job="edge",instance="n1",reason="stale_writer"}', values: '0x40 9x40'}
      - {series: 'openclaw_replication_lag_seconds{job="edge",instance="n1",peer="edge-2"}', values: '0 0.1 0.05 0x80'}
      - {series: 'openclaw_config_last_reload_successful{job="edge",instance="n1"}', values: '1x80'}
      - {series: 'openclaw_tls_last_reload_successful{job="edge",instance="n1"}', values: '1x80'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="edge",instance="n1"}', values: '7776000x80'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="edge",instance="n1"}', values: '7776000x80'}
      - {series: 'openclaw_config_drift{job="edge",instance="n1",bucket="b"}', values: '0x80'}
      - {series: 'openclaw_store_fallback_active{job="edge",instance="n1"}', values: '0x40 1 1 0x38'}
      - {series: 'openclaw_reconcile_last_success_timestamp_seconds{job="edge",instance="n1"}', values: '0x20 300x20 600x40'}
      - {series: 'openclaw_reconcile_interval_seconds{job="edge",instance="n1"}', values: '300x80'}
      - {series: 'openclaw_snapshot_last_success_timestamp_seconds{job="edge",instance="n1"}', values: '-8+15x80'}
      - {series: 'openclaw_snapshot_interval_seconds{job="edge",instance="n1"}', values: '10x80'}
      - {series: 'openclaw_exporter_nodes{job="exporter",instance="x"}', values: '3x80'}
      - {series: 'openclaw_exporter_last_poll_timestamp_seconds{job="exporter",instance="x"}', values: '-4+15x80'}
      - {series: 'openclaw_exporter_split_groups{job="exporter",instance="x"}', values: '1x80'}
      - {series: 'openclaw_exporter_node_answering{job="exporter",instance="x",target="n3",node="edge-3"}', values: '1x40 0 1x39'}
      - {series: 'openclaw_exporter_node_disagrees{job="exporter",instance="x",target="n3",node="edge-3",about="limits"}', values: '0x20 1 0x59'}
    promql_expr_test:
      - {expr: &any 'group by (alertname, node, bucket, alertstate) (ALERTS{alertname!="OpenClawWatchdog"})', eval_time: 2m}
      - {expr: *any, eval_time: 4m45s}
      - {expr: *any, eval_time: 7m}
      - {expr: *any, eval_time: 7m45s}
      - {expr: *any, eval_time: 9m}
      - {expr: *any, eval_time: 9m50s}
      - {expr: 'group by (alertname, node, bucket) (ALERTS{alertname!="OpenClawWatchdog",alertstate="firing"})', eval_time: 11m}
      - {expr: *any, eval_time: 13m}
      - {expr: *any, eval_time: 19m}
