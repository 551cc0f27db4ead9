# Two clusters under one job, as two namespaces of Kubernetes are: a of three nodes, b of two with other
# limits. Both are well until 5m: no rule may even become pending. Then b is split, and not all of a hear of
# a reload: of each limit one node is odd, with more or with less. n3 fails three scrapes.
rule_files: [../rules/recording.yml, ../rules/buckets.yml, ../rules/cluster.yml]
group_eval_order: [openclaw-recording, openclaw-buckets, openclaw-cluster] # as they are evaluated in any order otherwise
evaluation_interval: 15s

tests:
  - name: two clusters of one job
    interval: 15s
    input_series:
      - {series: 'up{job="edge",instance="n1"}', values: '1x80'}
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1",cluster="a"}', values: '1x80'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1",cluster="a"}', values: '1x80'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1",cluster="a"}', values: '1x80'}
      - {series: 'openclaw_build_info{job="edge",instance="n4",node="edge-1",region="eu",version="1",cluster="b"}', values: '1x80'}
      - {series: 'openclaw_build_info{job="edge",instance="n5",node="edge-2",region="us",version="1",cluster="b"}', values: '1x80'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n1",state="alive"}', values: '3x80'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n2",state="alive"}', values: '3x80'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n3",state="alive"}', values: '3x80'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n4",state="alive"}', values: '2x19 1x60'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n5",state="alive"}', values: '2x19 1x60'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n1",bucket="rate"}', values: '10x19 20x60'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n2",bucket="rate"}', values: '10x20 20x59'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n3",bucket="rate"}', values: '10x26 stale stale stale 10x50'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n4",bucket="rate"}', values: '70x80'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n5",bucket="rate"}', values: '70x80'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n1",bucket="more"}', values: '10x19 20x60'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n2",bucket="more"}', values: '10x80'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n3",bucket="more"}', values: '10x80'}
      - {series: 'openclaw_token_bucket_capacity_tokens{job="edge",instance="n1",bucket="size"}', values: '100x19 200x60'}
      - {series: 'openclaw_token_bucket_capacity_tokens{job="edge",instance="n2",bucket="size"}', values: '100x20 200x59'}
      - {series: 'openclaw_token_bucket_capacity_tokens{job="edge",instance="n3",bucket="size"}', values: '100x26 stale stale stale 100x50'}
      - {series: 'openclaw_token_bucket_capacity_tokens{job="edge",instance="n4",bucket="size"}', values: '700x80'}
      - {series: 'openclaw_token_bucket_capacity_tokens{job="edge",instance="n5",bucket="size"}', values: '700x80'}
      - {series: 'openclaw_token_bucket_capacity_tokens{job="edge",instance="n1",bucket="most"}', values: '100x19 200x60'}
      - {series: 'openclaw_token_bucket_capacity_tokens{job="edge",instance="n2",bucket="most"}', values: '100x80'}
      - {series: 'openclaw_token_bucket_capacity_tokens{job="edge",instance="n3",bucket="most"}', values: '100x80'}
      # Another job has a cluster and limits of the same names.
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1",cluster="a"}', values: '1x80'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="old",instance="n1",bucket="rate"}', values: '77x80'}
      - {series: 'openclaw_token_bucket_capacity_tokens{job="old",instance="n1",bucket="size"}', values: '55x80'}
    promql_expr_test:
      - {expr: 'group by (alertname, cluster, node) (ALERTS{alertname!="OpenClawWatchdog"})', eval_time: 4m45s}
      - {expr: 'ALERTS{alertname="OpenClawNodesDisagree",alertstate="firing"}', eval_time: 8m35s}
      - expr: 'group without (alertstate, job) (ALERTS{alertname!="OpenClawWatchdog",alertstate="firing"})'
        eval_time: 10m20s
        exp_samples:
          - {labels: '{alertname="OpenClawClusterSplit",instance="n4",node="edge-1",region="eu",cluster="b",edge_cluster="b",severity="critical"}', value: 1}
          - {labels: '{alertname="OpenClawClusterSplit",instance="n5",node="edge-2",region="us",cluster="b",edge_cluster="b",severity="critical"}', value: 1}
          - {labels: '{alertname="OpenClawNodesDisagree",instance="n1",node="edge-1",region="eu",cluster="a",bucket="more",severity="warning"}', value: 1}
          - {labels: '{alertname="OpenClawNodesDisagree",instance="n1",node="edge-1",region="eu",cluster="a",bucket="most",severity="warning"}', value: 1}
          - {labels: '{alertname="OpenClawNodesDisagree",instance="n3",node="edge-3",region="ap",cluster="a",bucket="rate",severity="warning"}', value: 1}
          - {labels: '{alertname="OpenClawNodesDisagree",instance="n3",node="edge-3",region="ap",cluster="a",bucket="size",severity="warning"}', value: 1}
