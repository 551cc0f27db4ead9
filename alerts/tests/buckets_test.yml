# Trouble begins at 5m. Each alert is looked for 25 s before its promise, when it must be silent, and
# 20 s after it. n3 fails one scrape on the way, which must change nothing. Job old has a target of the
# same name, which a join must not mix up. Healthy series stand beside sick ones: whatever fires
# has to name the right node and bucket.
rule_files: [../rules/recording.yml, ../rules/buckets.yml]
group_eval_order: [openclaw-recording, openclaw-buckets] # as they are evaluated in any order otherwise
evaluation_interval: 15s

tests:
  - name: refill is low
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x40 _x79'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="2"}', values: '_x40 1x79'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x22 stale 1x96'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1: low falls to 15 %, near to 25 %; reload goes from 1/s to 100/s.
      - {series: 'openclaw_token_bucket_refill_rate{job="edge",instance="n1",bucket="low"}', values: '10x19 1.5x59 10x40'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n1",bucket="low"}', values: '10x120'}
      - {series: 'openclaw_token_bucket_refill_rate{job="edge",instance="n1",bucket="near"}', values: '1x19 0.25x100'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n1",bucket="near"}', values: '1x120'}
      - {series: 'openclaw_token_bucket_refill_rate{job="edge",instance="n1",bucket="reload"}', values: '1x19 100x100'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n1",bucket="reload"}', values: '1x19 100x100'}
      # n2: the same bucket is well. n3: low, with a failed scrape in the midst.
      - {series: 'openclaw_token_bucket_refill_rate{job="edge",instance="n2",bucket="low"}', values: '10x120'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n2",bucket="low"}', values: '10x120'}
      - {series: 'openclaw_token_bucket_refill_rate{job="edge",instance="n3",bucket="low"}', values: '10x19 0x2 stale 0x40 10x56'}
      - {series: 'openclaw_token_bucket_config_refill_rate{job="edge",instance="n3",bucket="low"}', values: '10x22 stale 10x96'}
    promql_expr_test:
      - &silent
        expr: &low 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawTokenBucketRefillLow",alertstate="firing"})'
        eval_time: 4m
      - {expr: *low, eval_time: 6m35s}
      - &fires
        expr: *low
        eval_time: 7m20s
        exp_samples:
          - {labels: '{job="edge",instance="n1",node="edge-1",region="eu",bucket="low",severity="critical"}', value: 1}
          - {labels: '{job="edge",instance="n3",node="edge-3",region="ap",bucket="low",severity="critical"}', value: 1}
      - {<<: *fires, eval_time: 15m30s}
      - {<<: *silent, eval_time: 21m30s} # 20m: well again
      - expr: openclaw:bucket:refill_ratio{bucket="near"}
        eval_time: 10m
        exp_samples: [{labels: 'openclaw:bucket:refill_ratio{job="edge",instance="n1",node="edge-1",region="eu",bucket="near"}', value: 0.25}]
    alert_rule_test:
      - eval_time: 19m
        alertname: OpenClawTokenBucketRefillLow
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, bucket: low, severity: critical}
            exp_annotations:
              summary: "Refill of limit low is critically low on edge-1"
              description: "Node edge-1 (n1, region eu) is refilling limit low at 1.5 tokens per second, less than 20% of the configured rate. It cannot reach a majority of the cluster, or refill has stopped."
              promised: 2m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawtokenbucketrefilllow

  # A share that is just beyond the threshold, so the delay is nearly all of what is promised.
  - name: requests are refused
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1: 5.5 % from 5m on, health checks apart; counters are reset at 15m.
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/take/{limit}/{key}",status="200"}', values: '0+189x59 0+189x60'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/take/{limit}/{key}",status="429"}', values: '0x19 11+11x39 0+11x60'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/healthz",status="200"}', values: '0+10000x120'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="per-user",reason="rate_limited"}', values: '0x19 10+10x39 0+10x60'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="per-ip",reason="rate_limited"}', values: '0+1x120'}
      - {series: 'openclaw_denials_total{job="old",instance="n1",bucket="per-job",reason="rate_limited"}', values: '0+900x120'}
      # n2: 4 %, n3: a third, but 0.08 a second; both refuse more on another route. old: every one of 0.12.
      - {series: 'openclaw_http_requests_total{job="edge",instance="n2",route="/v1/take",status="200"}', values: '0+960x50 0+960x69'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n2",route="/v1/take",status="429"}', values: '0+40x50 0+40x69'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n2",route="/v1/cluster",status="429"}', values: '0+100x120'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n3",route="/v1/take",status="429"}', values: '0+1.2x120'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n3",route="/v1/cluster",status="429"}', values: '0+100x120'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n3",route="/v1/take",status="200"}', values: '0+3x120'}
      - {series: 'openclaw_http_requests_total{job="old",instance="n1",route="/v1/take",status="429"}', values: '0+1.8x45 81x75'}
    promql_expr_test:
      - expr: &spike 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawTokenBucketRejectionSpike",alertstate="firing"})'
        eval_time: 9m20s
        exp_samples: [&spikeold {labels: '{job="old",instance="n1",node="old-1",region="eu",severity="warning"}', value: 1}]
      - expr: *spike
        eval_time: 10m5s
        exp_samples: [&spike1 {labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="warning"}', value: 1}, *spikeold]
      - {expr: *spike, eval_time: 20m, exp_samples: [*spike1]}
    alert_rule_test:
      - eval_time: 20m
        alertname: OpenClawTokenBucketRejectionSpike
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: warning}
            exp_annotations:
              summary: "5.5% of requests are denied on edge-1"
              description: "Node edge-1 (n1) is denying 5.5% of its requests. Limit with the most denials: per-user (rate_limited)."
              promised: 5m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawtokenbucketrejectionspike

  - name: every front end counts toward the denials
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1 denies 10 of 100 requests in each front end; other routes and commands do not count. n2 is embedded.
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/reserve/{limit}/{key}",status="200"}', values: '0+135x120'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/reserve/{limit}/{key}",status="429"}', values: '0+15x120'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/cluster",status="429"}', values: '0+900x120'}
      - {series: 'openclaw_envoy_requests_total{job="edge",instance="n1",result="ok"}', values: '0+135x120'}
      - {series: 'openclaw_envoy_requests_total{job="edge",instance="n1",result="over_limit"}', values: '0+15x120'}
      - {series: 'openclaw_redis_requests_total{job="edge",instance="n1",command="decide",result="ok"}', values: '0+135x120'}
      - {series: 'openclaw_redis_requests_total{job="edge",instance="n1",command="cl.throttle",result="denied"}', values: '0+15x120'}
      - {series: 'openclaw_redis_requests_total{job="edge",instance="n1",command="ping",result="ok"}', values: '0+900x120'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="b",result="rejected"}', values: '0+900x120'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n2",bucket="b",result="allowed"}', values: '0+135x40 5400x79'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n2",bucket="b",result="rejected"}', values: '0+15x120'}
    promql_expr_test:
      - expr: round(openclaw:node:request_rate)
        eval_time: 10m
        exp_samples: [{labels: '{job="edge",instance="n1"}', value: 30}, {labels: '{job="edge",instance="n2"}', value: 10}]
      - expr: round(openclaw:node:request_rate{instance="n2"}) # it has allowed nothing since 10m
        eval_time: 11m
        exp_samples: [{labels: '{job="edge",instance="n2"}', value: 7}]
      - expr: round(openclaw:node:denial_rate)
        eval_time: 10m
        exp_samples: [{labels: '{job="edge",instance="n1"}', value: 3}, {labels: '{job="edge",instance="n2"}', value: 1}]
      - expr: *spike
        eval_time: 10m
        exp_samples: [*spike1, {labels: '{job="edge",instance="n2",node="edge-2",region="us",severity="warning"}', value: 1}]

  - name: a bucket is empty
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x20 stale 1x98'}
      - {series: 'openclaw_build_info{job="edge",instance="n4",node="edge-4",region="ap",version="1"}', values: '1 _ _ _ 1 _ _ _ 1 _ _ _ 1 _ _ _ 1 _ _ _ 1 _ _ _ 1 _ _ _ 1 _ _ _ 1'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1: dry holds 0.9 tokens from 5m to 10m. one holds 1.1. idle is dry, and nobody asks.
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n1",bucket="dry"}', values: '50x19 0.9x19 50x80'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="dry",reason="rate_limited"}', values: '0+30x40 0+30x79'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="dry",result="allowed"}', values: '0+30x120'}
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n1",bucket="one"}', values: '50x19 1.1x100'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="one",reason="rate_limited"}', values: '0+30x120'}
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n1",bucket="idle"}', values: '50x19 0x100'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="idle",reason="rate_limited"}', values: '80x120'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="idle",result="allowed"}', values: '0+30x120'}
      # probes has capacity 0, and denies by design.
      - {series: 'openclaw_token_bucket_capacity_tokens{job="edge",instance="n1",bucket="dry"}', values: '50x120'}
      - {series: 'openclaw_token_bucket_capacity_tokens{job="edge",instance="n1",bucket="probes"}', values: '0x22 stale 0x96'}
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n1",bucket="probes"}', values: '0x22 stale 0x96'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="probes",reason="rate_limited"}', values: '0+1x120'}
      # trap is a ban, whose only buckets are those of banned keys.
      - {series: 'openclaw_token_bucket_counted_total{job="edge",instance="n1",bucket="trap"}', values: '1x120'}
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n1",bucket="trap"}', values: '0x120'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="trap",reason="rate_limited"}', values: '0+1x120'}
      # n2: dips between scrapes. n3: dry, its backup serves, and a scrape fails. n4: dry, scraped once a minute.
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n2",bucket="dry"}', values: '50x19 0 50 0 50 0 50 0 50 0 50 0 50 0 50x80'}
      - {series: 'openclaw_denials_total{job="edge",instance="n2",bucket="dry",reason="rate_limited"}', values: '0+30x120'}
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n3",bucket="dry"}', values: '0x20 stale 0x98'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n3",bucket="dry",result="backup"}', values: '0+0.3x20 stale 6+0.3x98'}
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n4",bucket="dry"}', values: '0 _ _ _ 0 _ _ _ 0 _ _ _ 0 _ _ _ 0 _ _ _ 0 _ _ _ 0 _ _ _ 0 _ _ _ 0'}
      - {series: 'openclaw_denials_total{job="edge",instance="n4",bucket="dry",reason="rate_limited"}', values: '0 _ _ _ 5 _ _ _ 9 _ _ _ 20 _ _ _ 30 _ _ _ 40 _ _ _ 50 _ _ _ 60 _ _ _ 70'}
    promql_expr_test:
      - expr: &empty 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawTokenBucketEmpty",alertstate="firing"})'
        eval_time: 5m10s
        exp_samples: &others
          - {labels: '{job="edge",instance="n3",node="edge-3",region="ap",bucket="dry",severity="warning"}', value: 1}
          - {labels: '{job="edge",instance="n4",node="edge-4",region="ap",bucket="dry",severity="warning"}', value: 1}
      - expr: *empty
        eval_time: 5m50s
        exp_samples: &allempty
          - {labels: '{job="edge",instance="n1",node="edge-1",region="eu",bucket="dry",severity="warning"}', value: 1}
          - {labels: '{job="edge",instance="n3",node="edge-3",region="ap",bucket="dry",severity="warning"}', value: 1}
          - {labels: '{job="edge",instance="n4",node="edge-4",region="ap",bucket="dry",severity="warning"}', value: 1}
      - {expr: *empty, eval_time: 7m50s, exp_samples: *allempty} # off the minute, when n4's window holds nothing
      - expr: *empty
        eval_time: 10m20s
        exp_samples: [{labels: '{job="edge",instance="n3",node="edge-3",region="ap",bucket="dry",severity="warning"}', value: 1}]

  - name: keys overflow
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x30 stale 1x88'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1: from 5m on, one in two minutes, across a reset; its other takes are ordinary.
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="b",result="overflow"}', values: '0x19 1x7 2x7 3x7 4x7 5x7 1x7 2x7 3x7 4x7 5x7 6x7 7x7'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="b",result="allowed"}', values: '0+100x120'}
      # n2: one key, once. n3: none, and a failed scrape.
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n2",bucket="b",result="overflow"}', values: '0x19 1x100'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n2",bucket="b",result="rejected"}', values: '0+100x120'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n3",bucket="b",result="overflow"}', values: '5x30 stale 5x88'}
    promql_expr_test:
      - {expr: &overflow 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawTokenBucketOverflowInUse",alertstate="firing"})', eval_time: 7m20s}
      - expr: *overflow
        eval_time: 9m20s
        exp_samples: &overflows [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",bucket="b",severity="warning"}', value: 1}]
      - {expr: *overflow, eval_time: 15m, exp_samples: *overflows}

  - name: a limit that the memory has closed is not blamed on max_buckets
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x40'}
      - {series: 'openclaw_memory_closed_buckets{job="edge",instance="n1",bucket="api"}', values: '9000x40'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="api",result="overflow"}', values: '0+15x40'}
    alert_rule_test:
      - eval_time: 8m
        alertname: OpenClawTokenBucketOverflowInUse
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, bucket: api, severity: warning}
            exp_annotations:
              summary: "New keys of limit api share overflow buckets on edge-1"
              description: "Limit api has been closed by --max-memory on node edge-1 (n1). New keys share overflow buckets (1 requests per second) and limit each other. Either clients are sending a flood of distinct keys, or the node needs more memory."
              promised: 4m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawtokenbucketoverflowinuse
