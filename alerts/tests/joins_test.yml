# A join must use all of its labels. So n1 of job edge has two neighbors in another state: n2 of the same job, and n1 of
# job old. Cluster a likewise has b of the same job, and a of job old.
# Some cases give records as input, where one sample lasts five minutes. Pending alerts count.
rule_files: [../rules/recording.yml, ../rules/buckets.yml, ../rules/cluster.yml, ../rules/data.yml, ../rules/majority.yml, ../rules/stores.yml, ../rules/strict.yml]
group_eval_order: [openclaw-recording, openclaw-buckets, openclaw-cluster, openclaw-data, openclaw-majority, openclaw-stores, openclaw-strict]
evaluation_interval: 15s

tests:
  - name: what excuses its neighbors does not excuse a node
    interval: 15s
    input_series:
      - &n1 {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x12'}
      - &n2 {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="a"}', values: '1x12'}
      - &old {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",cluster="a"}', values: '1x12'}
      - {series: 'openclaw:node:loading{job="edge",instance="n2"}', values: '1'}
      - {series: 'openclaw:node:loading{job="old",instance="n1"}', values: '1'}
      - {series: 'openclaw:node:relayed{job="edge",instance="n2"}', values: '1'}
      - {series: 'openclaw:node:relayed{job="old",instance="n1"}', values: '1'}
      - {series: 'openclaw_strict_available{job="old",instance="n1"}', values: '0x4'}
      - {series: 'openclaw_ready{job="edge",instance="n1"}', values: '0x4'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n1",state="unreachable"}', values: '2x4'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '-1x4'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '2x4'}
      - {series: 'openclaw_token_bucket_refill_rate{job="edge",instance="n1"}', values: '0x4'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n1"}', values: '10x4'}
      - {series: 'process_start_time_seconds{job="edge",instance="n1"}', values: '-900x4'}
      - {series: 'openclaw_snapshot_interval_seconds{job="edge",instance="n1"}', values: '10x4'}
      # n1 waits for data, then has no leader, and then a slow one.
      - {series: 'openclaw_strict_waiting_for_data{job="edge",instance="n1"}', values: '1 0x3'}
      - {series: 'openclaw_strict_available{job="edge",instance="n1"}', values: '0 0 1x2'}
      - {series: 'openclaw_strict_request_duration_seconds_count{job="edge",instance="n1",result="undecided"}', values: '0+9x4'}
    promql_expr_test:
      - &only
        expr: group without (alertname, alertstate, severity) (ALERTS{alertname="OpenClawNotReady"})
        eval_time: 1m
        exp_samples: [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",edge_cluster="a"}', value: 1}]
      - {<<: *only, expr: 'group without () (openclaw:node:cut_off)'}
      - {<<: *only, expr: 'group without () (openclaw:node:degraded)'}
      - &one {expr: 'count(ALERTS{alertname="OpenClawMembersMissing"})', eval_time: 1m, exp_samples: [{value: 1}]}
      - {<<: *one, expr: 'count(ALERTS{alertname="OpenClawTokenBucketRefillLow"})'}
      - {<<: *one, expr: 'count(ALERTS{alertname="OpenClawSnapshotTooOld"})'}
      - {<<: *one, expr: 'count(ALERTS{alertname="OpenClawStrictWaitingForData"})', eval_time: 0s}
      - {<<: *one, expr: 'count(ALERTS{alertname="OpenClawStrictUnavailable"})', eval_time: 15s}
      - {<<: *one, expr: 'count(ALERTS{alertname="OpenClawStrictUndecided"})'}

  - name: a voter is down beside non-voters
    interval: 15s
    input_series:
      - *n1
      - {series: 'up{job="edge",instance="n1"}', values: '0x4'}
      - {series: 'up{job="web",instance="n1"}', values: '0x4'}
      # Each neighbor fails one scrape.
      - {series: 'up{job="edge",instance="n2"}', values: '1x3 0'}
      - {series: 'up{job="old",instance="n1"}', values: '1x3 0'}
      - &n2NonVoter {series: 'openclaw_cluster_non_voter{job="edge",instance="n2"}', values: '1'}
      - &oldNonVoter {series: 'openclaw_cluster_non_voter{job="old",instance="n1"}', values: '1'}
    promql_expr_test:
      - {<<: *only, expr: 'sum without () (openclaw:node:down)'}
      - {<<: *one, expr: 'count(ALERTS{alertname="OpenClawNodeDown"})'}

  - name: the load of a voter stalls beside non-voters that keep restarting
    interval: 15s
    input_series:
      - *n1
      - *n2
      - *old
      - *n2NonVoter
      - *oldNonVoter
      - {series: 'openclaw_load_stalled{job="edge",instance="n1"}', values: '1x4'}
      - {series: 'openclaw_ready{job="edge",instance="n2"}', values: '1x4'}
      - {series: 'process_start_time_seconds{job="edge",instance="n2"}', values: '0+15x4'}
      - {series: 'process_start_time_seconds{job="old",instance="n1"}', values: '0+15x4'}
    promql_expr_test:
      - expr: openclaw:node:loading_voter
        eval_time: 1m
        exp_samples: [{labels: 'openclaw:node:loading_voter{job="edge",instance="n1",region="eu",edge_cluster="a"}', value: 1}]
      - {<<: *only, expr: 'group without (alertname, alertstate, severity) (ALERTS{alertname="OpenClawLoadStalled"})'}

  - name: the long trouble of its neighbors does not prolong that of a node
    interval: 15s
    input_series:
      - *n1
      - *n2
      - *old
      # n1 has no majority when it starts at 1m15s, and again at 2m30s. n2 gains one at 2m45s.
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '_x5 -1 1x3 -1 1'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '_x5 2 0x3 2 0'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n2"}', values: '-1x10 0'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n2"}', values: '2x10 1'}
      - {series: 'openclaw_cluster_spare_voters{job="old",instance="n1"}', values: '-1x11'}
      - {series: 'openclaw_cluster_impaired_voters{job="old",instance="n1"}', values: '2x11'}
    promql_expr_test:
      - &neighbors
        expr: group by (job, instance) (last_over_time(openclaw:node:cut_off[5m]))
        eval_time: 2m45s
        exp_samples: [{labels: '{job="edge",instance="n2"}', value: 1}, {labels: '{job="old",instance="n1"}', value: 1}]
      - {<<: *neighbors, expr: 'group by (job, instance) (last_over_time(openclaw:node:degraded[5m]))'}
      - {expr: 'openclaw:node:cut_off{instance="n2"}', eval_time: 2m45s}

  - name: a voter relays for a node until that loses its majority
    interval: 15s
    input_series:
      - *n1
      - *n2
      - {series: 'openclaw_cluster_members{job="edge",instance="n1",state="alive"}', values: '1x6'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '0 0 -1x4'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n2",state="alive"}', values: '2x6'}
      - {series: 'openclaw_cluster_non_voter{job="edge",instance="n3"}', values: '1'}
      - {series: 'openclaw_cluster_non_voter{job="old",instance="n2"}', values: '1'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n3"}', values: '-1x6'}
      - {series: 'openclaw_cluster_spare_voters{job="old",instance="n1"}', values: '-1x6'}
    promql_expr_test:
      - {<<: *only, expr: 'group without (cluster) (openclaw:node:relayed)'}
      - {expr: 'openclaw:node:relayed', eval_time: 1m30s}

  - name: an exporter reports a partition although the nodes of other exporters report theirs
    interval: 15s
    input_series:
      - {series: 'openclaw:node:split{job="edge",instance="n1",node="edge-1"}', values: '1'}
      - {series: 'openclaw_exporter_split_groups{job="exporter",instance="x"}', values: '2'}
      - {series: 'openclaw_exporter_node_group{job="exporter",instance="x",node="far-1"}', values: '1'}
      - {series: 'openclaw_exporter_node_group{job="exporter",instance="y",node="edge-1"}', values: '1'}
      - {series: 'openclaw_exporter_node_group{job="old",instance="x",node="edge-1"}', values: '1'}
    promql_expr_test:
      - {<<: *one, expr: 'count(ALERTS{alertname="OpenClawClusterSplit",instance="x"})', eval_time: 0s}

  - name: a cluster has no spare voter beside clusters that have no majority
    interval: 15s
    input_series:
      - {series: 'openclaw:node:degraded{job="edge",instance="n1",edge_cluster="a"}', values: '0'}
      - {series: 'openclaw:node:degraded{job="edge",instance="n2",edge_cluster="b"}', values: '-1'}
      - {series: 'openclaw:node:degraded{job="old",instance="n1",edge_cluster="a"}', values: '-1'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n2"}', values: '2x4'}
      - {series: 'openclaw_cluster_impaired_voters{job="old",instance="n1"}', values: '2x4'}
      - {series: 'openclaw_cluster_member_stopped{job="edge",instance="n2",peer="edge-3"}', values: '_ 1'}
      - {series: 'openclaw_cluster_member_stopped{job="edge",instance="n2",peer="edge-4"}', values: '_ 1'}
      - {series: 'openclaw_cluster_member_stopped{job="old",instance="n1",peer="old-3"}', values: '_ 1'}
      - {series: 'openclaw_cluster_member_stopped{job="old",instance="n1",peer="old-4"}', values: '_ 1'}
      - {series: 'openclaw:region:lost{job="edge",edge_cluster="b",region="ap"}', values: '_ 1'}
      - {series: 'openclaw:region:lost{job="old",edge_cluster="a",region="ap"}', values: '_ 1'}
      - &bLoads {series: 'openclaw:node:loading_voter{job="edge",edge_cluster="b",region="eu"}', values: '_ 1'}
      - &oldLoads {series: 'openclaw:node:loading_voter{job="old",edge_cluster="a",region="eu"}', values: '_ 1'}
      # The neighbors have their excuses from 15s on, and cluster a from 30s. It loses a second voter after 2m.
      - {series: 'openclaw_cluster_member_stopped{job="edge",instance="n1",peer="edge-3"}', values: '0 0 1 0x10'}
      - {series: 'openclaw:node:loading_voter{job="edge",edge_cluster="a",region="eu"}', values: '_ _ 1'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '1x8 2x4'}
    promql_expr_test:
      - &a {expr: 'group without () (openclaw:cluster:no_spare_voter)', eval_time: 0s, exp_samples: [{labels: '{job="edge",edge_cluster="a"}', value: 1}]}
      - {<<: *a, expr: &noSpare 'group by (job, edge_cluster) (ALERTS{alertname="OpenClawNoSpareVoter"})'}
      - {<<: *a, expr: *noSpare, eval_time: 15s}
      - {expr: *noSpare, eval_time: 1m15s}
      - {<<: *a, expr: *noSpare, eval_time: 1m45s}
      - {<<: *a, expr: &atRisk 'group by (job, edge_cluster) (ALERTS{alertname="OpenClawMajorityAtRisk"})'}
      - {<<: *a, expr: *atRisk, eval_time: 15s}
      - {expr: *atRisk, eval_time: 30s}
      - {expr: *atRisk, eval_time: 2m45s}
      - {<<: *a, expr: *atRisk, eval_time: 3m15s}

  - name: a region is lost although other clusters have nodes there
    interval: 15s
    input_series:
      - *n1
      - *old
      - *bLoads
      - *oldLoads
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '0x12'}
      - {series: 'openclaw_cluster_region_unreachable{job="edge",instance="n1",peer_region="eu"}', values: '1x12'}
      - {series: 'openclaw:node:unstable{job="edge",edge_cluster="b",region="eu"}', values: '75'}
      - {series: 'openclaw:node:unstable{job="old",edge_cluster="a",region="eu"}', values: '75'}
      # Prometheus still sees a node in us.
      - {series: 'openclaw_cluster_region_unreachable{job="edge",instance="n1",peer_region="us"}', values: '1x12'}
      - {series: 'openclaw:node:unstable{job="edge",edge_cluster="a",region="us"}', values: '75'}
    promql_expr_test:
      - {expr: 'count by (region) (ALERTS{alertname="OpenClawRegionLost"})', eval_time: 3m, exp_samples: [{labels: '{region="eu"}', value: 1}]}

  - name: a failing fallback needs all of its signs on one node
    interval: 15s
    input_series:
      - *n1
      - *old
      # The KV of n1 works only from 1m on. The reconciliations of old succeed.
      - {series: 'openclaw_store_healthy{job="edge",instance="n1",store="redis"}', values: '0x4'}
      - {series: 'openclaw_store_healthy{job="edge",instance="n1",store="kv"}', values: '0x3 1'}
      - {series: 'openclaw_store_healthy{job="edge",instance="n1",store="disk"}', values: '1x4'}
      - {series: 'openclaw_reconcile_runs_total{job="edge",instance="n1",result="failed"}', values: '0+1x4'}
      - {series: 'ALERTS{job="edge",instance="n1",alertname="HostIsHot"}', values: '1'}
      - {series: 'openclaw_store_healthy{job="old",instance="n1",store="redis"}', values: '0x4'}
      - {series: 'openclaw_store_healthy{job="old",instance="n1",store="kv"}', values: '1x4'}
      - {series: 'openclaw_reconcile_runs_total{job="old",instance="n1",result="ok"}', values: '0+1x4'}
    promql_expr_test:
      - {expr: &fallback 'group without (alertname, alertstate, severity) (ALERTS{alertname="OpenClawStoreFallbackFailing"})', eval_time: 45s}
      - {<<: *only, expr: *fallback}

  - name: KV is judged by its failures, and Redis by its latency
    interval: 1m
    input_series:
      - *n1
      - *old
      # n1 fails one call in each half of the window. old has a failing Redis, and a slow KV.
      - {series: 'openclaw_store_operations_total{job="edge",instance="n1",store="kv",op="put",result="failed"}', values: '0 1x4 2x3'}
      - {series: 'openclaw_store_operations_total{job="old",instance="n1",store="redis",op="put",result="failed"}', values: '0+1x9'}
      - {series: 'openclaw_store_operation_duration_seconds_bucket{job="old",instance="n1",store="kv",op="put",le="2"}', values: '0x9'}
      - {series: 'openclaw_store_operation_duration_seconds_bucket{job="old",instance="n1",store="kv",op="put",le="+Inf"}', values: '0+1x9'}
    promql_expr_test:
      - {<<: *only, expr: 'group without (alertname, alertstate, severity, store) (ALERTS{alertname="OpenClawStoreDegraded"})', eval_time: 9m}

  - name: banned requests count on neither side of the share of denials
    interval: 15s
    input_series:
      - *n1
      - *n2
      # Bans deny 80% on both nodes. n1 also denies a tenth of the rest.
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/check",status="200"}', values: '0+180x4'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/check",status="429"}', values: '0+820x4'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="trap",reason="rate_limited"}', values: '0+800x4'}
      - {series: 'openclaw_token_bucket_counted_total{job="edge",instance="n1",bucket="trap"}', values: '2x4'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n2",route="/v1/check",status="200"}', values: '0+200x4'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n2",route="/v1/check",status="429"}', values: '0+800x4'}
      - {series: 'openclaw_denials_total{job="edge",instance="n2",bucket="trap",reason="rate_limited"}', values: '0+800x4'}
      - {series: 'openclaw_token_bucket_counted_total{job="edge",instance="n2",bucket="trap"}', values: '2x4'}
    promql_expr_test:
      - {<<: *only, expr: 'group without (alertname, alertstate, severity) (ALERTS{alertname="OpenClawTokenBucketRejectionSpike"})'}

  - name: a region is cut off only from a majority of its own cluster that was scraped a minute ago
    interval: 15s
    input_series:
      - {series: 'openclaw:node:cut_off{job="edge",edge_cluster="b",region="eu"}', values: '-1'}
      - {series: 'openclaw:node:cut_off{job="old",edge_cluster="a",region="eu"}', values: '-1'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n2"}', values: '-1x10'}
      - {series: 'openclaw_cluster_spare_voters{job="old",instance="n1"}', values: '-1x10'}
      # The majority of cluster a is scraped only at 15s. us follows eu at 2m, and ap at 2m30s.
      - {series: 'openclaw:node:in_majority{job="edge",instance="n1",edge_cluster="a"}', values: '0'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '_ 0 stale'}
      - {series: 'openclaw:node:cut_off{job="edge",edge_cluster="a",region="eu"}', values: '-1'}
      - {series: 'openclaw:node:cut_off{job="edge",edge_cluster="a",region="us"}', values: '_x8 -1'}
      - {series: 'openclaw:node:cut_off{job="edge",edge_cluster="a",region="ap"}', values: '_x10 -1'}
    promql_expr_test:
      - {expr: &cutOff 'group by (job, edge_cluster) (ALERTS{alertname="OpenClawRegionCutOff",alertstate="firing"})', eval_time: 1m15s}
      - {<<: *a, expr: *cutOff, eval_time: 1m30s}
      - {<<: *one, expr: 'count(ALERTS{alertname="OpenClawRegionCutOff",region="us"})', eval_time: 2m}
      - {expr: 'ALERTS{alertname="OpenClawRegionCutOff",region="ap"}', eval_time: 2m30s}
      - {expr: &lost 'group by (job, edge_cluster) (ALERTS{alertname="OpenClawMajorityLost",alertstate="firing"})', eval_time: 0s}
      - expr: *lost
        eval_time: 15s
        exp_samples: [{labels: '{job="edge",edge_cluster="b"}', value: 1}, {labels: '{job="old",edge_cluster="a"}', value: 1}]
