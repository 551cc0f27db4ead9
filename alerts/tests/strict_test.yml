# Trouble begins at 5m. Job old has a target of the same name, which a join must not mix up.
rule_files: [../rules/recording.yml, ../rules/strict.yml]
group_eval_order: [openclaw-recording, openclaw-strict]
evaluation_interval: 15s

tests:
  - name: a node loses the coordinator
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1 fails a scrape at 8m and recovers at 10m. n2 is scraped during a takeover.
      - {series: 'openclaw_strict_available{job="edge",instance="n1"}', values: '1x19 0x11 stale 0x6 1x80'}
      - {series: 'openclaw_strict_available{job="edge",instance="n2"}', values: '1x19 0 1x99'}
    promql_expr_test:
      - {expr: &unavailable 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawStrictUnavailable",alertstate="firing"})', eval_time: 6m35s}
      - &denying
        expr: *unavailable
        eval_time: 7m5s
        exp_samples: [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="critical"}', value: 1}]
      - {<<: *denying, eval_time: 8m5s}
      - {<<: *denying, eval_time: 12m20s}
      - {expr: *unavailable, eval_time: 13m20s}
    alert_rule_test:
      - eval_time: 7m30s
        alertname: OpenClawStrictUnavailable
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: critical}
            exp_annotations:
              summary: "edge-1 is denying all requests to strict limits"
              description: "Node edge-1 (n1) has not reached a leader for a minute. It denies every request to a strict limit with the reason undecided."
              promised: 2m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstrictunavailable

  - name: a node takes over again and again
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1 takes over at 11m, 13m, 15m and 17m, and n2 only three times.
      - {series: 'openclaw_strict_takeovers_total{job="edge",instance="n1"}', values: '1x43 2x7 3x7 4x7 5x52'}
      - {series: 'openclaw_strict_takeovers_total{job="edge",instance="n2"}', values: '0x47 1x7 2x7 3x56'}
    promql_expr_test:
      - {expr: &unstable 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawStrictCoordinatorUnstable",alertstate="firing"})', eval_time: 16m50s}
      - &changing
        expr: *unstable
        eval_time: 17m5s
        exp_samples: [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="warning"}', value: 1}]
      - {<<: *changing, eval_time: 20m20s}
      - {expr: *unstable, eval_time: 21m20s}
    alert_rule_test:
      - eval_time: 18m
        alertname: OpenClawStrictCoordinatorUnstable
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: warning}
            exp_annotations:
              summary: "The leader of strict limits keeps changing"
              description: "Node edge-1 (n1) has taken over as leader at least four times in ten minutes. Each takeover delays requests to strict limits, and may deny some."
              promised: 10m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstrictcoordinatorunstable

  - name: a node waits for data, and pages once
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1 fails a scrape at 8m and recovers at 10m. n2 is affected for a single scrape.
      - {series: 'openclaw_strict_waiting_for_data{job="edge",instance="n1"}', values: '0x19 1x11 stale 1x6 0x80'}
      - {series: 'openclaw_strict_waiting_for_data{job="edge",instance="n2"}', values: '0x19 1 0x99'}
      # n2 has no coordinator from 5m on, for another reason.
      - {series: 'openclaw_strict_available{job="edge",instance="n1"}', values: '1x19 0x11 stale 0x6 1x80'}
      - {series: 'openclaw_strict_available{job="edge",instance="n2"}', values: '1x19 0x100'}
    promql_expr_test:
      - {expr: &waiting 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawStrictWaitingForData",alertstate="firing"})', eval_time: 6m35s}
      - {expr: *waiting, eval_time: 7m5s, exp_samples: &waiting1 [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="critical"}', value: 1}]}
      - {expr: *waiting, eval_time: 8m5s, exp_samples: *waiting1}
      - {expr: *waiting, eval_time: 13m20s, exp_samples: *waiting1}
      - {expr: *waiting, eval_time: 14m20s}
      - {expr: *unavailable, eval_time: 8m5s, exp_samples: [{labels: '{job="edge",instance="n2",node="edge-2",region="us",severity="critical"}', value: 1}]}

  - name: a strict limit is full
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # offer is full from 5m to 15m, without traffic. login denies a new key every two minutes, and once denies a single one.
      - {series: 'openclaw_token_bucket_live_keys{job="edge",instance="n1",bucket="offer"}', values: '49x19 50x11 stale 50x26 49x60'}
      - {series: 'openclaw_strict_max_buckets{job="edge",instance="n1",bucket="offer"}', values: '50x31 stale 50x87'}
      - {series: 'openclaw_token_bucket_live_keys{job="edge",instance="n1",bucket="ordinary"}', values: '50x120'}
      - {series: 'openclaw_strict_no_room_total{job="edge",instance="n2",bucket="login"}', values: '0x19 1x7 2x7 3x7 4x7 5x7 6x7 7x52'}
      - {series: 'openclaw_strict_no_room_total{job="edge",instance="n2",bucket="once"}', values: '0x19 1x100'}
    promql_expr_test:
      - {expr: &full 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawStrictLimitFull",alertstate="firing"})', eval_time: 8m35s}
      - expr: *full
        eval_time: 9m20s
        exp_samples:
          - {labels: '{job="edge",instance="n1",node="edge-1",region="eu",bucket="offer",severity="critical"}', value: 1}
          - &login {labels: '{job="edge",instance="n2",node="edge-2",region="us",bucket="login",severity="critical"}', value: 1}
      - {expr: *full, eval_time: 19m20s, exp_samples: [*login]}
      - {expr: *full, eval_time: 24m20s}

  - name: a limit that would deny new keys is nearly full
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x60'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x60'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x60'}
      # offer is above 80% from 5m, until max_buckets is raised at 10m.
      - {series: 'openclaw_token_bucket_live_keys{job="edge",instance="n1",bucket="offer"}', values: '80x19 81x40'}
      - {series: 'openclaw_strict_max_buckets{job="edge",instance="n1",bucket="offer"}', values: '100x39 200x20'}
      - {series: 'openclaw_token_bucket_live_keys{job="edge",instance="n1",bucket="ordinary"}', values: '100x60'}
    promql_expr_test:
      - {expr: &nearlyFull 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawLimitNearlyFull",alertstate="firing"})', eval_time: 6m50s}
      - expr: *nearlyFull
        eval_time: 7m20s
        exp_samples:
          - {labels: '{job="edge",instance="n1",node="edge-1",region="eu",bucket="offer",severity="warning"}', value: 1}
      - {expr: *nearlyFull, eval_time: 10m20s}

  - name: most requests end undecided
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # From 5m to 15m, 60% are undecided on n1, whose scrape at 8m finds a takeover, and 40% on n2. n3 has no leader from 10m on.
      - {series: 'openclaw_strict_request_duration_seconds_count{job="edge",instance="n1",result="undecided"}', values: '0x19 6+6x39 240x60'}
      - {series: 'openclaw_strict_request_duration_seconds_count{job="edge",instance="n1",result="decided"}', values: '0+4x120'}
      - {series: 'openclaw_strict_request_duration_seconds_count{job="edge",instance="n2",result="undecided"}', values: '0x19 4+4x39 160x60'}
      - {series: 'openclaw_strict_request_duration_seconds_count{job="edge",instance="n2",result="decided"}', values: '0+6x120'}
      - {series: 'openclaw_strict_request_duration_seconds_count{job="edge",instance="n3",result="undecided"}', values: '0x39 6+6x80'}
      - {series: 'openclaw_strict_available{job="edge",instance="n1"}', values: '1x31 0 1x87'}
      - {series: 'openclaw_strict_available{job="edge",instance="n3"}', values: '1x39 0x80'}
    promql_expr_test:
      - {expr: &undecided 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawStrictUndecided",alertstate="firing"})', eval_time: 7m5s}
      - {expr: *undecided, eval_time: 7m50s, exp_samples: &undecided1 [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="critical"}', value: 1}]}
      - {expr: *undecided, eval_time: 8m5s, exp_samples: *undecided1}
      - {expr: *undecided, eval_time: 14m5s, exp_samples: *undecided1}
      - {expr: *undecided, eval_time: 17m50s, exp_samples: *undecided1}
      - {expr: *undecided, eval_time: 18m50s}

  - name: a disk is slow
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # From 5m to 15m, syncs take 0.6 s on n1 and 0.4 s on n2. n3 is idle, except for one sync of 5 s.
      - {series: 'openclaw_strict_sync_duration_seconds_sum{job="edge",instance="n1"}', values: '0x19 6+6x39 240x60'}
      - {series: 'openclaw_strict_sync_duration_seconds_count{job="edge",instance="n1"}', values: '0+10x120'}
      - {series: 'openclaw_strict_sync_duration_seconds_sum{job="edge",instance="n2"}', values: '0x19 4+4x39 160x60'}
      - {series: 'openclaw_strict_sync_duration_seconds_count{job="edge",instance="n2"}', values: '0+10x120'}
      - {series: 'openclaw_strict_sync_duration_seconds_sum{job="edge",instance="n3"}', values: '0x27 5x92'}
      - {series: 'openclaw_strict_sync_duration_seconds_count{job="edge",instance="n3"}', values: '0x27 1x92'}
    promql_expr_test:
      - {expr: &slow 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawStrictDiskSlow",alertstate="firing"})', eval_time: 9m5s}
      - {expr: *slow, eval_time: 10m5s, exp_samples: [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="warning"}', value: 1}]}
      - {expr: *slow, eval_time: 15m35s}

  - name: a limit that the memory has closed is not blamed on max_buckets
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x40'}
      - {series: 'openclaw_memory_closed_buckets{job="edge",instance="n1",bucket="api"}', values: '9000x40'}
      - {series: 'openclaw_strict_no_room_total{job="edge",instance="n1",bucket="api"}', values: '0+15x40'}
    alert_rule_test:
      - eval_time: 8m
        alertname: OpenClawStrictLimitFull
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, bucket: api, severity: critical}
            exp_annotations:
              summary: "Limit api denies new keys on edge-1"
              description: "Limit api has been closed by --max-memory on node edge-1 (n1). Requests for new keys are denied with the reason undecided."
              promised: 4m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawstrictlimitfull
