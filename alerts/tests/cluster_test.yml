# As in buckets_test.yml: trouble begins at 5m; silent 25 s before the promise, firing 20 s after it;
# job old has a target of the same name.
rule_files: [../rules/recording.yml, ../rules/cluster.yml]
group_eval_order: [openclaw-recording, openclaw-cluster] # as they are evaluated in any order otherwise
evaluation_interval: 15s

tests:
  # edge-3 crashes at 5m: one of three, and the survivors know it within a scrape. Of all that could speak of it,
  # two may: it is down, and they miss it. It is no split and no broken link, and the exporter does not repeat it.
  - name: a crash is not a split
    interval: 15s
    input_series:
      - {series: 'up{job="edge",instance="n1"}', values: '1x30 0 1x88'} # and one failed scrape of a live one
      - {series: 'up{job="edge",instance="n2"}', values: '1x120'}
      - {series: 'up{job="edge",instance="n3"}', values: '1x19 0x59 1x40'}
      - {series: 'up{job="old",instance="n1"}', values: '1x120'}
      - {series: 'up{job="web",instance="n1"}', values: '0x120'} # not ours
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x30 stale 1x88'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x19 stale _x59 1x40'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n1",state="alive"}', values: '3x19 2x10 stale 2x48 3x40'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n2",state="alive"}', values: '3x19 2x59 3x40'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n3",state="alive"}', values: '3x19 stale _x59 3x40'}
      - {series: 'openclaw_cluster_members{job="old",instance="n1",state="alive"}', values: '1x120'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n1",state="unreachable"}', values: '0x19 1x10 stale 1x48 0x40'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n2",state="unreachable"}', values: '0x19 1x49 0x50'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n3",state="unreachable"}', values: '0x19 stale _x59 0x40'}
      - {series: 'openclaw_gossip_frames_received_total{job="edge",instance="n1",peer="edge-3"}', values: '0+75x19 1500x10 stale 1500x48 0+75x40'}
      - {series: 'openclaw_gossip_frames_received_total{job="edge",instance="n2",peer="edge-3"}', values: '0+75x19 1500x59 0+75x40'}
      - {series: 'openclaw_replication_lag_seconds{job="edge",instance="n1",peer="edge-3"}', values: '0x19 9x10 stale 9x48 0x40'}
      - {series: 'openclaw_replication_lag_seconds{job="edge",instance="n2",peer="edge-3"}', values: '0x120'}
      - {series: 'openclaw_exporter_node_answering{job="exporter",instance="x",target="t3",node="edge-3"}', values: '1x19 0x59 1x40'}
    promql_expr_test:
      - {expr: &down 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawNodeDown",alertstate="firing"})', eval_time: 6m5s}
      - expr: *down
        eval_time: 6m50s
        exp_samples: &isdown [{labels: '{job="edge",instance="n3",node="edge-3",region="ap",severity="warning"}', value: 1}]
      - {expr: *down, eval_time: 19m30s, exp_samples: *isdown}
      - {expr: *down, eval_time: 21m30s}
      - {expr: &missing 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawMembersMissing",alertstate="firing"})', eval_time: 6m35s}
      - expr: *missing
        eval_time: 7m20s
        exp_samples: &misses
          - {labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="warning"}', value: 1}
          - {labels: '{job="edge",instance="n2",node="edge-2",region="us",severity="warning"}', value: 1}
      - {expr: *missing, eval_time: 17m, exp_samples: *misses}
      - {expr: *missing, eval_time: 21m30s}
      - {expr: &never 'group by (alertname) (ALERTS{alertname=~"OpenClawClusterSplit|OpenClawLinkFailing|OpenClawAbsent|OpenClawFlapping",alertstate="firing"})', eval_time: 6m}
      - {expr: *never, eval_time: 15m}
      - {expr: *never, eval_time: 20m30s}
      - {expr: 'openclaw:job:nodes_up{job="edge"}', eval_time: 5m30s, exp_samples: [{labels: 'openclaw:job:nodes_up{job="edge"}', value: 3}]}
      - {expr: 'openclaw:job:nodes_up{job="edge"}', eval_time: 6m5s, exp_samples: [{labels: 'openclaw:job:nodes_up{job="edge"}', value: 2}]}
    alert_rule_test:
      - eval_time: 19m
        alertname: OpenClawMembersMissing
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: warning}
            exp_annotations:
              summary: "edge-1 cannot reach 1 member(s)"
              description: "Node edge-1 (n1) cannot reach 1 member(s) of its cluster. Peers that sent nothing in the last minute: edge-3."
              promised: 2m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmembersmissing

  # The same three, and edge-3 cut off at 5m instead. edge-1 fails a scrape, edge-2 was upgraded.
  - name: a split is not a crash
    interval: 15s
    input_series:
      - {series: 'up{job="edge",instance="n1"}', values: '1x22 0 1x96'}
      - {series: 'up{job="edge",instance="n2"}', values: '1x120'}
      - {series: 'up{job="edge",instance="n3"}', values: '1x120'}
      - {series: 'up{job="old",instance="n1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x22 stale 1x96'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x10 stale'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="2"}', values: '_x11 1x110'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n1",state="alive"}', values: '3x19 2x2 stale 2x56 3x40'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n2",state="alive"}', values: '3x19 2x59 3x40'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n3",state="alive"}', values: '3x19 1x59 3x40'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n3",state="unreachable"}', values: '2x19 4x59 2x40'} # two died long ago
      - {series: 'openclaw_cluster_members{job="old",instance="n1",state="alive"}', values: '1x120'}
      - {series: 'openclaw_gossip_frames_received_total{job="edge",instance="n1",peer="edge-2"}', values: '0+75x22 stale 1700+75x96'}
      - {series: 'openclaw_gossip_frames_received_total{job="edge",instance="n1",peer="edge-3"}', values: '0+75x19 1500x2 stale 1500x96'}
      - {series: 'openclaw_gossip_frames_received_total{job="edge",instance="n2",peer="edge-3"}', values: '0+75x19 1500x9 stale stale stale 1500x90'}
      - {series: 'openclaw_replication_lag_seconds{job="edge",instance="n2",peer="edge-3"}', values: '0x29 stale stale stale 0x90'}
      - {series: 'openclaw_gossip_frames_received_total{job="edge",instance="n3",peer="edge-1"}', values: '0+75x19 1500x59 1500+75x40'}
      - {series: 'openclaw_gossip_frames_received_total{job="edge",instance="n3",peer="edge-0"}', values: '0+75x19 1500x100'} # has left, which n1 has not heard
      - {series: 'openclaw_replication_lag_seconds{job="edge",instance="n1",peer="edge-0"}', values: '0x120'}
      - {series: 'openclaw_replication_lag_seconds{job="old",instance="n3",peer="edge-0"}', values: '0x120'}
      # Dead since long ago: another node of this cluster, and one of the other that is called edge-3, too.
      - {series: 'up{job="edge",instance="n8"}', values: '1x3 0x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n8",node="edge-8",region="eu",version="1"}', values: '1x3 stale'}
      - {series: 'up{job="old",instance="n9"}', values: '1x3 0x120'}
      - {series: 'openclaw_build_info{job="old",instance="n9",node="edge-3",region="eu",version="1"}', values: '1x3 stale'}
      - {series: 'openclaw_replication_lag_seconds{job="edge",instance="n1",peer="edge-2"}', values: '0x22 stale 0x96'}
      - {series: 'openclaw_replication_lag_seconds{job="edge",instance="n1",peer="edge-3"}', values: '0x22 stale 0x96'}
      - {series: 'openclaw_replication_lag_seconds{job="edge",instance="n3",peer="edge-1"}', values: '0x120'}
    promql_expr_test:
      - {expr: &split 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawClusterSplit",alertstate="firing"})', eval_time: 6m35s}
      - expr: *split
        eval_time: 7m20s
        exp_samples: &issplit
          - {labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="critical"}', value: 1}
          - {labels: '{job="edge",instance="n2",node="edge-2",region="us",severity="critical"}', value: 1}
          - {labels: '{job="edge",instance="n3",node="edge-3",region="ap",severity="critical"}', value: 1}
      - {expr: *split, eval_time: 19m, exp_samples: *issplit}
      - {expr: *split, eval_time: 21m30s}
      - {expr: &silent 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawLinkFailing",alertstate="firing"})', eval_time: 7m35s}
      - expr: *silent
        eval_time: 8m35s
        exp_samples: &issilent
          - {labels: '{job="edge",instance="n1",peer="edge-3",node="edge-1",region="eu",severity="warning"}', value: 1}
          - {labels: '{job="edge",instance="n2",peer="edge-3",node="edge-2",region="us",severity="warning"}', value: 1}
          - {labels: '{job="edge",instance="n3",peer="edge-1",node="edge-3",region="ap",severity="warning"}', value: 1}
      - {expr: *silent, eval_time: 19m, exp_samples: *issilent}
      - {expr: '(group without (alertname, alertstate) (ALERTS{alertname="OpenClawNodeDown",instance=~"n[123]"}))', eval_time: 7m}

  # Everybody of job edge is gone at 5m, by way of service discovery: not even up is left.
  - name: a whole cluster is absent
    interval: 15s
    input_series:
      - {series: 'up{job="edge",instance="n1"}', values: '1x19 stale'}
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x19 stale'}
      - {series: 'up{job="old",instance="n1"}', values: '1x30 0 1x9 0x80'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x30 stale 1x9 stale'}
    promql_expr_test:
      - {expr: &absent 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawAbsent",alertstate="firing"})', eval_time: 6m35s}
      - expr: *absent
        eval_time: 7m20s
        exp_samples: [{labels: '{job="edge",severity="critical"}', value: 1}]
      - expr: *absent # and the other at 10m
        eval_time: 13m
        exp_samples:
          - {labels: '{job="edge",severity="critical"}', value: 1}
          - {labels: '{job="old",severity="critical"}', value: 1}

  # A target of the job that never answered, and one that died and came back under another name. The API of edge-7.
  - name: nodes are down
    interval: 15s
    input_series:
      - {series: 'up{job="edge",instance="n1"}', values: '1x120'}
      - {series: 'up{job="edge",instance="n2"}', values: '0x120'}
      - {series: 'up{job="edge",instance="n3"}', values: '1x9 0 0 0 1x30 0x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x9 stale'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-9",region="ap",version="1"}', values: '_x13 1x30 stale'}
      - {series: 'up{job="old",instance="n1"}', values: '1x120'}
      - {series: 'up{job="old",instance="n3"}', values: '1x50 0x120'}
      - {series: 'openclaw_exporter_node_answering{job="exporter",instance="x",target="t7",node="edge-7"}', values: '1x50 0x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
    promql_expr_test:
      - expr: &gone 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawNodeDown",alertstate="firing"})'
        eval_time: 8m
        exp_samples: [&gone2 {labels: '{job="edge",instance="n2",severity="warning"}', value: 1}]
      - expr: *gone
        eval_time: 20m
        exp_samples:
          - *gone2
          - {labels: '{job="edge",instance="n3",node="edge-9",region="ap",severity="warning"}', value: 1}
          - {labels: '{job="old",instance="n3",severity="warning"}', value: 1}
          - {labels: '{job="exporter",instance="x",target="t7",node="edge-7",severity="warning"}', value: 1}

  - name: the exporter speaks
    interval: 15s
    input_series:
      - {series: 'openclaw_exporter_split_groups{job="exporter",instance="x"}', values: '1x19 2x4 stale 2x54 1x40'}
      - {series: 'openclaw_exporter_split_groups{job="exporter",instance="y"}', values: '1x19 2x4 1 2x4 1 2x4 1 2x4 1 2x4 1 0x60'} # flaps; then nobody answers
      - {series: 'openclaw_exporter_node_group{job="exporter",instance="x",target="n1",node="edge-1"}', values: '1x120'}
      - {series: 'openclaw_exporter_node_group{job="exporter",instance="x",target="n3",node="edge-3"}', values: '1x19 2x59 1x40'}
      - {series: 'openclaw_exporter_node_group{job="exporter",instance="y",target="o1",node="old-1"}', values: '1x120'}
      - {series: 'openclaw_exporter_node_disagrees{job="exporter",instance="x",target="n1",node="edge-1",about="limits"}', values: '0x120'}
      - {series: 'openclaw_exporter_node_disagrees{job="exporter",instance="x",target="n2",node="edge-2",about="limits"}', values: '0x19 1x4 stale 1x90'}
      - {series: 'openclaw_exporter_node_disagrees{job="exporter",instance="x",target="n3",node="edge-3",about="members"}', values: '0x19 1x10 0 1x10 0 1x60'}
      - {series: 'openclaw_exporter_node_answering{job="exporter",instance="x",target="n1",node="edge-1"}', values: '1x120'}
      - {series: 'openclaw_exporter_node_answering{job="exporter",instance="x",target="n2",node="edge-2"}', values: '1x19 0x2 stale 0x90'}
      - {series: 'openclaw_exporter_node_answering{job="exporter",instance="x",target="n3",node="edge-3"}', values: '1x19 0x2 1 0x2 1 0x2 1 0x2 1x90'}
      - {series: 'openclaw_exporter_node_answering{job="exporter",instance="x",target="n4",node=""}', values: '0x120'}
    promql_expr_test:
      - {expr: &groups 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawClusterSplit",alertstate="firing"})', eval_time: 6m35s}
      - expr: *groups
        eval_time: 7m20s
        exp_samples: &two [{labels: '{job="exporter",instance="x",severity="critical"}', value: 1}]
      - {expr: *groups, eval_time: 19m30s, exp_samples: *two}
      - {expr: *groups, eval_time: 21m}
      - {expr: &disagree 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawNodesDisagree",alertstate="firing"})', eval_time: 9m35s}
      - expr: *disagree
        eval_time: 10m20s
        exp_samples: [{labels: '{job="exporter",instance="x",target="n2",node="edge-2",about="limits",severity="warning"}', value: 1}]
      - expr: &answering 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawNodeDown",alertstate="firing"})'
        eval_time: 6m5s
        exp_samples: &nobody [{labels: '{job="exporter",instance="x",target="n4",severity="warning"}', value: 1}]
      - expr: *answering
        eval_time: 6m50s
        exp_samples: &quiet
          - {labels: '{job="exporter",instance="x",target="n2",node="edge-2",severity="warning"}', value: 1}
          - {labels: '{job="exporter",instance="x",target="n4",severity="warning"}', value: 1}
      - {expr: *answering, eval_time: 20m, exp_samples: *quiet}
    alert_rule_test:
      - eval_time: 12m
        alertname: OpenClawClusterSplit
        exp_alerts:
          - exp_labels: {job: exporter, instance: x, severity: critical}
            exp_annotations:
              summary: "The cluster is partitioned: 2 groups"
              description: "Exporter x sees 2 groups of nodes: edge-1 (group 1) edge-3 (group 2). This is a network partition, not a crash. Each limit follows its on_partition policy."
              promised: 2m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawclustersplit

  # Rules: a failure, and three rounds skipped, for a window of 5m. The exporters: died ends at 5m; stuck still answers
  # scrapes, but asks nobody; of twin's two one dies; fail's three failed scrapes are bridged.
  - name: monitoring fails
    interval: 15s
    input_series:
      - {series: 'prometheus_rule_evaluation_failures_total{job="prometheus",instance="p",rule_group="/etc/r.yml;openclaw-buckets"}', values: '0x19 1x100'}
      - {series: 'prometheus_rule_evaluation_failures_total{job="prometheus",instance="p",rule_group="/etc/r.yml;other"}', values: '0+1x120'}
      - {series: 'prometheus_rule_evaluation_failures_total{job="prometheus",instance="p",rule_group="/etc/r.yml;openclaw-cluster"}', values: '7x30 0x80'} # a restart
      - {series: 'prometheus_rule_group_iterations_missed_total{job="prometheus",instance="p",rule_group="/etc/r.yml;openclaw-stores"}', values: '0x19 1 2 2.8x100'}
      - {series: 'prometheus_rule_group_iterations_missed_total{job="prometheus",instance="p",rule_group="/etc/r.yml;openclaw-cluster"}', values: '0x19 1.5x100'}
      - {series: 'prometheus_rule_group_iterations_missed_total{job="prometheus",instance="p",rule_group="/etc/r.yml;other"}', values: '0+1x100'}
      - {series: 'openclaw_exporter_nodes{job="died",instance="died-1"}', values: '3x19 stale'}
      - {series: 'openclaw_exporter_last_poll_timestamp_seconds{job="died",instance="died-1"}', values: '0+15x19 stale'}
      - {series: 'openclaw_exporter_nodes{job="stuck",instance="stuck-1"}', values: '3x120'}
      - {series: 'openclaw_exporter_last_poll_timestamp_seconds{job="stuck",instance="stuck-1"}', values: '0+15x19 285x100'}
      - {series: 'openclaw_exporter_nodes{job="twin",instance="twin-1"}', values: '3x19 stale'}
      - {series: 'openclaw_exporter_last_poll_timestamp_seconds{job="twin",instance="twin-1"}', values: '0+15x19 stale'}
      - {series: 'openclaw_exporter_nodes{job="twin",instance="y"}', values: '3x120'}
      - {series: 'openclaw_exporter_last_poll_timestamp_seconds{job="twin",instance="y"}', values: '-45+15x120'} # asks rarely
      - {series: 'openclaw_exporter_nodes{job="fail",instance="fail-1"}', values: '3x30 stale stale stale 3x86'}
      - {series: 'openclaw_exporter_last_poll_timestamp_seconds{job="fail",instance="fail-1"}', values: '0+15x30 stale stale stale 510+15x86'}
    promql_expr_test:
      - {expr: &fails 'group by (job, rule_group) (ALERTS{alertname="OpenClawMonitoringFailing",alertstate="firing"})', eval_time: 5m35s}
      - expr: *fails
        eval_time: 6m35s
        exp_samples:
          - &buckets {labels: '{job="prometheus",rule_group="/etc/r.yml;openclaw-buckets"}', value: 1}
          - &stores {labels: '{job="prometheus",rule_group="/etc/r.yml;openclaw-stores"}', value: 1}
      - {expr: *fails, eval_time: 7m5s, exp_samples: [*buckets, *stores, &died {labels: '{job="died"}', value: 1}, &stuck {labels: '{job="stuck"}', value: 1}]}
      - {expr: 'ALERTS{alertname="OpenClawMonitoringFailing",job="fail"}', eval_time: 8m20s}
      - {expr: *fails, eval_time: 9m20s, exp_samples: [*buckets, *stores, *died, *stuck]}
      - {expr: *fails, eval_time: 11m30s, exp_samples: [*died, *stuck]}

  - name: files are bad and old
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x24 stale 1x94'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1: cannot be read from 5m on. n2: mended within a minute. old: good.
      - {series: 'openclaw_config_last_reload_successful{job="edge",instance="n1"}', values: '1x19 0x4 stale 0x94'}
      - {series: 'openclaw_config_last_reload_successful{job="edge",instance="n2"}', values: '1x19 0x3 1x90'}
      - {series: 'openclaw_config_last_reload_successful{job="old",instance="n1"}', values: '1x120'}
      # n1's certificate cannot be used either, nor can old's.
      - {series: 'openclaw_tls_last_reload_successful{job="edge",instance="n1"}', values: '1x19 0x4 stale 0x94'}
      - {series: 'openclaw_tls_last_reload_successful{job="old",instance="n1"}', values: '1x19 0x100'}
      # n1: drifts from 5m on; n2 for the nine minutes of a rollout.
      - {series: 'openclaw_config_drift{job="edge",instance="n1",bucket="b"}', values: '0x19 1x4 stale 1x94'}
      - {series: 'openclaw_config_drift{job="edge",instance="n1",bucket="c"}', values: '0x23 stale 0x94'}
      - {series: 'openclaw_config_drift{job="edge",instance="n2",bucket="b"}', values: '0x19 1x35 0x60'}
      # n1's certificate expires at 48h10m: from 10m on that is less than two days. n2's has expired.
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="edge",instance="n1"}', values: '173400x41 stale stale stale 173400x76'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="edge",instance="n1"}', values: '604800x41 stale stale stale 604800x76'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="edge",instance="n2"}', values: '-3600x120'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="edge",instance="n2"}', values: '604800x120'}
      - {series: 'openclaw_tls_certificate_expiry_timestamp_seconds{job="edge",instance="n3"}', values: '260000x120'}
      - {series: 'openclaw_tls_certificate_lifetime_seconds{job="edge",instance="n3"}', values: '604800x120'}
    promql_expr_test:
      - {expr: &reload 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawReloadFailed",alertstate="firing"})', eval_time: 6m35s}
      - expr: *reload
        eval_time: 7m20s
        exp_samples: &bad
          - {labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="warning"}', value: 1}
          - {labels: '{job="old",instance="n1",node="old-1",region="eu",severity="warning"}', value: 1}
      - {expr: *reload, eval_time: 20m, exp_samples: *bad}
      - {expr: &drift 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawConfigDrift",alertstate="firing"})', eval_time: 14m35s}
      - expr: *drift
        eval_time: 15m20s
        exp_samples: &drifts [{labels: '{job="edge",instance="n1",bucket="b",node="edge-1",region="eu",severity="warning"}', value: 1}]
      - {expr: *drift, eval_time: 25m, exp_samples: *drifts}
      - expr: &expiry 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawCertificateExpiring",alertstate="firing"})'
        eval_time: 10m50s
        exp_samples: [&expired {labels: '{job="edge",instance="n2",node="edge-2",region="us",severity="warning"}', value: 1}]
      - expr: *expiry
        eval_time: 11m20s
        exp_samples: [&expires {labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="warning"}', value: 1}, *expired]
      - {expr: *expiry, eval_time: 25m, exp_samples: [*expires, *expired]}
    alert_rule_test:
      - eval_time: 20m
        alertname: OpenClawCertificateExpiring
        exp_alerts:
          - exp_labels: {job: edge, instance: n1, node: edge-1, region: eu, severity: warning}
            exp_annotations:
              summary: The certificate of edge-1 expires in 1d 23h 50m 0s
              description: "The TLS certificate of node edge-1 (n1) expires in 1d 23h 50m 0s. After that, clients cannot connect."
              promised: 1m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawcertificateexpiring
          - exp_labels: {job: edge, instance: n2, node: edge-2, region: us, severity: warning}
            exp_annotations:
              summary: The certificate of edge-2 has expired
              description: "The TLS certificate of node edge-2 (n2) has expired. Clients cannot connect."
              promised: 1m
              runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawcertificateexpiring

  - name: links and nodes are bad
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x26 stale 1x92'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x38 stale 1x80'}
      - {series: 'openclaw_build_info{job="edge",instance="n3",node="edge-3",region="ap",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n4",node="edge-4",region="ap",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1: 5.5 s behind edge-2, and 4.5 behind edge-3. n2: a peak every two minutes.
      - {series: 'openclaw_replication_lag_seconds{job="edge",instance="n1",peer="edge-2"}', values: '0.05x19 5.5x6 stale 5.5x92'}
      - {series: 'openclaw_replication_lag_seconds{job="edge",instance="n1",peer="edge-3"}', values: '0.05x19 4.5x6 stale 4.5x92'}
      - {series: 'openclaw_replication_lag_seconds{job="edge",instance="n2",peer="edge-1"}', values: '0.05x19 9x6 0.1 9x6 0.1 9x6 0.1 9x6 0.1 9x6 0.1 9x6 0.1 9x6 0.1 9x6 0.1 9x6 0.1 9x6 0.1'}
      - {series: 'openclaw_replication_lag_seconds{job="old",instance="n1",peer="old-2"}', values: '0x120'}
      # Frames: 0.11 a second are too many, 0.09 are not; restarts and lost packets are nobody's fault.
      - {series: 'openclaw_gossip_frames_dropped_total{job="edge",instance="n1",reason="key"}', values: '0x19 1.65+1.65x100'}
      - {series: 'openclaw_gossip_frames_dropped_total{job="edge",instance="n1",reason="queue"}', values: '0x19 1.35+1.35x100'}
      - {series: 'openclaw_gossip_frames_dropped_total{job="edge",instance="n1",reason="stale_writer"}', values: '0+100x120'}
      - {series: 'openclaw_gossip_frames_dropped_total{job="edge",instance="n1",reason="unknown"}', values: '0+100x120'}
      - {series: 'openclaw_gossip_frames_dropped_total{job="edge",instance="n1",reason="later"}', values: '0+100x120'}
      - {series: 'openclaw_gossip_frames_dropped_total{job="edge",instance="n1",reason="send"}', values: '0+100x120'}
      - {series: 'openclaw_gossip_frames_dropped_total{job="edge",instance="n1",reason="backlog"}', values: '0+100x120'}
      - {series: 'openclaw_gossip_frames_dropped_total{job="edge",instance="n1",reason="receipt"}', values: '0+100x120'}
      - {series: 'openclaw_gossip_frames_dropped_total{job="edge",instance="n2",reason="garbage"}', values: '0x37 2 stale 0x80'} # two, and a restart
      - {series: 'openclaw_gossip_frames_dropped_total{job="old",instance="n1",reason="key"}', values: '900x60 0x60'}
      # Lost three times within 10 minutes is flapping; twice, and lost for good, is not; nor are a rolling
      # restart of nine nodes, and an upgrade.
      - {series: 'openclaw_cluster_members{job="edge",instance="n1",state="unreachable"}', values: '0x20 1x5 0x5 1x5 0x5 1x80'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n2",state="unreachable"}', values: '0x20 1x5 0x5 1x5 0x80'}
      - {series: 'openclaw_cluster_members{job="edge",instance="n2",state="alive"}', values: '9 8 9 8 9 8 9 8 9 8 9 8 9 8 9 8 9 8 9x100'}
      - {series: 'process_start_time_seconds{job="edge",instance="n2"}', values: '1000x30 2000x90'}
      - {series: 'process_start_time_seconds{job="edge",instance="n3"}', values: '1000x20 2000x5 3000x2 3500x2 4000x90'}
      - {series: 'process_start_time_seconds{job="edge",instance="n4"}', values: '1000x20 2000x5 3000x5 4000x90'}
      - {series: 'process_start_time_seconds{job="web",instance="n1"}', values: '0+15x120'} # not ours
      - {series: 'openclaw_cluster_members{job="old",instance="n1",state="unreachable"}', values: '0x20 1x99'}
    promql_expr_test:
      - {expr: &lag 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawLinkFailing",alertstate="firing"})', eval_time: 7m35s}
      - expr: *lag
        eval_time: 8m20s
        exp_samples: &lags [{labels: '{job="edge",instance="n1",peer="edge-2",node="edge-1",region="eu",severity="warning"}', value: 1}]
      - {expr: *lag, eval_time: 15m, exp_samples: *lags}
      - {expr: &drop 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawGossipFramesDropped",alertstate="firing"})', eval_time: 9m5s}
      - expr: *drop
        eval_time: 10m5s
        exp_samples: &drops [{labels: '{job="edge",instance="n1",reason="key",node="edge-1",region="eu",severity="warning"}', value: 1}]
      - {expr: *drop, eval_time: 20m, exp_samples: *drops}
      - {expr: &flap 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawFlapping",alertstate="firing"})', eval_time: 8m5s}
      - expr: *flap
        eval_time: 10m
        exp_samples: [{labels: '{job="edge",instance="n3",node="edge-3",region="ap",severity="warning"}', value: 1}]
      - expr: *flap
        eval_time: 11m45s
        exp_samples: &flaps
          - {labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="warning"}', value: 1}
          - {labels: '{job="edge",instance="n3",node="edge-3",region="ap",severity="warning"}', value: 1}
      - {expr: *flap, eval_time: 14m40s, exp_samples: *flaps}
      - {expr: *flap, eval_time: 16m} # ten minutes after the first

  - name: nothing was ever scraped
    interval: 15s
    promql_expr_test:
      - expr: &fire group by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 0s
        exp_samples: [&dog {labels: '{alertname="OpenClawWatchdog",severity="none"}', value: 1}]
      - {expr: *fire, eval_time: 2m, exp_samples: [*dog, {labels: '{alertname="OpenClawAbsent",severity="critical"}', value: 1}]}

  # The clocks of both nodes in ap are 0.55 s ahead of the other three's; nobody else is named. In
  # job old one clock of three is 0.45 s slow, in job far 0.55 s.
  - name: clocks are skewed
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n4",node="edge-4",region="ap",version="1"}', values: '1x24 stale 1x94'}
      - {series: 'openclaw_build_info{job="edge",instance="n5",node="edge-5",region="ap",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_clock_skew_seconds{job="edge",instance="n1",peer="edge-2"}', values: '0.001x120'}
      - {series: 'openclaw_clock_skew_seconds{job="edge",instance="n1",peer="edge-3"}', values: '-0.001x120'}
      - {series: 'openclaw_clock_skew_seconds{job="edge",instance="n1",peer="edge-4"}', values: '0x19 0.55x100'}
      - {series: 'openclaw_clock_skew_seconds{job="edge",instance="n1",peer="edge-5"}', values: '0x19 0.55x100'}
      - {series: 'openclaw_clock_skew_seconds{job="edge",instance="n4",peer="edge-1"}', values: '0x19 -0.55x4 stale -0.55x94'}
      - {series: 'openclaw_clock_skew_seconds{job="edge",instance="n4",peer="edge-2"}', values: '0x19 -0.55x4 stale -0.55x94'}
      - {series: 'openclaw_clock_skew_seconds{job="edge",instance="n4",peer="edge-3"}', values: '0x19 -0.55x4 stale -0.55x94'}
      - {series: 'openclaw_clock_skew_seconds{job="edge",instance="n4",peer="edge-5"}', values: '0x23 stale 0x94'}
      - {series: 'openclaw_clock_skew_seconds{job="edge",instance="n5",peer="edge-1"}', values: '0x19 -0.55x100'}
      - {series: 'openclaw_clock_skew_seconds{job="edge",instance="n5",peer="edge-2"}', values: '0x19 -0.55x100'}
      - {series: 'openclaw_clock_skew_seconds{job="edge",instance="n5",peer="edge-3"}', values: '0x19 -0.55x100'}
      - {series: 'openclaw_clock_skew_seconds{job="edge",instance="n5",peer="edge-4"}', values: '0x120'}
      - {series: 'openclaw_clock_skew_seconds{job="old",instance="n1",peer="old-2"}', values: '0.45x120'}
      - {series: 'openclaw_clock_skew_seconds{job="old",instance="n1",peer="old-3"}', values: '0.45x120'}
      - {series: 'openclaw_build_info{job="far",instance="n1",node="far-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_clock_skew_seconds{job="far",instance="n1",peer="far-2"}', values: '0x19 0.55x100'}
      - {series: 'openclaw_clock_skew_seconds{job="far",instance="n1",peer="far-3"}', values: '0x19 0.55x100'}
    promql_expr_test:
      - {expr: &skew 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawClockSkew",alertstate="firing"})', eval_time: 9m20s}
      - expr: *skew
        eval_time: 10m20s
        exp_samples: &skews
          - {labels: '{job="far",instance="n1",node="far-1",region="eu",severity="warning"}', value: 1}
          - {labels: '{job="edge",instance="n4",node="edge-4",region="ap",severity="warning"}', value: 1}
          - {labels: '{job="edge",instance="n5",node="edge-5",region="ap",severity="warning"}', value: 1}
      - {expr: *skew, eval_time: 20m, exp_samples: *skews}

  - name: a running node is not ready
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # n1 fails a scrape at 8m and recovers at 10m. n2 is affected for a single scrape.
      - {series: 'openclaw_ready{job="edge",instance="n1"}', values: '1x19 0x11 stale 0x6 1x80'}
      - {series: 'openclaw_ready{job="edge",instance="n2"}', values: '1x19 0 1x99'}
    promql_expr_test:
      - {expr: &notready 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawNotReady",alertstate="firing"})', eval_time: 6m35s}
      - {expr: *notready, eval_time: 7m5s, exp_samples: &notready1 [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",severity="critical"}', value: 1}]}
      - {expr: *notready, eval_time: 8m5s, exp_samples: *notready1}
      - {expr: *notready, eval_time: 12m20s, exp_samples: *notready1}
      - {expr: *notready, eval_time: 13m20s}

  - name: a member stops and does not return
    interval: 15s
    input_series:
      - {series: 'openclaw_build_info{job="edge",instance="n1",node="edge-1",region="eu",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="edge",instance="n2",node="edge-2",region="us",version="1"}', values: '1x120'}
      - {series: 'openclaw_build_info{job="old",instance="n1",node="old-1",region="eu",version="1"}', values: '1x120'}
      # edge-3 is away from 5m to 15m, and n1 fails a scrape at 11m. edge-2 is away for four minutes.
      - {series: 'openclaw_cluster_member_stopped{job="edge",instance="n1",peer="edge-3"}', values: '0x19 1x23 stale 1x14 0x60'}
      - {series: 'openclaw_cluster_member_stopped{job="edge",instance="n1",peer="edge-2"}', values: '0x19 1x15 0x84'}
    promql_expr_test:
      - {expr: &stopped 'group without (alertname, alertstate) (ALERTS{alertname="OpenClawMemberStopped",alertstate="firing"})', eval_time: 9m35s}
      - {expr: *stopped, eval_time: 10m5s, exp_samples: &stopped1 [{labels: '{job="edge",instance="n1",node="edge-1",region="eu",peer="edge-3",severity="warning"}', value: 1}]}
      - {expr: *stopped, eval_time: 11m5s, exp_samples: *stopped1}
      - {expr: *stopped, eval_time: 15m5s}
