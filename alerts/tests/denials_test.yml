# The alerts count what callers experience: waits that run out, whole spending chains, and Envoy requests that nothing limits.
# Job old has a target of the same name, which a join must not mix up.
rule_files: [../rules/recording.yml, ../rules/buckets.yml]
group_eval_order: [openclaw-recording, openclaw-buckets]
evaluation_interval: 15s

tests:
  - name: a wait that runs out is a denial
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1: of 20 requests a second, 10 wait, and 6 of those get no turn. The waiters of n2 are served or leave.
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/take",status="200"}', values: '0+135x120'}
      - {series: 'openclaw_http_requests_total{job="edge",instance="n1",route="/v1/take",status="429"}', values: '0+15x120'}
      - {series: 'openclaw_wait_duration_seconds_count{job="edge",instance="n1",bucket="llm",outcome="granted"}', values: '0+45x120'}
      - {series: 'openclaw_wait_duration_seconds_count{job="edge",instance="n1",bucket="llm",outcome="error"}', values: '0+15x120'}
      - {series: 'openclaw_wait_duration_seconds_count{job="edge",instance="n1",bucket="llm",outcome="timeout"}', values: '0+75x120'}
      - {series: 'openclaw_wait_duration_seconds_count{job="edge",instance="n1",bucket="llm",outcome="full"}', values: '0+15x120'}
      - {series: 'openclaw_wait_duration_seconds_count{job="edge",instance="n1",bucket="llm",outcome="canceled"}', values: '0+300x120'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="llm",reason="rate_limited"}', values: '0+90x120'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="api",reason="rate_limited"}', values: '0+15x120'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="api",result="rejected"}', values: '0+900x120'}
      - {series: 'openclaw_wait_duration_seconds_count{job="edge",instance="n2",bucket="llm",outcome="granted"}', values: '0+150x120'}
      - {series: 'openclaw_wait_duration_seconds_count{job="edge",instance="n2",bucket="llm",outcome="canceled"}', values: '0+150x120'}
      # old: its waits end at 10m.
      - {series: 'openclaw_wait_duration_seconds_count{job="old",instance="n1",bucket="llm",outcome="timeout"}', values: '0+165x40 6600x79'}
      - {series: 'openclaw_denials_total{job="old",instance="n1",bucket="other",reason="undecided"}', values: '0+165x40 6600x79'}
    promql_expr_test:
      - expr: round(openclaw:node:caller_request_rate)
        eval_time: 11m
        exp_samples:
          - {labels: '{job="edge",instance="n1"}', value: 20}
          - {labels: '{job="edge",instance="n2"}', value: 10}
          - {labels: '{job="old",instance="n1"}', value: 7}
      - expr: round(openclaw:node:caller_denial_rate)
        eval_time: 11m
        exp_samples: [{labels: '{job="edge",instance="n1"}', value: 7}, {labels: '{job="old",instance="n1"}', value: 7}]
      - expr: round(openclaw:bucket:denial_rate)
        eval_time: 11m
        exp_samples:
          - {labels: '{job="edge",instance="n1",bucket="llm",reason="rate_limited"}', value: 6}
          - {labels: '{job="edge",instance="n1",bucket="api",reason="rate_limited"}', value: 1}
          - {labels: '{job="old",instance="n1",bucket="other",reason="undecided"}', value: 7}
      - expr: round(openclaw:node:denial_rate) # this rule leaves out waits
        eval_time: 11m
        exp_samples: [{labels: '{job="edge",instance="n1"}', value: 1}]
    alert_rule_test:
      - eval_time: 14m
        alertname: OpenClawTokenBucketRejectionSpike
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: warning}
            exp_annotations:
              summary: "35% of requests are denied on edge-1"
              description: "Node edge-1 (n1) is denying 35% of its requests. Limit with the most denials: llm (rate_limited)."
              promised: 5m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawtokenbucketrejectionspike

  - name: a limit is empty only if callers run into all of it
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      # The first quota of trial is empty, but not its chain. All of spent is empty from 5m on.
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n1",bucket="trial"}', values: '900x120'}
      - {series: 'openclaw_token_bucket_current_tokens{job="edge",instance="n1",bucket="trial"}', values: '0x120'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="trial",reason="rate_limited"}', values: '0+15x120'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="trial",result="rejected"}', values: '0+15x120'}
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n1",bucket="spent"}', values: '900x19 0x100'}
      - {series: 'openclaw_token_bucket_current_tokens{job="edge",instance="n1",bucket="spent"}', values: '0x120'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="spent",reason="rate_limited"}', values: '0+15x120'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="spent",result="rejected"}', values: '0+15x120'}
      # queue denies only waiters. idle denies only a blocked customer. spare is served by its backup.
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n1",bucket="queue"}', values: '0x120'}
      - {series: 'openclaw_token_bucket_current_tokens{job="edge",instance="n1",bucket="queue"}', values: '0x120'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="queue",reason="rate_limited"}', values: '0+15x120'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="queue",result="rejected"}', values: '0x120'}
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n1",bucket="idle"}', values: '0x120'}
      - {series: 'openclaw_token_bucket_current_tokens{job="edge",instance="n1",bucket="idle"}', values: '0x120'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="idle",reason="rate_limited"}', values: '0x120'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="idle",result="rejected"}', values: '0+15x120'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="idle",reason="blocked"}', values: '0+15x120'}
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n1",bucket="spare"}', values: '0x120'}
      - {series: 'openclaw_token_bucket_current_tokens{job="edge",instance="n1",bucket="spare"}', values: '0x120'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="spare",reason="rate_limited"}', values: '0x120'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="spare",result="rejected"}', values: '0x120'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="spare",result="backup"}', values: '0+15x120'}
      # dips has tokens at every other scrape. n2 is scraped once a minute.
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n1",bucket="dips"}', values: '0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9'}
      - {series: 'openclaw_token_bucket_current_tokens{job="edge",instance="n1",bucket="dips"}', values: '0x120'}
      - {series: 'openclaw_denials_total{job="edge",instance="n1",bucket="dips",reason="rate_limited"}', values: '0+15x120'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n1",bucket="dips",result="rejected"}', values: '0+15x120'}
      - {series: 'openclaw_token_bucket_spendable_tokens{job="edge",instance="n2",bucket="trial"}', values: '900 _ _ _ 900 _ _ _ 900 _ _ _ 900 _ _ _ 900 _ _ _ 900 _ _ _ 900 _ _ _ 900'}
      - {series: 'openclaw_token_bucket_current_tokens{job="edge",instance="n2",bucket="trial"}', values: '0 _ _ _ 0 _ _ _ 0 _ _ _ 0 _ _ _ 0 _ _ _ 0 _ _ _ 0 _ _ _ 0'}
      - {series: 'openclaw_denials_total{job="edge",instance="n2",bucket="trial",reason="rate_limited"}', values: '0 _ _ _ 10 _ _ _ 20 _ _ _ 30 _ _ _ 40 _ _ _ 50 _ _ _ 60 _ _ _ 70'}
      - {series: 'openclaw_token_bucket_takes_total{job="edge",instance="n2",bucket="trial",result="rejected"}', values: '0 _ _ _ 10 _ _ _ 20 _ _ _ 30 _ _ _ 40 _ _ _ 50 _ _ _ 60 _ _ _ 70'}
    promql_expr_test:
      - expr: &empty 'group by (instance, bucket) (ALERTS{alertname="OpenClawTokenBucketEmpty",alertstate="firing"})'
        eval_time: 5m10s
        exp_samples:
          - &queue {labels: '{instance="n1",bucket="queue"}', value: 1}
          - &spare {labels: '{instance="n1",bucket="spare"}', value: 1}
      - expr: *empty
        eval_time: 5m50s
        exp_samples: [*queue, *spare, {labels: '{instance="n1",bucket="spent"}', value: 1}]

  - name: no Envoy request matches a rule
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n4",node="edge-4",region="ap",version="1"}', values: '1x120'}
      # n1: nothing matches from 5m on. n2 and old: a few requests match. n3: a few are exempt. n4: one stray request.
      - {series: 'openclaw_envoy_unlimited_requests_total{job="edge",instance="n1",reason="no_rule"}', values: '0+3x120'}
      - {series: 'openclaw_envoy_unlimited_requests_total{job="edge",instance="n1",reason="exempt"}', values: '0x120'}
      - {series: 'openclaw_envoy_descriptors_total{job="edge",instance="n1",bucket="b",result="ok"}', values: '0+15x20 300x99'}
      - {series: 'openclaw_envoy_unlimited_requests_total{job="edge",instance="n2",reason="no_rule"}', values: '0+900x120'}
      - {series: 'openclaw_envoy_descriptors_total{job="edge",instance="n2",bucket="b",result="ok"}', values: '0+1x120'}
      - {series: 'openclaw_envoy_unlimited_requests_total{job="old",instance="n1",reason="no_rule"}', values: '0+900x120'}
      - {series: 'openclaw_envoy_descriptors_total{job="old",instance="n1",bucket="b",result="over_limit"}', values: '0+1x120'}
      - {series: 'openclaw_envoy_unlimited_requests_total{job="edge",instance="n3",reason="no_rule"}', values: '0+900x120'}
      - {series: 'openclaw_envoy_unlimited_requests_total{job="edge",instance="n3",reason="exempt"}', values: '0+1x120'}
      - {series: 'openclaw_envoy_unlimited_requests_total{job="edge",instance="n4",reason="no_rule"}', values: '0x19 1x100'}
    promql_expr_test:
      - expr: &unmatched 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawEnvoyNoRuleMatches",alertstate="firing"})'
        eval_time: 9m30s
      - {expr: *unmatched, eval_time: 11m35s}
    alert_rule_test:
      - eval_time: 12m20s
        alertname: OpenClawEnvoyNoRuleMatches
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: warning}
            exp_annotations:
              summary: "No Envoy request matches a rule on edge-1"
              description: "Node edge-1 (n1) receives 0.2 requests per second from Envoy, and none matches a rule of its config. All of them are allowed without a limit."
              promised: 7m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawenvoynorulematches
