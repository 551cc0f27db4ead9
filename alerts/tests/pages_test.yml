# What TestGeneratedSituations does not show of the alerts about callers, failover and renamed jobs: thresholds,
# exact delays, and neighbors that must not be mixed up. Trouble begins at 5m.
rule_files: [../rules/recording.yml, ../rules/buckets.yml, ../rules/callers.yml, ../rules/cluster.yml]
group_eval_order: [openclaw-recording, openclaw-buckets, openclaw-callers, openclaw-cluster]
evaluation_interval: 15s

tests:
  - name: every front end counts as serving
    interval: 15s
    input_series:
      # n1 has a group of two limits, and n2 is embedded. The scrapes of m1 end at 2m.
      - &n1 {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x80'}
      - &n2 {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",cluster="a"}', values: '1x80'}
      - &m1 {series: 'openclaw_build_info{job="edge",instance="m1",node="edge-1",region="eu",cluster="b"}', values: '1x80'}
      - &o1 {series: 'openclaw_build_info{job="other",instance="n1",node="old-1",region="eu",cluster="a"}', values: '1x80'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/check",status="200"}', values: '0+15x20'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/check",status="429"}', values: '0+900x20'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/readyz",status="200"}', values: '0+900x20'}
      - {series: 'openclaw_envoy_requests_total{job="edge",instance="n1",result="ok"}', values: '0+30x20'}
      - {series: 'openclaw_envoy_requests_total{job="edge",instance="n1",result="over_limit"}', values: '0+900x20'}
      - {series: 'openclaw_redis_requests_total{job="edge",instance="n1",command="take",result="ok"}', values: '0+60x20'}
      - {series: 'openclaw_redis_requests_total{job="edge",instance="n1",command="take",result="denied"}', values: '0+900x20'}
      - {series: 'openclaw_redis_requests_total{job="edge",instance="n1",command="ping",result="ok"}', values: '0+900x20'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="user",result="allowed"}', values: '0+90x20'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="org",result="allowed"}', values: '0+90x20'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n2",bucket="user",result="allowed"}', values: '0+120x20'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n2",bucket="user",result="backup"}', values: '0+240x20'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n2",bucket="user",result="rejected"}', values: '0+900x20'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="m1",route="/v1/check",status="200"}', values: '0+15x8 stale'}
      - {series: 'openclaw_http_requests_total{job="other",instance="n1",route="/v1/check",status="200"}', values: '0+45x20'}
      - {series: 'openclaw_build_info{namespace="limits",job="pods",instance="p1",node="edge-1",region="eu",cluster="a"}', values: '1x20'}
      - {series: 'openclaw_envoy_requests_total{namespace="limits",job="pods",instance="p1",result="ok"}', values: '0+30x20'}
    promql_expr_test:
      - expr: ceil(openclaw:cluster:served_rate{edge_cluster="b"})
        eval_time: 3m35s
        exp_samples: [{labels: '{job="edge",edge_cluster="b"}', value: 1}]
      - expr: round(openclaw:cluster:served_rate)
        eval_time: 4m20s
        exp_samples:
          - {labels: '{job="edge",edge_cluster="a"}', value: 31}
          - {labels: '{job="other",edge_cluster="a"}', value: 3}
          - {labels: '{namespace="limits",job="pods",edge_cluster="a"}', value: 2}

  - name: most requests are denied
    interval: 15s
    input_series:
      # Cluster a serves 1 a second and denies 4.6, until 10m. Cluster b denies 4.4. The other job has a burst.
      - *n1
      - *n2
      - *m1
      - *o1
      - &serves1 {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="api",result="allowed"}', values: '0+15x80'}
      - {series: 'openclaw_denials_spread_total{job="edge",instance="n1",cause="limit"}', values: '0x19 39+39x19 780x40'}
      - {series: 'openclaw_denials_spread_total{job="edge",instance="n2",cause="limit"}', values: '0x19 30+30x19 600x40'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="api",reason="rate_limited"}', values: '0+39x80'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="login",reason="rate_limited"}', values: '0+1x80'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="m1",bucket="api",result="allowed"}', values: '0+15x80'}
      - {series: 'openclaw_denials_spread_total{job="edge",instance="m1",cause="limit"}', values: '0x19 66+66x60'}
      - {series: 'openclaw_denials_spread_total{job="edge",instance="m1",cause="ban"}', values: '0x19 900+900x60'}
      - {series: 'openclaw_denials_total{job="edge",instance="m1",bucket="search",reason="rate_limited"}', values: '0+66x80'}
      - {series: 'openclaw_token_bucket_takes_total{job="other",instance="n1",bucket="api",result="allowed"}', values: '0+15x80'}
      - {series: 'openclaw_denials_spread_total{job="other",instance="n1",cause="limit"}', values: '0x19 9000+9000x2 27001+1x57'}
    promql_expr_test:
      - {expr: &denied 'group by (job, edge_cluster) (ALERTS{alertname="OpenClawMostRequestsDenied",alertstate="firing"})', eval_time: 7m20s}
      - {expr: *denied, eval_time: 13m50s, exp_samples: &a [{labels: '{job="edge",edge_cluster="a"}', value: 1}]}
      - {expr: *denied, eval_time: 14m20s}
    alert_rule_test:
      - eval_time: 7m50s
        alertname: OpenClawMostRequestsDenied
        exp_alerts:
          - exp_labels: {job: edge, edge_cluster: a, severity: critical}
            exp_annotations:
              summary: "Cluster a denies most requests, of many callers"
              description: "Cluster a denies over 80% of its requests, not counting bans, lockouts, blocks and the ten most denied keys. Limit with the most denials: api. If the limits were just edited, undo that. Run openclaw-edge denials."
              promised: 3m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmostrequestsdenied

  - name: low refill switches failover, and explains the denials of its node
    interval: 15s
    input_series:
      # The refill of n1 is low from the start, and it restarts at 5m. The other job exports no start time.
      - *n1
      - *n2
      - *m1
      - *o1
      - *serves1
      - {series: 'openclaw_token_bucket_refill_rate{job="edge",instance="n1",bucket="api"}', values: '0x29 10x10'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n1",bucket="api"}', values: '10x40'}
      - {series: 'openclaw_token_bucket_refill_rate{job="edge",instance="n1",bucket="login"}', values: '0x29 10x10'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n1",bucket="login"}', values: '10x40'}
      - {series: 'process_start_time_seconds{job="edge",instance="n1"}', values: '7x16 stale _x2 290x20'}
      - {series: 'process_start_time_seconds{job="edge",instance="n2"}', values: '8x40'}
      - {series: 'openclaw_denials_spread_total{job="edge",instance="n1",cause="limit"}', values: '0+900x29 26100x10'}
      - {series: 'openclaw_token_bucket_takes_total{job="other",instance="n1",bucket="api",result="allowed"}', values: '0+15x40'}
      - {series: 'openclaw_denials_spread_total{job="other",instance="n1",cause="limit"}', values: '0+900x40'}
      - {series: 'openclaw_build_info{job="other",instance="o2",node="old-2",region="eu",cluster="c"}', values: '1x40'}
      - {series: 'openclaw_token_bucket_refill_rate{job="other",instance="o2",bucket="api"}', values: '0x40'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="other",instance="o2",bucket="api"}', values: '10x40'}
    promql_expr_test:
      - {expr: &failover 'group without (alertname) (ALERTS{alertname="OpenClawFailover"})', eval_time: 50s}
      - &on
        expr: *failover
        eval_time: 1m20s
        exp_samples:
          - {labels: '{alertstate="firing",node="edge-1",failover_cluster="a",started="7",failover="backup",severity="none"}', value: 1}
          - &old2 {labels: '{alertstate="firing",node="old-2",failover_cluster="c",started="0",failover="backup",severity="none"}', value: 1}
      - {<<: *on, eval_time: 4m50s}
      - expr: *failover
        eval_time: 5m5s
        exp_samples: [{labels: '{alertstate="firing",node="edge-1",failover_cluster="a",started="290",failover="backup",severity="none"}', value: 1}, *old2]
      - {expr: *failover, eval_time: 8m20s, exp_samples: [*old2]}
      - {expr: *denied, eval_time: 7m, exp_samples: [{labels: '{job="other",edge_cluster="a"}', value: 1}]}

  - name: most callers are rejected
    interval: 15s
    input_series:
      # Cluster a serves 1 a second instead of 20, and rejects 4.6. Cluster b rejects 4.4. In the other job,
      # one client floods with a wrong token, and a third of the callers are still there.
      - *n1
      - *n2
      - *m1
      - *o1
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="api",result="allowed"}', values: '0+300x19 5715+15x140'}
      - {series: 'openclaw_callers_rejections_total{job="edge",instance="n1",cause="token"}', values: '0x19 39+39x140'}
      - {series: 'openclaw_callers_rejections_total{job="edge",instance="n2",cause="token"}', values: '0x19 30+30x140'}
      - {series: 'openclaw_callers_rejections_total{job="edge",instance="n1",cause="tls"}', values: '0+1x160'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="m1",bucket="api",result="allowed"}', values: '0+300x19 5715+15x140'}
      - {series: 'openclaw_callers_rejections_total{job="edge",instance="m1",cause="token"}', values: '0x19 66+66x140'}
      - {series: 'openclaw_token_bucket_takes_total{job="other",instance="n1",bucket="api",result="allowed"}', values: '0+300x19 5790+90x140'}
      - {series: 'openclaw_callers_rejections_total{job="other",instance="n1",cause="token"}', values: '0x19 9000+9000x140'}
      - {series: 'openclaw_denials_spread_total{job="edge",instance="m1",cause="limit"}', values: '0x19 9000+9000x140'} # has its own alert
    promql_expr_test:
      - {expr: &rejected 'group by (job, edge_cluster) (ALERTS{alertname="OpenClawMostCallersRejected",alertstate="firing"})', eval_time: 7m35s}
      - {expr: *rejected, eval_time: 40m, exp_samples: *a} # the hour's average has long followed the fall
    alert_rule_test:
      - eval_time: 8m5s
        alertname: OpenClawMostCallersRejected
        exp_alerts:
          - exp_labels: {job: edge, edge_cluster: a, cause: token, severity: critical}
            exp_annotations:
              summary: "Cluster a rejects most callers: wrong API token"
              description: "Cluster a rejects over 80% of its requests, and serves far fewer than before. If a token, a certificate or a limit was just changed, undo that. Run openclaw-edge status."
              promised: 3m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmostcallersrejected

  - name: a job is renamed
    interval: 15s
    input_series:
      # At 5m, when n2 is down, and cluster b dies. At 10m, the pod n1 is replaced. At 15m, all is gone.
      - {series: 'openclaw_build_info{job="former",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x19 stale'}
      - {series: 'openclaw_build_info{job="former",instance="n2",node="edge-2",region="us",cluster="a"}', values: '1x9 stale'}
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '_x20 1x19 stale'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-1",region="eu",cluster="a"}', values: '_x40 1x19 stale'}
      - {series: 'openclaw_build_info{job="former",instance="m1",node="edge-1",region="eu",cluster="b"}', values: '1x19 stale'}
      # These differ from m1 in one label each.
      - {series: 'openclaw_build_info{job="x",instance="m2",node="edge-1",region="eu",cluster="b"}', values: '1x80'}
      - {series: 'openclaw_build_info{job="y",instance="m1",node="edge-2",region="eu",cluster="b"}', values: '1x80'}
      - {series: 'openclaw_build_info{job="z",instance="m1",node="edge-1",region="eu",cluster="c"}', values: '1x80'}
      - {series: 'openclaw_exporter_nodes{job="former-exporter",instance="x"}', values: '3x19 stale'}
      - {series: 'openclaw_exporter_last_poll_timestamp_seconds{job="former-exporter",instance="x"}', values: '0+15x19 stale'}
      - {series: 'openclaw_exporter_nodes{job="exporter",instance="x"}', values: '_x20 3x60'}
      - {series: 'openclaw_exporter_last_poll_timestamp_seconds{job="exporter",instance="x"}', values: '_x20 300+15x60'}
    promql_expr_test:
      - expr: &absent 'group by (job, edge_cluster) (last_over_time(ALERTS{alertname=~"OpenClawAbsent|OpenClawMonitoringFailing",alertstate="firing"}[1h]))'
        eval_time: 15m
        exp_samples: [&b {labels: '{job="former",edge_cluster="b"}', value: 1}]
      - {expr: *absent, eval_time: 18m, exp_samples: [*b, {labels: '{job="edge",edge_cluster="a"}', value: 1}]}

  - name: neighbors and other alerts change nothing
    interval: 15s
    input_series:
      # Each cluster is scraped at 3m and 4m30s, and has an unrelated alert. Cluster a serves a fifth of its average then, and b 30%.
      - {series: 'openclaw_build_info{namespace="limits",job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x24'}
      - {series: 'openclaw_build_info{namespace="limits",job="edge",instance="m1",node="edge-2",region="eu",cluster="b"}', values: '1x24'}
      - {series: 'openclaw:cluster:served_rate{namespace="limits",job="edge",edge_cluster="a"}', values: '100x17 20x6'}
      - {series: 'openclaw:cluster:served_rate{namespace="limits",job="edge",edge_cluster="b"}', values: '100x17 30x6'}
      - {series: 'openclaw_callers_rejections_total{namespace="limits",job="edge",instance="n1",cause="tls"}', values: '_x12 0 _x5 90000'}
      - {series: 'openclaw_callers_rejections_total{namespace="limits",job="edge",instance="m1",cause="tls"}', values: '_x12 0 _x5 90000'}
      - {series: 'openclaw_denials_spread_total{namespace="limits",job="edge",instance="m1",cause="limit"}', values: '_x12 0 _x5 90000'}
      - {series: 'ALERTS{namespace="limits",job="edge",instance="m1",edge_cluster="b",alertname="Other",alertstate="firing"}', values: '1x24'}
      # The refill of n1 is low. Its start time ends at 3m, unlike those of m1 and of a namesake in another job.
      - {series: 'ALERTS{namespace="limits",job="edge",instance="n1",alertname="OpenClawTokenBucketRefillLow",alertstate="firing"}', values: '1x24'}
      - {series: 'process_start_time_seconds{namespace="limits",job="edge",instance="n1"}', values: '7x12 stale'}
      - {series: 'process_start_time_seconds{namespace="limits",job="edge",instance="m1"}', values: '8x24'}
      - {series: 'process_start_time_seconds{namespace="limits",job="other",instance="n1"}', values: '9x24'}
    promql_expr_test:
      - expr: &begun 'group by (namespace, alertname, edge_cluster, node, started) (ALERTS{alertname=~"OpenClawFailover|OpenClawMostCallersRejected|OpenClawMostRequestsDenied"})'
        eval_time: 4m35s
        exp_samples:
          - &started {labels: '{namespace="limits",alertname="OpenClawFailover",node="edge-1",started="0"}', value: 1}
          - {labels: '{namespace="limits",alertname="OpenClawMostCallersRejected",edge_cluster="a"}', value: 1}
          - {labels: '{namespace="limits",alertname="OpenClawMostRequestsDenied",edge_cluster="b"}', value: 1}
      - {expr: *begun, eval_time: 5m20s, exp_samples: [*started]}

  - name: failures are the lower of two rates
    interval: 15s
    input_series:
      # Those of n1 begin at 2m, and those of n2 end then. Another job has a namesake of n1.
      - *n1
      - *n2
      - {series: 'openclaw_build_info{job="other",instance="n1",node="old-1",region="eu",cluster="c"}', values: '1x12'}
      - {series: 'openclaw_denials_spread_total{job="edge",instance="n1",cause="limit"}', values: '0x8 120+120x3'}
      - {series: 'openclaw_callers_rejections_total{job="edge",instance="n1",cause="token"}', values: '0x8 120+120x3'}
      - {series: 'openclaw_denials_spread_total{job="edge",instance="n2",cause="ban"}', values: '0+120x8 975+15x3'}
      - {series: 'openclaw_callers_rejections_total{job="edge",instance="n2",cause="tls"}', values: '0+120x8 975+15x3'}
    promql_expr_test:
      - expr: floor(openclaw:node:failure_rate)
        eval_time: 3m5s
        exp_samples:
          - {labels: '{job="edge",instance="n1",edge_cluster="a",cause="limit"}', value: 4}
          - {labels: '{job="edge",instance="n1",edge_cluster="a",cause="token"}', value: 4}
          - {labels: '{job="edge",instance="n2",edge_cluster="a",cause="ban"}', value: 1}
          - {labels: '{job="edge",instance="n2",edge_cluster="a",cause="tls"}', value: 1}

  - name: a renamed job does not turn many denials into most
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="former",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x19 stale'}
      - {series: 'openclaw_token_bucket_takes_total{job="former",instance="n1",bucket="api",result="allowed"}', values: '0+120x19 stale'}
      - {series: 'openclaw_denials_spread_total{job="former",instance="n1",cause="limit"}', values: '0+420x19 stale'}
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '_x20 1x20'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="api",result="allowed"}', values: '_x20 2400+120x20'}
      - {series: 'openclaw_denials_spread_total{job="edge",instance="n1",cause="limit"}', values: '_x20 8400+420x20'}
    promql_expr_test:
      - {expr: 'count(last_over_time(ALERTS{alertname="OpenClawMostRequestsDenied"}[1h]))', eval_time: 10m}
