# A node with gossip.vote: false is scraped beside a voter, and dies. Then the same target runs a node that votes, which dies too.
rule_files:
  - ../rules/recording.yml
  - ../rules/cluster.yml
group_eval_order: [openclaw-recording, openclaw-cluster]
evaluation_interval: 15s

tests:
  - name: only the loss of a voter fires
    interval: 15s
    input_series:
      - {series: 'up{job="edge",instance="n1"}', values: '1x80'}
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="c"}', values: '1x80'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n1",state="alive"}', values: '1x39 2x9 1x30'}
      - {series: 'up{job="edge",instance="app"}', values: '1x19 0x19 1x9 0x30'}
      - {series: 'openclaw_build_info{job="edge",instance="app",node="app",region="eu",cluster="c"}', values: '1x19 stale _x19 1x9 stale'}
      - {series: 'openclaw_cluster_non_voter{job="edge",instance="app"}', values: '1x19 stale _x19 0x9 stale'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname!="OpenClawWatchdog"}[9m])
        eval_time: 9m30s
        exp_samples: []
      - expr: count by (alertname, node) (ALERTS{alertname!="OpenClawWatchdog",alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="OpenClawNodeDown",node="app"}', value: 1}
