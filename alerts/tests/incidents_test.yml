# What TestRecordedSituations does not show: exact delays and texts, and several clusters in one job. Trouble begins at 5m.
# Cluster b is healthy, and shares the job and the names of cluster a.
rule_files: [../rules/recording.yml, ../rules/buckets.yml, ../rules/cluster.yml, ../rules/majority.yml, ../rules/stores.yml, ../rules/strict.yml]
group_eval_order: [openclaw-recording, openclaw-buckets, openclaw-cluster, openclaw-majority, openclaw-stores, openclaw-strict]
evaluation_interval: 15s

tests:
  - name: a region is cut off
    interval: 15s
    input_series:
      # For 20 minutes. The majority is scraped before the repair shows there.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="a"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",cluster="a"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="m1",node="edge-1",region="eu",cluster="b"}', values: '1x120'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="m1"}', values: '1x120'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="m1"}', values: '0x120'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '1x19 -1x79 1x20'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '0x19 2x79 0x20'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n2"}', values: '1x19 0x80 1x19'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n2"}', values: '0x19 1x80 0x19'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n3"}', values: '1x19 0x80 1x19'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n3"}', values: '0x19 1x80 0x19'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n1",state="alive"}', values: '3x19 1x79 3x20'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n2",state="alive"}', values: '3x19 2x79 3x20'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n3",state="alive"}', values: '3x19 2x79 3x20'}
      - {series: 'openclaw_exporter_split_groups{job="exporter",instance="x"}', values: '1x19 2x79 1x20'}
      - {series: 'openclaw_exporter_node_group{job="exporter",instance="x",node="edge-1"}', values: '1x120'}
    promql_expr_test:
      - expr: &ever 'group without (alertstate) (last_over_time(ALERTS{alertname!="OpenClawWatchdog",alertstate="firing"}[1h]))'
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="OpenClawRegionCutOff",job="edge",edge_cluster="a",region="eu",severity="critical"}', value: 1}
          - {labels: '{alertname="OpenClawClusterSplit",job="edge",edge_cluster="a",cluster="a",instance="n1",node="edge-1",region="eu",severity="critical"}', value: 1}
          - {labels: '{alertname="OpenClawClusterSplit",job="edge",edge_cluster="a",cluster="a",instance="n2",node="edge-2",region="us",severity="critical"}', value: 1}
          - {labels: '{alertname="OpenClawClusterSplit",job="edge",edge_cluster="a",cluster="a",instance="n3",node="edge-3",region="ap",severity="critical"}', value: 1}
      - {expr: 'count(ALERTS{alertname="OpenClawRegionCutOff",alertstate="firing"})', eval_time: 6m5s}
      - {expr: 'count(ALERTS{alertname="OpenClawRegionCutOff",alertstate="firing"})', eval_time: 6m35s, exp_samples: [{labels: '{}', value: 1}]}
    alert_rule_test:
      - eval_time: 10m
        alertname: OpenClawRegionCutOff
        exp_alerts:
          - exp_labels: {job: edge, edge_cluster: a, region: eu, severity: critical}
            exp_annotations:
              summary: "Network partition in region eu: nodes are cut off from the majority"
              description: "In region eu, these nodes of cluster a are running, but cannot reach its majority: edge-1. They do not refill quorum limits, and deny requests to strict limits. Repair the network, and do not restart them."
              promised: 1m30s
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawregioncutoff

  - name: the majority is lost
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="m1",node="edge-1",region="eu",cluster="b"}', values: '1x120'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="m1"}', values: '1x120'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="m1"}', values: '0x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="a"}', values: '1x19 stale'}
      - {series: 'up{job="edge",instance="n2"}', values: '1x19 0x100'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n2"}', values: '1x19 stale'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n2"}', values: '0x19 stale'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",cluster="a"}', values: '1x19 stale'}
      - {series: 'up{job="edge",instance="n3"}', values: '1x19 0x100'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n3"}', values: '1x19 stale'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n3"}', values: '0x19 stale'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '1x19 -1x100'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '0x19 2x100'}
    promql_expr_test:
      - expr: *ever
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="OpenClawMajorityLost",job="edge",edge_cluster="a",severity="critical"}', value: 1}
          - {labels: '{alertname="OpenClawNodeDown",job="edge",edge_cluster="a",instance="n2",node="edge-2",region="us",severity="warning"}', value: 1}
          - {labels: '{alertname="OpenClawNodeDown",job="edge",edge_cluster="a",instance="n3",node="edge-3",region="ap",severity="warning"}', value: 1}
      - {expr: 'count(ALERTS{alertname="OpenClawMajorityLost",alertstate="firing"})', eval_time: 6m5s}
      - {expr: 'count(ALERTS{alertname="OpenClawMajorityLost",alertstate="firing"})', eval_time: 6m35s, exp_samples: [{labels: '{}', value: 1}]}

  - name: a voter is down, and no peer reports its region as unreachable
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="a"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="m1",node="edge-1",region="eu",cluster="b"}', values: '1x120'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="m1"}', values: '1x120'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="m1"}', values: '0x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",cluster="a"}', values: '1x19 stale'}
      - {series: 'up{job="edge",instance="n3"}', values: '1x19 0x100'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n3"}', values: '1x19 stale'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n3"}', values: '0x19 stale'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '1x19 0x100'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '0x19 1x100'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n2"}', values: '1x19 0x100'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n2"}', values: '0x19 1x100'}
    promql_expr_test:
      - expr: *ever
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="OpenClawNoSpareVoter",job="edge",edge_cluster="a",severity="warning"}', value: 1}
          - {labels: '{alertname="OpenClawMajorityAtRisk",job="edge",edge_cluster="a",severity="critical"}', value: 1}
          - {labels: '{alertname="OpenClawNodeDown",job="edge",edge_cluster="a",instance="n3",node="edge-3",region="ap",severity="warning"}', value: 1}
      - {expr: 'count(ALERTS{alertname="OpenClawNoSpareVoter",alertstate="firing"})', eval_time: 7m35s}
      - {expr: 'count(ALERTS{alertname="OpenClawNoSpareVoter",alertstate="firing"})', eval_time: 8m5s, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: 'count(ALERTS{alertname="OpenClawMajorityAtRisk",alertstate="firing"})', eval_time: 19m35s}
      - {expr: 'count(ALERTS{alertname="OpenClawMajorityAtRisk",alertstate="firing"})', eval_time: 20m5s, exp_samples: [{labels: '{}', value: 1}]}
    alert_rule_test:
      - eval_time: 21m
        alertname: OpenClawMajorityAtRisk
        exp_alerts:
          - exp_labels: {job: edge, edge_cluster: a, severity: critical}
            exp_annotations:
              summary: "Cluster a has been one failure away from losing its majority for 15 minutes"
              description: "Voters of cluster a are missing or impaired. edge-3 in region ap is down. Do not stop another node. Run openclaw-edge members for the cause."
              promised: 15m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmajorityatrisk

  - name: a voter gets no log
    interval: 15s
    input_series:
      # For ten minutes. Cluster b has five voters, and can spare another one.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x120'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '1x19 0x39 1x60'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '0x19 1x39 0x60'}
      - {series: 'openclaw_cluster_member_stopped{job="edge",instance="n1",peer="edge-2"}', values: '0x120'}
      - {series: 'openclaw_build_info{job="edge",instance="m1",node="edge-1",region="eu",cluster="b"}', values: '1x120'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="m1"}', values: '2x19 1x100'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="m1"}', values: '0x19 1x100'}
    promql_expr_test:
      - expr: *ever
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="OpenClawNoSpareVoter",job="edge",edge_cluster="a",severity="warning"}', value: 1}

  - name: the fallback is dead
    interval: 15s
    input_series:
      # n2 has lost KV too, and the Redis of n3 has recovered.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="a"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",cluster="a"}', values: '1x120'}
      - {series: 'openclaw_store_healthy{job="edge",instance="n1",store="kv"}', values: '1x120'}
      - {series: 'openclaw_store_healthy{job="edge",instance="n1",store="redis"}', values: '1x19 0x100'}
      - {series: 'openclaw_reconcile_runs_total{job="edge",instance="n1",result="failed"}', values: '0x19 1x7 2x92'}
      - {series: 'openclaw_store_healthy{job="edge",instance="n2",store="kv"}', values: '1x19 0x100'}
      - {series: 'openclaw_store_healthy{job="edge",instance="n2",store="redis"}', values: '1x19 0x100'}
      - {series: 'openclaw_reconcile_runs_total{job="edge",instance="n2",result="failed"}', values: '0x19 1x7 2x92'}
      - {series: 'openclaw_store_healthy{job="edge",instance="n3",store="kv"}', values: '1x120'}
      - {series: 'openclaw_store_healthy{job="edge",instance="n3",store="redis"}', values: '1x19 0x1 1x98'}
      - {series: 'openclaw_reconcile_runs_total{job="edge",instance="n3",result="failed"}', values: '0x19 1 2x99'}
    promql_expr_test:
      - expr: *ever
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="OpenClawStoreFallbackFailing",job="edge",edge_cluster="a",instance="n1",node="edge-1",region="eu",severity="warning"}', value: 1}
      - {expr: 'count(ALERTS{alertname="OpenClawStoreFallbackFailing",alertstate="firing"})', eval_time: 6m50s}
      - {expr: 'count(ALERTS{alertname="OpenClawStoreFallbackFailing",alertstate="firing"})', eval_time: 7m5s, exp_samples: [{labels: '{}', value: 1}]}

  - name: a banned scanner hides no spike
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x120'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/check",status="200"}', values: '0+90x120'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/check",status="429"}', values: '0+460x120'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="trap",reason="rate_limited"}', values: '0+450x120'}
      - {series: 'openclaw_token_bucket_counted_total{job="edge",instance="n1",bucket="trap"}', values: '2x120'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="api",reason="rate_limited"}', values: '0+10x120'}
    promql_expr_test:
      - expr: *ever
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="OpenClawTokenBucketRejectionSpike",job="edge",edge_cluster="a",instance="n1",node="edge-1",region="eu",severity="warning"}', value: 1}

  - name: a slow restart and a missed scrape
    interval: 15s
    input_series:
      # A peer is stopped for four minutes. Cluster b is a lone node.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x25 stale 1x93'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '1x19 0x5 stale 0x8 1x84'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '0x19 1x5 stale 1x8 0x84'}
      - {series: 'openclaw_cluster_member_stopped{job="edge",instance="n1",peer="edge-2"}', values: '0x19 1x5 stale 1x8 0x84'}
      - {series: 'openclaw_build_info{job="edge",instance="m1",node="edge-1",region="eu",cluster="b"}', values: '1x120'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="m1"}', values: '0x120'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="m1"}', values: '0x120'}
    promql_expr_test:
      - expr: *ever
        eval_time: 30m

  - name: a voter is still missing after a partition
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x60'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '1x19 -1x19 0x20'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '0x19 2x19 1x20'}
    promql_expr_test:
      - {expr: 'count(openclaw:cluster:no_spare_voter)', eval_time: 11m35s}
      - {expr: 'count(openclaw:cluster:no_spare_voter)', eval_time: 12m5s, exp_samples: [{labels: '{}', value: 1}]}

  - name: the majority is lost after a region
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x120'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '1x19 0x69 -1x30'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '0x19 1x69 2x30'}
    promql_expr_test:
      - expr: 'min(min_over_time((count(ALERTS{alertname=~"OpenClawMajorityAtRisk|OpenClawMajorityLost",alertstate="firing"}) or vector(0))[8m:15s]))'
        eval_time: 29m
        exp_samples: [{labels: '{}', value: 1}]

  - name: a partition returns
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x50'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '1x19 -1x11 1x8 -1x9'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '0x19 2x11 0x8 2x9'}
    promql_expr_test:
      - {expr: 'count(openclaw:node:cut_off)', eval_time: 10m20s}
      - {expr: 'count(openclaw:node:cut_off)', eval_time: 11m20s, exp_samples: [{labels: '{}', value: 1}]}

  - name: a node keeps losing its majority
    interval: 15s
    input_series:
      # For 45 s of each minute. The target of the same name in another job has lost it twice, for 30 s.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x40'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '1x19 -1x2 1 -1x2 1x13'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '0x19 2x2 0 2x2 0x13'}
      - {series: 'openclaw_build_info{job="other",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x40'}
      - {series: 'openclaw_cluster_spare_voters{job="other",instance="n1"}', values: '0x19 -1x1 0x1 -1x1 0x14'}
      - {series: 'openclaw_cluster_impaired_voters{job="other",instance="n1"}', values: '1x19 2x1 1x1 2x1 1x14'}
    promql_expr_test:
      - {expr: 'openclaw:node:cut_off', eval_time: 6m5s}
      - expr: '{__name__=~"openclaw:node:unstable|openclaw:node:cut_off|openclaw:node:in_majority"}'
        eval_time: 6m20s
        exp_samples:
          - {labels: 'openclaw:node:unstable{job="edge",instance="n1",region="eu",edge_cluster="a"}', value: 75}
          - {labels: 'openclaw:node:cut_off{job="edge",instance="n1",node="edge-1",region="eu",edge_cluster="a"}', value: -1}
          - {labels: 'openclaw:node:in_majority{job="other",instance="n1",node="edge-1",region="eu",edge_cluster="a"}', value: 0}
      - {expr: 'openclaw:node:cut_off', eval_time: 6m50s}

  - name: a node loses its majority briefly but often
    interval: 15s
    input_series:
      # For 30 s of every 105 s, so it is never unstable. In between, it has no spare voter.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x60'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '0x19 -1x1 0x4 -1x1 0x4 -1x1 0x4 -1x1 0x4 -1x1 0x4 -1x1 0x4'}
      - {series: 'openclaw_cluster_impaired_voters{job="edge",instance="n1"}', values: '1x60'}
    promql_expr_test:
      - {expr: 'count(openclaw:node:cut_off)', eval_time: 12m20s}
      - {expr: 'count(openclaw:node:cut_off)', eval_time: 13m50s, exp_samples: [{labels: '{}', value: 1}]}

  - name: the pods of one cluster are gone
    interval: 15s
    input_series:
      # Cluster b is renamed to c. Another job has a cluster a too.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x19 stale'}
      - {series: 'openclaw_build_info{job="edge",instance="m1",node="edge-1",region="eu",cluster="b"}', values: '1x19 stale'}
      - {series: 'openclaw_build_info{job="edge",instance="m1",node="edge-1",region="eu",cluster="c"}', values: '_x20 1x20'}
      - {series: 'openclaw_build_info{job="other",instance="o1",node="edge-1",region="eu",cluster="a"}', values: '1x40'}
    promql_expr_test:
      - {expr: *ever, eval_time: 8m, exp_samples: [{labels: '{alertname="OpenClawAbsent",job="edge",edge_cluster="a",severity="critical"}', value: 1}]}

  - name: a link is broken
    interval: 15s
    input_series:
      # n3 relays between n1 and n2. Another job has a target of the same name, whose peers have crashed.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x40'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n1",state="alive"}', values: '3x19 2x20'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="eu",cluster="a"}', values: '1x40'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n2",state="alive"}', values: '3x19 2x20'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="eu",cluster="a"}', values: '1x40'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n3",state="alive"}', values: '3x40'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n1",state="unreachable"}', values: '0x19 1x20'}
      - {series: 'openclaw_build_info{job="other",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x40'}
      - {series: 'openclaw_cluster_members{job="other",instance="n1",state="unreachable"}', values: '0x19 2x20'}
      - {series: 'openclaw_cluster_spare_voters{job="other",instance="n1"}', values: '1x19 -1x20'}
      - {series: 'openclaw_cluster_impaired_voters{job="other",instance="n1"}', values: '0x19 2x20'}
    promql_expr_test:
      - expr: 'group by (alertname, job) (ALERTS{alertname=~"OpenClawClusterSplit|OpenClawMembersMissing|OpenClawMajorityLost"})'
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="OpenClawMembersMissing",job="other"}', value: 1}
          - {labels: '{alertname="OpenClawMajorityLost",job="other"}', value: 1}

  - name: a CDN is banned
    interval: 15s
    input_series:
      # Bans deny six requests a second in one job, and four in the other.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x20'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/check",status="429"}', values: '0+90x20'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="trap",reason="rate_limited"}', values: '0+90x20'}
      - {series: 'openclaw_token_bucket_counted_total{job="edge",instance="n1",bucket="trap"}', values: '2x20'}
      - {series: 'openclaw_build_info{job="other",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x20'}
      - {series: 'openclaw_http_requests_total{job="other",instance="n1",route="/v1/check",status="429"}', values: '0+60x20'}
      - {series: 'openclaw_denials_total{job="other",instance="n1",bucket="trap",reason="rate_limited"}', values: '0+60x20'}
      - {series: 'openclaw_token_bucket_counted_total{job="other",instance="n1",bucket="trap"}', values: '2x20'}
    promql_expr_test:
      - {expr: 'group by (job) (ALERTS{alertname="OpenClawTokenBucketRejectionSpike"})', eval_time: 5m, exp_samples: [{labels: '{job="edge"}', value: 1}]}

  - name: KV fails after the fallback
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x30'}
      - {series: 'openclaw_store_healthy{job="edge",instance="n1",store="kv"}', values: '1x19 0x10'}
      - {series: 'openclaw_store_healthy{job="edge",instance="n1",store="redis"}', values: '0x30'}
      - {series: 'openclaw_reconcile_runs_total{job="edge",instance="n1",result="failed"}', values: '0 1 2x28'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="OpenClawStoreFallbackFailing"})', eval_time: 5m35s, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: 'count(ALERTS{alertname="OpenClawStoreFallbackFailing"})', eval_time: 7m30s, exp_samples: [{labels: '{}', value: 1}]}

  - name: a region is lost
    interval: 15s
    input_series:
      # Cluster b can spare another voter, and its region does not return.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x80'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="n1"}', values: '1x19 0x19 1x40'}
      - {series: 'openclaw_cluster_region_unreachable{job="edge",instance="n1",peer_region="ap"}', values: '0x19 1x19 0x40'}
      - {series: 'openclaw_cluster_region_unreachable{job="edge",instance="n1",peer_region="us"}', values: '0x80'}
      - {series: 'openclaw_build_info{job="edge",instance="m1",node="edge-1",region="eu",cluster="b"}', values: '1x80'}
      - {series: 'openclaw_cluster_spare_voters{job="edge",instance="m1"}', values: '2x19 1x60'}
      - {series: 'openclaw_cluster_region_unreachable{job="edge",instance="m1",peer_region="ap"}', values: '0x19 1x60'}
    promql_expr_test:
      - {expr: &lost 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawRegionLost",alertstate="firing"})', eval_time: 7m20s}
      - expr: *lost
        eval_time: 7m35s
        exp_samples: &ap
          - {labels: '{job="edge",edge_cluster="a",region="ap",severity="critical"}', value: 1}
          - &b {labels: '{job="edge",edge_cluster="b",region="ap",severity="critical"}', value: 1}
      - {expr: *lost, eval_time: 13m50s, exp_samples: *ap}
      - {expr: *lost, eval_time: 14m20s, exp_samples: [*b]}

  - name: stores are degraded
    interval: 15s
    input_series:
      # n1 is just above both thresholds, and n2 just below. The KV of n3 had one outage of two minutes.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x80'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="a"}', values: '1x80'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",cluster="a"}', values: '1x80'}
      - {series: 'openclaw_store_operations_total{job="edge",instance="n1",store="kv",op="put",result="ok"}', values: '0+8x80'}
      - {series: 'openclaw_store_operations_total{job="edge",instance="n1",store="kv",op="put",result="failed"}', values: '0+1x80'}
      - {series: 'openclaw_store_operations_total{job="edge",instance="n2",store="kv",op="put",result="ok"}', values: '0+10x80'}
      - {series: 'openclaw_store_operations_total{job="edge",instance="n2",store="kv",op="put",result="failed"}', values: '0+1x80'}
      - {series: 'openclaw_store_operations_total{job="edge",instance="n3",store="kv",op="put",result="ok"}', values: '0+8x80'}
      - {series: 'openclaw_store_operations_total{job="edge",instance="n3",store="kv",op="put",result="failed"}', values: '0x19 0+8x8 64x51'}
      - {series: 'openclaw_store_operation_duration_seconds_bucket{job="edge",instance="n1",store="redis",op="put",le="1"}', values: '0+4x80'}
      - {series: 'openclaw_store_operation_duration_seconds_bucket{job="edge",instance="n1",store="redis",op="put",le="2"}', values: '0+10x80'}
      - {series: 'openclaw_store_operation_duration_seconds_bucket{job="edge",instance="n1",store="redis",op="put",le="+Inf"}', values: '0+10x80'}
      - {series: 'openclaw_store_operation_duration_seconds_bucket{job="edge",instance="n2",store="redis",op="put",le="1"}', values: '0+6x80'}
      - {series: 'openclaw_store_operation_duration_seconds_bucket{job="edge",instance="n2",store="redis",op="put",le="2"}', values: '0+10x80'}
      - {series: 'openclaw_store_operation_duration_seconds_bucket{job="edge",instance="n2",store="redis",op="put",le="+Inf"}', values: '0+10x80'}
    promql_expr_test:
      - {expr: &degraded 'group without (alertname, alertstate) (last_over_time(ALERTS{alertname="OpenClawStoreDegraded",alertstate="firing"}[1h]))', eval_time: 3m5s}
      - expr: *degraded
        eval_time: 3m20s
        exp_samples: [&redis {labels: '{job="edge",edge_cluster="a",instance="n1",node="edge-1",region="eu",store="redis",severity="warning"}', value: 1}]
      - expr: *degraded
        eval_time: 20m
        exp_samples: [*redis, {labels: '{job="edge",edge_cluster="a",instance="n1",node="edge-1",region="eu",store="kv",severity="warning"}', value: 1}]

  - name: Prometheus restarts with new rules
    interval: 15s
    input_series:
      # What the previous rules recorded last, with other labels. It stays visible for five minutes.
      - {series: 'openclaw:node:info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1'}
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '_ 1x12'}
      - {series: 'openclaw_ready{job="edge",instance="n1"}', values: '_ 0x12'}
    promql_expr_test:
      - expr: *ever
        eval_time: 3m
        exp_samples: [{labels: '{alertname="OpenClawNotReady",job="edge",edge_cluster="a",instance="n1",node="edge-1",region="eu",severity="critical"}', value: 1}]
