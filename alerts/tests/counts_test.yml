# How nodes are counted while pods are replaced. rollout_test.go checks the alerts during whole rollouts.
rule_files: [../rules/recording.yml]
evaluation_interval: 15s

tests:
  # At 5m, edge-1 moves to a new address, and edge-4 replaces edge-2. edge-3 is scraped at two addresses.
  - name: a replaced pod and its successor count once
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",cluster="c"}', values: '1x19'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-1",cluster="c"}', values: '_x20 1x20'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-2",cluster="c"}', values: '1x19'}
      - {series: 'openclaw_build_info{job="edge",instance="n4",node="edge-4",cluster="c"}', values: '_x20 1x20'}
      - {series: 'openclaw_build_info{job="edge",instance="n5",node="edge-3",cluster="c"}', values: '1x40'}
      - {series: 'openclaw_build_info{job="edge",instance="n6",node="edge-3",cluster="c"}', values: '1x40'}
      - {series: 'openclaw_build_info{job="edge",instance="n7",node="app",cluster="c"}', values: '1x40'}
      - {series: 'openclaw_cluster_non_voter{job="edge",instance="n7"}', values: '1x40'}
      - {series: 'openclaw_cluster_non_voter{job="old",instance="n4"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'openclaw:job:nodes_up', eval_time: 5m15s, exp_samples: [{labels: 'openclaw:job:nodes_up{job="edge",cluster="c"}', value: 4}]}
      - &three {expr: 'openclaw:job:nodes_established', eval_time: 5m15s, exp_samples: [{labels: 'openclaw:job:nodes_established{job="edge",cluster="c"}', value: 3}]}
      - {<<: *three, eval_time: 6m15s}
