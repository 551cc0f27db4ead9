# Job old has a target of the same name, which a join must not mix up.
rule_files: [../rules/recording.yml, ../rules/buckets.yml]
group_eval_order: [openclaw-recording, openclaw-buckets]
evaluation_interval: 15s

tests:
  - name: the keys for JWTs are not refreshed
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1: no fetch succeeds. n2: it restarts with old keys, and then refreshes them. old: it is exactly at the threshold.
      - {series: 'openclaw_jwt_keys_age_seconds{job="edge",instance="n1"}', values: '0+15x120'}
      - {series: 'openclaw_jwt_keys_age_seconds{job="edge",instance="n2"}', values: '0x62 86400x5 0x52'}
      - {series: 'openclaw_jwt_keys_age_seconds{job="old",instance="n1"}', values: '900x120'}
    alert_rule_test:
      - {eval_time: 17m5s, alertname: OpenClawJWTKeysStale}
      - eval_time: 17m20s
        alertname: OpenClawJWTKeysStale
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: warning}
            exp_annotations:
              summary: "edge-1 cannot fetch the keys for JWTs"
              description: "Node edge-1 (n1) has not fetched the issuer's keys in the last 15 minutes. Tokens that need a newer key count as anonymous."
              promised: 18m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawjwtkeysstale

  - name: tokens have another audience
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n4",node="edge-4",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1: a typo in the audience at 5m, which is corrected at 15m. Forged tokens do not hide it.
      - {series: 'openclaw_jwt_tokens_total{job="edge",instance="n1",result="valid"}', values: '0+100x20 2000x39 2100+100x59'}
      - {series: 'openclaw_jwt_tokens_total{job="edge",instance="n1",result="bad_signature"}', values: '0+9000x120'}
      - {series: 'openclaw_jwt_foreign_tokens_total{job="edge",instance="n1"}', values: '0x20 100+100x39 4000x59'}
      # n2: a flood of forged and expired tokens, some with another audience, and no user.
      - {series: 'openclaw_jwt_tokens_total{job="edge",instance="n2",result="valid"}', values: '0x120'}
      - {series: 'openclaw_jwt_tokens_total{job="edge",instance="n2",result="bad_signature"}', values: '0+9000x120'}
      - {series: 'openclaw_jwt_tokens_total{job="edge",instance="n2",result="other_audience"}', values: '0+9000x120'}
      - {series: 'openclaw_jwt_tokens_total{job="edge",instance="n2",result="expired"}', values: '0+9000x120'}
      - {series: 'openclaw_jwt_foreign_tokens_total{job="edge",instance="n2"}', values: '0x120'}
      # n3: half of the tokens are for another application. n4: one stray token on an idle node.
      - {series: 'openclaw_jwt_tokens_total{job="edge",instance="n3",result="valid"}', values: '0+100x120'}
      - {series: 'openclaw_jwt_tokens_total{job="edge",instance="n3",result="expired"}', values: '0x120'}
      - {series: 'openclaw_jwt_foreign_tokens_total{job="edge",instance="n3"}', values: '0+100x120'}
      - {series: 'openclaw_jwt_tokens_total{job="edge",instance="n4",result="valid"}', values: '0x120'}
      - {series: 'openclaw_jwt_foreign_tokens_total{job="edge",instance="n4"}', values: '0x24 1x95'}
    alert_rule_test:
      - {eval_time: 10m20s, alertname: OpenClawJWTMismatch}
      - eval_time: 10m50s
        alertname: OpenClawJWTMismatch
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: warning}
            exp_annotations:
              summary: "edge-1 does not accept the issuer or audience of most JWTs"
              description: "Most correctly signed tokens on node edge-1 (n1) have an iss or aud that is not in its config. Their users count as anonymous."
              promised: 7m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawjwtmismatch
      - {eval_time: 17m, alertname: OpenClawJWTMismatch}
