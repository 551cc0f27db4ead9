# The records that give each target its names.
rule_files: [../rules/recording.yml]
evaluation_interval: 15s

tests:
  - name: each target has its newest names
    interval: 15s
    input_series:
      # n1 is no longer scraped, and n2 is renamed.
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1 stale'}
      - {series: 'openclaw_build_info{namespace="x",job="edge",instance="n2",node="edge-9",region="ap",cluster="b"}', values: '1 stale'}
      - {series: 'openclaw_build_info{namespace="x",job="edge",instance="n2",node="edge-2",region="us",cluster="a"}', values: '_ 1'}
      - {series: 'openclaw_build_info{namespace="y",job="old",instance="n1",node="old-1",region="eu",cluster="a"}', values: '1 1'}
    promql_expr_test:
      - expr: sum without () (openclaw:node:info)
        eval_time: 15s
        exp_samples:
          - &n1 {labels: '{job="edge",instance="n1",node="edge-1",region="eu",cluster="a",edge_cluster="a"}', value: 1}
          - {labels: '{job="edge",instance="n2",node="edge-2",region="us",cluster="a",edge_cluster="a"}', value: 1}
          - {labels: '{job="old",instance="n1",node="old-1",region="eu",cluster="a",edge_cluster="a"}', value: 1}
      - expr: sum without () (openclaw:node:info_with_namespace)
        eval_time: 15s
        exp_samples:
          - *n1
          - {labels: '{namespace="x",job="edge",instance="n2",node="edge-2",region="us",cluster="a",edge_cluster="a"}', value: 1}
          - {labels: '{namespace="y",job="old",instance="n1",node="old-1",region="eu",cluster="a",edge_cluster="a"}', value: 1}
