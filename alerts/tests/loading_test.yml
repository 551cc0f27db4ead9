# edge-1 loads its data.
rule_files: [../rules/recording.yml, ../rules/buckets.yml, ../rules/cluster.yml, ../rules/majority.yml, ../rules/stores.yml, ../rules/strict.yml]
group_eval_order: [openclaw-recording, openclaw-buckets, openclaw-cluster, openclaw-majority, openclaw-stores, openclaw-strict]
evaluation_interval: 15s

tests:
  - name: the load of a replacement pages nobody, but symptoms that outlast it do
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_loading{job="edge",instance="n1"}', values: '1x72 0x27'}
      - {series: 'openclaw_ready{job="edge",instance="n1"}', values: '0x100'}
      - {series: 'openclaw_token_bucket_refill_rate{job="edge",instance="n1",bucket="api"}', values: '0x100'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n1",bucket="api"}', values: '10x100'}
      - {series: 'process_start_time_seconds{job="edge",instance="n1"}', values: '0x100'}
      - {series: 'openclaw_snapshot_interval_seconds{job="edge",instance="n1"}', values: '10x100'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '-1x100'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '1x100'}
      - {series: 'openclaw_strict_available{job="edge",instance="n1"}', values: '0x39 1x20 0x40'}
      - {series: 'openclaw_strict_waiting_for_data{job="edge",instance="n1"}', values: '1x19 0x60 1x20'}
      - {series: 'openclaw_strict_request_duration_seconds_count{job="edge",instance="n1",result="undecided"}', values: '0+10x100'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_ready{job="edge",instance="n2"}', values: '1x100'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n2"}', values: '0x100'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n2"}', values: '1x100'}
      - {series: 'openclaw_cluster_region_unreachable{job="edge",instance="n2",peer_region="eu"}', values: '1x100'}
      # The load in another job goes on.
      - {series: 'openclaw_build_info{job="other",instance="n1",node="edge-1",region="eu",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_loading{job="other",instance="n1"}', values: '1x100'}
      - {series: 'openclaw_build_info{job="other",instance="n2",node="edge-2",region="eu",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_ready{job="other",instance="n2"}', values: '1x100'}
    promql_expr_test:
      - expr: &paged group by (alertname) (count_over_time(ALERTS{alertname!="",severity="critical",alertstate="firing"}[1h]))
        eval_time: 18m30s
        exp_samples: []
      - expr: *paged
        eval_time: 24m
        exp_samples:
          - {labels: '{alertname="OpenClawNotReady"}', value: 1}
          - {labels: '{alertname="OpenClawTokenBucketRefillLow"}', value: 1}
          - {labels: '{alertname="OpenClawSnapshotTooOld"}', value: 1}
          - {labels: '{alertname="OpenClawStrictUnavailable"}', value: 1}
          - {labels: '{alertname="OpenClawStrictWaitingForData"}', value: 1}
          - {labels: '{alertname="OpenClawRegionCutOff"}', value: 1}

  - name: a load pages if only nodes of other clusters are ready
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_loading{job="edge",instance="n1"}', values: '1x100'}
      - {series: 'openclaw_ready{job="edge",instance="n1"}', values: '0x100'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_ready{job="edge",instance="n2"}', values: '1x3 0x96'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="us",cluster="other"}', values: '1x100'}
      - {series: 'openclaw_ready{job="edge",instance="n3"}', values: '1x100'}
      - {series: 'openclaw_build_info{job="other",instance="n2",node="edge-2",region="us",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_ready{job="other",instance="n2"}', values: '1x100'}
    promql_expr_test:
      - expr: *paged
        eval_time: 2m15s
        exp_samples:
          - {labels: '{alertname="OpenClawNotReady"}', value: 1}

  - name: a stalled load pages once, and a brief stall does not
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_loading{job="edge",instance="n1"}', values: '1x3 0x3 1x11 0x80'}
      - {series: 'openclaw_ready{job="edge",instance="n1"}', values: '0x100'}
      - {series: 'openclaw_load_stalled{job="edge",instance="n1"}', values: '0x3 1x3 0x11 1x80'}
      - {series: 'openclaw_token_bucket_refill_rate{job="edge",instance="n1",bucket="api"}', values: '0x100'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n1",bucket="api"}', values: '10x100'}
      - {series: 'process_start_time_seconds{job="edge",instance="n1"}', values: '0x100'}
      - {series: 'openclaw_snapshot_interval_seconds{job="edge",instance="n1"}', values: '10x100'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '-1x100'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '1x100'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_ready{job="edge",instance="n2"}', values: '1x100'}
      - {series: 'openclaw_build_info{job="other",instance="n1",node="edge-1",region="eu",cluster="c"}', values: '1x100'}
    promql_expr_test:
      - expr: *paged
        eval_time: 6m30s
        exp_samples: []
      - expr: *paged
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="OpenClawLoadStalled"}', value: 1}
      - expr: *paged
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="OpenClawLoadStalled"}', value: 1}

  - name: a load that keeps starting over pages
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_loading{job="edge",instance="n1"}', values: '1x100'}
      - {series: 'openclaw_ready{job="edge",instance="n1"}', values: '0x100'}
      - {series: 'process_start_time_seconds{job="edge",instance="n1"}', values: '0x3 60x3 120x3 180x11 360x20'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_ready{job="edge",instance="n2"}', values: '1x100'}
    promql_expr_test:
      - expr: *paged
        eval_time: 6m
        exp_samples: []
      - expr: *paged
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="OpenClawNotReady"}', value: 1}

  - name: one load does not make up for two voters
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_loading{job="edge",instance="n1"}', values: '1x100'}
      - {series: 'openclaw_ready{job="edge",instance="n1"}', values: '0x100'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_ready{job="edge",instance="n2"}', values: '1x100'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n2"}', values: '0x100'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n2"}', values: '2x100'}
      - {series: 'openclaw_cluster_region_unreachable{job="edge",instance="n2",peer_region="eu"}', values: '1x100'}
    promql_expr_test:
      - expr: *paged
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="OpenClawMajorityAtRisk"}', value: 1}

  - name: neither a non-voter nor a node elsewhere makes up for a region
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_loading{job="edge",instance="n1"}', values: '1x100'}
      - {series: 'openclaw_ready{job="edge",instance="n1"}', values: '0x100'}
      - {series: 'openclaw_cluster_non_voter{job="edge",instance="n1"}', values: '1x100'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="us",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_loading{job="edge",instance="n3"}', values: '1x100'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="c"}', values: '1x100'}
      - {series: 'openclaw_ready{job="edge",instance="n2"}', values: '1x100'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n2"}', values: '0x100'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n2"}', values: '1x100'}
      - {series: 'openclaw_cluster_region_unreachable{job="edge",instance="n2",peer_region="eu"}', values: '1x100'}
    promql_expr_test:
      - expr: *paged
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="OpenClawRegionLost"}', value: 1}
