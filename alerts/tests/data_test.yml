# Trouble begins at 5m. Job old has a target of the same name, which a join must not mix up.
rule_files: [../rules/recording.yml, ../rules/data.yml]
group_eval_order: [openclaw-recording, openclaw-data] # as they are evaluated in any order otherwise
evaluation_interval: 15s

tests:
  - name: a running node drops one item
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'process_start_time_seconds{job="edge",instance="n1"}', values: '-9000x120'}
      - {series: 'process_start_time_seconds{job="edge",instance="n2"}', values: '-9000x120'}
      - {series: 'openclaw_data_dropped_total{job="edge",instance="n1",kind="grant",reason="no_memory"}', values: '0x19 1x100'}
      - {series: 'openclaw_data_dropped_total{job="edge",instance="n1",kind="bucket",reason="invalid"}', values: '0x120'}
      # n2 dropped these long ago.
      - {series: 'openclaw_data_dropped_total{job="edge",instance="n2",kind="grant",reason="no_memory"}', values: '7x120'}
    promql_expr_test:
      - {expr: &dropped 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawDataDropped",alertstate="firing"})', eval_time: 4m45s}
      - &grant
        expr: *dropped
        eval_time: 5m20s
        exp_samples: [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",kind="grant",reason="no_memory",severity="warning"}', value: 1}]
      - {<<: *grant, eval_time: 14m}
      - {expr: *dropped, eval_time: 15m30s}
    alert_rule_test:
      - eval_time: 6m
        alertname: OpenClawDataDropped
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, kind: grant, reason: no_memory, severity: warning}
            exp_annotations:
              summary: "edge-1 dropped data: grant, no_memory"
              description: "Node edge-1 (n1) discarded data in the last ten minutes (kind grant, reason no_memory). Usage, plans or top-ups may be wrong on this node."
              promised: 0s
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawdatadropped

  - name: a node drops one item before its first scrape
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1 starts at 5m and fails three scrapes from 8m on. The others dropped theirs long ago.
      - {series: 'process_start_time_seconds{job="edge",instance="n1"}', values: '_x20 295x11 stale _x2 295x85'}
      - {series: 'openclaw_data_dropped_total{job="edge",instance="n1",kind="segment",reason="invalid"}', values: '_x20 1x11 stale _x2 1x85'}
      - {series: 'openclaw_data_dropped_total{job="edge",instance="n1",kind="bucket",reason="invalid"}', values: '_x20 0x100'}
      - {series: 'process_start_time_seconds{job="edge",instance="n2"}', values: '-9000x120'}
      - {series: 'openclaw_data_dropped_total{job="edge",instance="n2",kind="segment",reason="invalid"}', values: '1x120'}
      - {series: 'process_start_time_seconds{job="old",instance="n1"}', values: '-9000x120'}
      - {series: 'openclaw_data_dropped_total{job="old",instance="n1",kind="segment",reason="invalid"}', values: '1x120'}
    promql_expr_test:
      - {expr: *dropped, eval_time: 4m45s}
      - &segment
        expr: *dropped
        eval_time: 5m20s
        exp_samples: [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",kind="segment",reason="invalid",severity="warning"}', value: 1}]
      - {<<: *segment, eval_time: 8m35s}
      - {<<: *segment, eval_time: 14m}
      - {expr: *dropped, eval_time: 15m30s}

  - name: a table is nearly full
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # Customers reach 91 %, with a failed scrape on the way, and fall back at 20m. Grants stay at 89 %.
      - {series: 'openclaw_customer_entries{job="edge",instance="n1",table="customers"}', values: '500x19 910x13 stale 910x44 500x40'}
      - {series: 'openclaw_customer_entries_limit{job="edge",instance="n1",table="customers"}', values: '1000x33 stale 1000x85'}
      - {series: 'openclaw_customer_entries{job="edge",instance="n1",table="grants"}', values: '1780x120'}
      - {series: 'openclaw_customer_entries_limit{job="edge",instance="n1",table="grants"}', values: '2000x120'}
    promql_expr_test:
      - {expr: &full 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawCustomerTableNearlyFull",alertstate="firing"})', eval_time: 9m35s}
      - expr: *full
        eval_time: 10m20s
        exp_samples: [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",table="customers",severity="warning"}', value: 1}]
      - {expr: *full, eval_time: 20m30s}
    alert_rule_test:
      - eval_time: 19m
        alertname: OpenClawCustomerTableNearlyFull
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, table: customers, severity: warning}
            exp_annotations:
              summary: "The customers table is 91% full on edge-1"
              description: "The customers table on node edge-1 (n1) is 91% full. Once it is full, entries are rejected or dropped."
              promised: 5m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawcustomertablenearlyfull

  - name: the table of reservations is nearly full
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1 grows from 5m, and is full at 8m45s. Two scrapes fail at 10m, and it falls back at 20m.
      - {series: 'openclaw_reservations_fill_ratio{job="edge",instance="n1",bound="key"}', values: '0.4x19 0.4+0.04x15 1x3 stale _ 1x37 0.4x40'}
      # n2 stays at 89 %. n3 has no room from 6m15s to 15m.
      - {series: 'openclaw_reservations_fill_ratio{job="edge",instance="n2",bound="key"}', values: '0.89x120'}
      - {series: 'openclaw_reservations_total{job="edge",instance="n3",result="full"}', values: '0x24 1+1x35 36x59'}
      - {series: 'openclaw_reservations_total{job="edge",instance="n2",result="reserved"}', values: '0+9x120'}
    promql_expr_test:
      - {expr: &reservations 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawReservationTableNearlyFull",alertstate="firing"})', eval_time: 6m35s}
      - &reservationsFiring
        expr: *reservations
        eval_time: 6m50s
        exp_samples:
          - {labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="warning"}', value: 1}
          - {labels: '{job="edge",instance="n3",node="edge-3",region="ap",severity="warning"}', value: 1}
      - {<<: *reservationsFiring, eval_time: 10m20s}
      - {<<: *reservationsFiring, eval_time: 17m20s}
      - {expr: *reservations, eval_time: 20m30s}
    alert_rule_test:
      - eval_time: 19m
        alertname: OpenClawReservationTableNearlyFull
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: warning}
            exp_annotations:
              summary: "edge-1 is running out of room for reservations"
              description: "Node edge-1 (n1) is within two minutes of using 90% of its room for reservations, or of the room of one key, or already rejects some with 503."
              promised: 30s
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawreservationtablenearlyfull

  - name: the table of idempotency keys is nearly full
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1 grows from 5m, and is full at 8m45s. Two scrapes fail at 10m, and it falls back at 20m.
      - {series: 'openclaw_idempotency_keys_held{job="edge",instance="n1",table="requests"}', values: '400x19 400+40x15 1000x3 stale _ 1000x37 400x40'}
      # n2 stays at 89 %. n3 has no room from 6m15s to 15m.
      - {series: 'openclaw_idempotency_keys_held{job="edge",instance="n2",table="requests"}', values: '890x120'}
      - {series: 'openclaw_idempotency_keys_ignored_total{job="edge",instance="n3"}', values: '0x24 1+1x35 36x59'}
      - {series: 'openclaw_idempotency_keys_limit{job="edge",instance="n1",table="requests"}', values: '1000x39 stale 1000x79'}
      - {series: 'openclaw_idempotency_keys_limit{job="edge",instance="n2",table="requests"}', values: '1000x120'}
    promql_expr_test:
      - {expr: &keys 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawIdempotencyKeysNearlyFull",alertstate="firing"})', eval_time: 6m35s}
      - &keysFiring
        expr: *keys
        eval_time: 6m50s
        exp_samples:
          - {labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="warning"}', value: 1}
          - {labels: '{job="edge",instance="n3",node="edge-3",region="ap",severity="warning"}', value: 1}
      - {<<: *keysFiring, eval_time: 10m20s}
      - {<<: *keysFiring, eval_time: 17m20s}
      - {expr: *keys, eval_time: 20m30s}
    alert_rule_test:
      - eval_time: 19m
        alertname: OpenClawIdempotencyKeysNearlyFull
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: warning}
            exp_annotations:
              summary: "edge-1 is running out of room for idempotency keys"
              description: "Node edge-1 (n1) is within two minutes of using 90% of its room for idempotency keys, or already ignores some. A retry whose key was ignored counts twice."
              promised: 30s
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawidempotencykeysnearlyfull

  - name: a handler panics once
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_handler_panics_total{job="edge",instance="n1",front_end="redis"}', values: '0x19 1x100'}
      - {series: 'openclaw_handler_panics_total{job="edge",instance="n1",front_end="http"}', values: '0x120'}
      - {series: 'openclaw_handler_panics_total{job="edge",instance="n2",front_end="redis"}', values: '3x120'}
    promql_expr_test:
      - {expr: &panics 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawHandlerPanics",alertstate="firing"})', eval_time: 4m45s}
      - &panicked
        expr: *panics
        eval_time: 5m20s
        exp_samples: [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",front_end="redis",severity="warning"}', value: 1}]
      - {<<: *panicked, eval_time: 14m}
      - {expr: *panics, eval_time: 15m30s}
    alert_rule_test:
      - eval_time: 6m
        alertname: OpenClawHandlerPanics
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, front_end: redis, severity: warning}
            exp_annotations:
              summary: "A request handler panicked on edge-1"
              description: "A request handler (redis) panicked on node edge-1 (n1) in the last ten minutes, and the request failed. This is a bug. The log has the stack trace."
              promised: 0s
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawhandlerpanics

  - name: one webhook event is stuck, while another node drains a large backlog
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_webhook_backlog{job="edge",instance="n1"}', values: '0x19 1x59 0x40'}
      - {series: 'openclaw_webhook_backlog{job="edge",instance="n2"}', values: '0x19 200000-1500x100'}
      - {series: 'openclaw_webhook_backlog{job="old",instance="n1"}', values: '0x120'}
    promql_expr_test:
      - {expr: &backlog 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawWebhookBacklog",alertstate="firing"})', eval_time: 14m15s}
      - &stuck
        expr: *backlog
        eval_time: 15m20s
        exp_samples: [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="warning"}', value: 1}]
      - {<<: *stuck, eval_time: 19m}
      - {expr: *backlog, eval_time: 20m30s}
    alert_rule_test:
      - eval_time: 16m
        alertname: OpenClawWebhookBacklog
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: warning}
            exp_annotations:
              summary: "Usage webhooks are not being delivered from edge-1"
              description: "Node edge-1 (n1) has had at least 1 undelivered webhook events for five minutes, and the backlog is not shrinking."
              promised: 10m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawwebhookbacklog

  - name: memory is nearly full
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x80'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x80'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x80'}
      # n1 reaches 81%, fails a scrape, and gets a higher limit at 15m. n2 stays at 79%, except for a minute. old-1 knows no limit.
      - {series: 'process_resident_memory_bytes{job="edge",instance="n1"}', values: '500x19 810x7 stale 810x51'}
      - {series: 'openclaw_memory_limit_bytes{job="edge",instance="n1"}', values: '1000x27 stale 1000x30 2000x20'}
      - {series: 'process_resident_memory_bytes{job="edge",instance="n2"}', values: '790x29 950x4 790x45'}
      - {series: 'openclaw_memory_limit_bytes{job="edge",instance="n2"}', values: '1000x80'}
      - {series: 'process_resident_memory_bytes{job="old",instance="n1"}', values: '990x80'}
    promql_expr_test:
      - {expr: &memory 'ALERTS{alertname="OpenClawMemoryNearlyFull",alertstate="firing"}', eval_time: 7m35s}
      - {expr: *memory, eval_time: 15m30s}
    alert_rule_test:
      - eval_time: 8m20s
        alertname: OpenClawMemoryNearlyFull
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: warning}
            exp_annotations:
              summary: "edge-1 uses 81% of its memory"
              description: "Node edge-1 (n1) uses 81% of the memory that is available to it. With --max-memory, it closes the limits that fill it. At the limit, it slows down or is killed. Its peers hold the same data, so they may follow."
              promised: 3m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmemorynearlyfull

  - name: a node that admits no new keys is reported below 80% of its memory
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x80'}
      - {series: 'process_resident_memory_bytes{job="edge",instance="n1"}', values: '600x27 stale 600x51'}
      - {series: 'openclaw_memory_limit_bytes{job="edge",instance="n1"}', values: '1000x27 stale 1000x51'}
      - {series: 'openclaw_memory_full{job="edge",instance="n1"}', values: '0x19 1x7 stale 1x30 0x20'}
    promql_expr_test:
      - {expr: *memory, eval_time: 7m35s}
      - {expr: 'count(ALERTS{alertname="OpenClawMemoryNearlyFull",alertstate="firing"})', eval_time: 8m20s, exp_samples: [{value: 1}]}
      - {expr: *memory, eval_time: 15m30s}

  - name: growth is reported with its remedies, also if the table changes, until the node stops warning
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x80'}
      - {series: 'openclaw_memory_data_ratio{job="edge",instance="n1"}', values: '0.5x19 0.92x60'}
      - {series: 'openclaw_memory_advised_bytes{job="edge",instance="n1"}', values: '_x20 402653184x19 stale'}
      - {series: 'openclaw_memory_growing_info{job="edge",instance="n1",table="ratings"}', values: '_x20 1x3 stale'}
      - {series: 'openclaw_memory_growing_info{job="edge",instance="n1",table="limit monthly"}', values: '_x24 1x15 stale'}
      - {series: 'openclaw_memory_advised_max_buckets{job="edge",instance="n1",bucket="monthly"}', values: '_x24 2400000x15 stale'}
    promql_expr_test:
      - {expr: &filling 'ALERTS{alertname="OpenClawMemoryFilling",alertstate="firing"}', eval_time: 6m50s}
      - {expr: *filling, eval_time: 11m30s}
    alert_rule_test:
      - eval_time: 7m30s
        alertname: OpenClawMemoryFilling
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: warning}
            exp_annotations:
              summary: "The data of edge-1 is at 92% of what --max-memory allows"
              description: "From 100%, node edge-1 (n1) closes the limits that grow to new keys. Grown most: limit monthly. Give each node 384MiB of memory. If the keys are invented, lower the limit's max_buckets to 2400000 instead."
              promised: 3m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmemoryfilling
