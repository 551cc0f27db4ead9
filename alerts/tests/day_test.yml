# What has been gone for a day is forgotten, and not before: such long looks back get a file of
# their own, as each costs thousands of evaluations at 15 s.
rule_files: [../rules/recording.yml, ../rules/cluster.yml]
group_eval_order: [openclaw-recording, openclaw-cluster] # as they are evaluated in any order otherwise
evaluation_interval: 10m

tests:
  - name: who is gone is remembered for a day
    interval: 10m
    input_series:
      - {series: 'up{job="edge",instance="n1"}', values: '1x200'}
      - {series: 'up{job="edge",instance="n2"}', values: '1x5 0x200'}
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x200'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x5 stale'}
      - {series: 'up{job="old",instance="n1"}', values: '1x5 stale'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x5 stale'}
      - {series: 'openclaw_exporter_nodes{job="exporter",instance="x"}', values: '3x5 stale'}
      - {series: 'openclaw_exporter_last_poll_timestamp_seconds{job="exporter",instance="x"}', values: '0+600x5 stale'}
      - {series: 'openclaw_build_info{namespace="x",job="edge",instance="app",node="app",region="eu"}', values: '1x5 stale'}
      - {series: 'openclaw_cluster_non_voter{namespace="x",job="edge",instance="app"}', values: '1x5 stale'}
    promql_expr_test:
      - expr: group by (alertname, job, node) (ALERTS{alertstate="firing",alertname!="OpenClawWatchdog"})
        eval_time: 23h
        exp_samples:
          - {labels: '{alertname="OpenClawNodeDown",job="edge",node="edge-2"}', value: 1}
          - {labels: '{alertname="OpenClawAbsent",job="old"}', value: 1}
          - {labels: '{alertname="OpenClawMonitoringFailing",job="exporter"}', value: 1}
      - expr: group by (alertname, job, instance, node) (ALERTS{alertstate="firing",alertname!="OpenClawWatchdog"}) # down still, its name forgotten
        eval_time: 26h
        exp_samples: [{labels: '{alertname="OpenClawNodeDown",job="edge",instance="n2"}', value: 1}]
      - {expr: &named 'count(openclaw:node:info{node="app"})', eval_time: 23h, exp_samples: [{value: 1}]}
      - {expr: *named, eval_time: 26h}
      - {expr: &placed 'count(openclaw:node:info_with_namespace{namespace="x"})', eval_time: 23h, exp_samples: [{value: 1}]}
      - {expr: *placed, eval_time: 26h}
      - {expr: &nonVoter 'count(openclaw:node:non_voter)', eval_time: 23h, exp_samples: [{value: 1}]}
      - {expr: *nonVoter, eval_time: 26h}

  - name: a former job is superseded for as long as it is remembered
    interval: 10m
    input_series:
      - {series: 'openclaw_build_info{job="former",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '1x5 stale'}
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",cluster="a"}', values: '_x6 1x160'}
    promql_expr_test:
      - {expr: &superseded 'count(openclaw:job:superseded{job="former"})', eval_time: 23h, exp_samples: [{value: 1}]}
      - {expr: *superseded, eval_time: 26h}
