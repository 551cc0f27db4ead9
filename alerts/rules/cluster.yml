# Cluster alerts: node availability, connectivity, configuration, and the monitoring itself.
groups:
  - name: openclaw-cluster
    interval: 15s
    rules:
      # A crashed node exports no metrics, so no other rule covers it. The exporter also detects a node whose
      # API is unreachable while scrapes succeed. One failed scrape can be a restart, even if it is the only one in a minute.
      - alert: OpenClawNodeDown
        expr: |
          openclaw:node:down unless on (job, instance) (sum_over_time(up[3m]) > 0) == count_over_time(up[3m]) - 1
            or
          max_over_time(openclaw_exporter_node_answering[1m]) == 0
            unless on (node) openclaw:node:down
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "Node {{ or $labels.node $labels.target $labels.instance }} is not responding"
          description: "Node {{ or $labels.node \"(name unknown)\" }} has not responded to {{ with $labels.target }}API requests at {{ . }}{{ else }}scrapes at {{ $labels.instance }}{{ end }} for a minute. If the remaining nodes form a majority, they continue to refill at the full rate."
          promised: 1m30s
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawnodedown

      # Covers a lost majority where no limit refills, as with quotas, and a start that does not finish.
      - alert: OpenClawNotReady
        expr: |
          (max_over_time(openclaw_ready[1m]) == 0)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
            unless on (job, instance) openclaw:node:loading
        for: 1m
        keep_firing_for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} is running but not ready"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) returns 503 from /readyz, so load balancers send it no traffic. It has lost its majority, cannot finish starting, or cannot apply the limits of its cluster."
          promised: 2m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawnotready

      - alert: OpenClawLoadStalled
        expr: |
          (min_over_time(openclaw_load_stalled[1m]) == 1)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 1m
        keep_firing_for: 4m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} has stopped loading its data"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) is not ready, because its data is not arriving. The body of /readyz gives the reason. Do not stop another node."
          promised: 2m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawloadstalled

      # Present for each job and cluster of which another job has scraped a node later, as after a job was renamed.
      # Of several jobs for the same nodes, the last one to see any of them is never in it.
      - record: openclaw:job:superseded
        expr: |
          max by (job, cluster) (
            max by (instance, node, cluster) (last_over_time(openclaw:node:seen_seconds_with_namespace[1d]))
              + on (instance, node, cluster) group_right () 0 * last_over_time(openclaw:node:seen_seconds_with_namespace[1d])
          ) > max by (job, cluster) (last_over_time(openclaw:node:seen_seconds_with_namespace[1d]))

      # Fires if no node is scraped at all, or none of a cluster that had nodes in the last 24 hours. A target counts
      # only for its newest cluster, so renaming a cluster does not fire it.
      - alert: OpenClawAbsent
        expr: |
          group by (job, namespace, edge_cluster) (label_replace(
            topk by (job, instance) (1, last_over_time(openclaw:node:seen_seconds_with_namespace[1d]))
              unless on (job, cluster) (last_over_time(openclaw_build_info[1m]) or openclaw:job:superseded),
            "edge_cluster", "$1", "cluster", "(.*)"
          ))
            or on ()
          absent_over_time(openclaw_build_info[1m])
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No metrics from any node{{ with $labels.edge_cluster }} in cluster {{ . }}{{ end }}{{ with $labels.job }} of job {{ . }}{{ end }}{{ if printf \"openclaw:node:certificate_expiry{job='%s',edge_cluster='%s'} < time()\" $labels.job $labels.edge_cluster | query }}: TLS certificates have expired{{ end }}"
          description: "Prometheus has not scraped any OpenClaw Edge node{{ with $labels.edge_cluster }} in cluster {{ . }}{{ end }}{{ with $labels.job }} of job {{ . }}{{ end }} for a minute. {{ if printf \"openclaw:node:certificate_expiry{job='%s',edge_cluster='%s'} < time()\" $labels.job $labels.edge_cluster | query }}The certificates that it last saw have expired, so callers cannot connect either. Renew them.{{ else }}All nodes are down, or service discovery has lost them.{{ end }} Other alerts about these nodes cannot fire."
          promised: 2m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawabsent

      - alert: OpenClawMembersMissing
        expr: |
          (min without (state) (min_over_time(openclaw_cluster_members{state="unreachable"}[1m])) > 0)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
            unless on (job, instance) openclaw:node:relayed
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} cannot reach {{ $value }} member(s)"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) cannot reach {{ $value }} member(s) of its cluster. Peers that sent nothing in the last minute:{{ range printf \"rate(openclaw_gossip_frames_received_total{job='%s',instance='%s'}[1m]) == 0\" $labels.job $labels.instance | query }} {{ .Labels.peer }}{{ else }} none, so the node's outgoing traffic is being lost{{ end }}."
          promised: 2m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmembersmissing

      # With gossip.voters, a node stays a member while it restarts. It does not count as unreachable then.
      - alert: OpenClawMemberStopped
        expr: |
          (min_over_time(openclaw_cluster_member_stopped[1m]) == 1)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 4m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.peer }} has stopped and not returned"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) has been waiting for {{ $labels.peer }} for five minutes. That member has shut down cleanly, and the cluster needs it to have as many voters as gossip.voters."
          promised: 5m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmemberstopped

      # Present for each node that has reached fewer nodes than are up for a minute. The value is how many it reaches.
      # Both sides use a one-minute window; otherwise they would differ for one scrape after a crash.
      - record: openclaw:node:split
        expr: |
          (
            max without (state) (max_over_time(openclaw_cluster_members{state="alive"}[1m]))
              * on (job, instance) group_left (node, region, cluster, edge_cluster) openclaw:node:info_with_namespace
          ) < on (job, cluster) group_left () openclaw:job:nodes_established

      # The part of `openclaw:node:split` that is no partition, because another voter reaches all nodes and relays their changes.
      # A node without a majority is never in it, because a rollout can make the other side look complete.
      - record: openclaw:node:relayed
        expr: |
          openclaw:node:split and on (job, cluster) (
            (min_over_time(openclaw_cluster_members{state="alive"}[1m]) unless on (job, instance) openclaw:node:non_voter)
              * on (job, instance) group_left (cluster) openclaw:node:info_with_namespace
              >= on (job, cluster) group_left () openclaw:job:nodes_established
          ) unless on (job, instance) max_over_time(openclaw_cluster_spare_voters[1m]) < 0

      # Fires when a node reaches fewer nodes than are up. A crash or a rollout lowers both numbers, so it does not fire.
      # The exporter also detects partitions among nodes that this Prometheus does not scrape. It has another job, so it
      # stays silent about one that its nodes report, which would otherwise open a second incident.
      - alert: OpenClawClusterSplit
        expr: |
          openclaw:node:split unless openclaw:node:relayed
            or
          min_over_time(openclaw_exporter_split_groups[1m]) > 1
            unless on (job, instance) (openclaw_exporter_node_group and on (node) openclaw:node:split)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The cluster is partitioned: {{ with $labels.node }}{{ . }} reaches only {{ $value }} node(s){{ else }}{{ $value }} groups{{ end }}"
          description: "{{ if $labels.node }}Node {{ $labels.node }} ({{ $labels.instance }}) reaches {{ $value }} node(s) including itself, but more are up.{{ else }}Exporter {{ $labels.instance }} sees {{ $value }} groups of nodes:{{ range printf \"sort(openclaw_exporter_node_group{job='%s',instance='%s'})\" $labels.job $labels.instance | query }} {{ .Labels.node }} (group {{ .Value }}){{ end }}.{{ end }} This is a network partition, not a crash. Each limit follows its on_partition policy."
          promised: 2m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawclustersplit

      # Missing frames reveal a broken link even without traffic; lag reveals a slow one. Peers that have left
      # the cluster or are known to be down are excluded.
      - alert: OpenClawLinkFailing
        expr: |
          (
            (
              min_over_time(openclaw_replication_lag_seconds[2m]) > 5
                or
              rate(openclaw_gossip_frames_received_total[2m]) == 0
                and on (job, instance, peer) last_over_time(openclaw_replication_lag_seconds[1m])
            ) unless on (job, peer) label_replace(openclaw:node:down, "peer", "$1", "node", "(.+)")
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 1m
        keep_firing_for: 3m # if the peer is lost next, that incident inhibits this warning before it resolves
        labels:
          severity: warning
        annotations:
          summary: "The gossip link between {{ $labels.node }} and {{ $labels.peer }} is failing"
          description: "{{ if $value }}{{ $labels.peer }} has not acknowledged a change that node {{ $labels.node }} ({{ $labels.instance }}) made {{ printf \"%.1f\" $value }} seconds ago. Until it does, both nodes may spend the same tokens.{{ else }}Node {{ $labels.node }} ({{ $labels.instance }}) has received nothing from {{ $labels.peer }} for two minutes, although that peer is not known to be down.{{ end }}"
          promised: 3m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawlinkfailing

      # The excluded reasons occur during normal starts, stops and packet loss, and need no action.
      - alert: OpenClawGossipFramesDropped
        expr: |
          (
            sum by (job, instance, reason) (
              rate(openclaw_gossip_frames_dropped_total{reason!~"backlog|later|receipt|send|stale_writer|unknown"}[3m])
            ) > 0.1
          ) * on (job, instance) group_left (node, region, edge_cluster, namespace) openclaw:node:info_with_namespace
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} is dropping gossip frames ({{ $labels.reason }})"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) is dropping {{ printf \"%.2g\" $value }} gossip frames per second. Reason: {{ $labels.reason }}."
          promised: 5m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawgossipframesdropped

      # Takes the median offset of all clocks, including the node's own (0). This identifies the node whose clock
      # is wrong, even if two nodes in one region are off by the same amount.
      - alert: OpenClawClockSkew
        expr: |
          (
            abs(quantile by (job, instance) (
              0.5, avg_over_time(openclaw_clock_skew_seconds[2m]) or 0 * openclaw:node:info_with_namespace
            )) > 0.5
          ) * on (job, instance) group_left (node, region, edge_cluster, namespace) openclaw:node:info_with_namespace
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.node }} is off by {{ printf \"%.1f\" $value }} s"
          description: "The wall clock of node {{ $labels.node }} ({{ $labels.instance }}) differs from the cluster median by {{ printf \"%.1f\" $value }} seconds. Quota windows follow the median clock, so they shift only if most clocks are wrong."
          promised: 5m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawclockskew

      # Fires on three losses of a member or four restarts in ten minutes. A rolling restart does not fire it:
      # nodes stop cleanly, so none becomes unreachable, and each process restarts once.
      - alert: OpenClawFlapping
        expr: |
          (
            max without (state) (changes(openclaw_cluster_members{state="unreachable"}[10m])) > 4
              or
            changes(process_start_time_seconds[10m]) > 3 # enabling encryption takes three restarts
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} is repeatedly losing peers or restarting"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) has restarted, or seen members become unreachable or return, {{ $value }} times in ten minutes. Each loss slows refill for at least one failure-detection timeout (gossip.lease)."
          promised: 10m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawflapping

      # Compares with the median, so that only the outlier fires. A reload applies on all nodes at the same
      # time, but their scrapes are staggered, which "for" absorbs.
      - alert: OpenClawNodesDisagree
        expr: |
          openclaw:bucket:configured_rate
            != on (job, cluster, bucket) group_left ()
          quantile by (job, cluster, bucket) (0.5, openclaw:bucket:configured_rate)
            or
          openclaw:bucket:configured_capacity
            != on (job, cluster, bucket) group_left ()
          quantile by (job, cluster, bucket) (0.5, openclaw:bucket:configured_capacity)
            or
          min_over_time(openclaw_exporter_node_disagrees[1m]) > 0
        for: 4m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} disagrees with its peers on {{ or $labels.about $labels.bucket }}"
          description: "{{ if $labels.about }}Node {{ $labels.node }} ({{ $labels.target }}) reports different {{ $labels.about }} than most nodes.{{ else }}The capacity or refill rate of limit {{ $labels.bucket }} is {{ $value }} on node {{ $labels.node }} ({{ $labels.instance }}), which differs from most nodes of cluster {{ $labels.cluster }}.{{ end }}"
          promised: 5m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawnodesdisagree

      - alert: OpenClawConfigDrift
        expr: |
          (min_over_time(openclaw_config_drift[5m]) > 0)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The config file of {{ $labels.node }} differs from the cluster for limit {{ $labels.bucket }}"
          description: "Limit {{ $labels.bucket }} in the config file of node {{ $labels.node }} ({{ $labels.instance }}) differs from the definition that is active in the cluster. The file has an older version, or the same version with different content."
          promised: 10m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawconfigdrift

      - alert: OpenClawReloadFailed
        expr: |
          (
            max_over_time(openclaw_config_last_reload_successful[1m]) == 0
              or
            max_over_time(openclaw_tls_last_reload_successful[1m]) == 0
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} failed to reload its config file or certificate"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) could not load its new config file or TLS certificate, and is still using the previous one. Its log has the error."
          promised: 2m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawreloadfailed

      # The node has the thresholds. "for" outlasts its memory of one burst.
      - alert: OpenClawCallersRejected
        expr: |
          (min_over_time(openclaw_callers_rejected[1m]) == 1)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} rejects its callers: {{ if eq $labels.cause \"token\" }}wrong API token{{ else if eq $labels.cause \"tls\" }}TLS handshakes fail{{ else }}unknown limit{{ end }}"
          description: "Node {{ $labels.node }} ({{ $labels.instance }}) rejects many requests. {{ if eq $labels.cause \"token\" }}A token rotation has probably missed the node or its callers.{{ else if eq $labels.cause \"tls\" }}Callers use plain HTTP, do not trust its certificate, or lack a client certificate.{{ else }}A limit that they name was probably renamed or removed.{{ end }} Run openclaw-edge status."
          promised: 3m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawcallersrejected

      # Seconds for which each node's certificate is valid in all. It outlasts failing scrapes.
      - record: openclaw:node:certificate_lifetime
        expr: |
          max by (job, instance) (
            openclaw_tls_certificate_lifetime_seconds
              or on (job, instance)
            last_over_time(openclaw_tls_certificate_lifetime_seconds[1d])
          )

      # Unix time at which each node's certificate expires. It outlasts failing scrapes, which an expired certificate causes.
      - record: openclaw:node:certificate_expiry
        expr: |
          (
            last_over_time(openclaw_tls_certificate_expiry_timestamp_seconds[1m])
              or on (job, instance)
            last_over_time(openclaw_tls_certificate_expiry_timestamp_seconds[1d]) and on (job, instance) up == 0
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace

      # Fires in the last sixth of the lifetime, at most 30 days. Renewal is due when a third is left. It also fires in the
      # last two days, except for a certificate of up to six days, which is not due by then. The metrics exist only with TLS.
      - alert: OpenClawCertificateExpiring
        expr: |
          (
            last_over_time(openclaw_tls_certificate_expiry_timestamp_seconds[1m]) - time()
              < on (job, instance) group_left () clamp_max(openclaw:node:certificate_lifetime / 6, 2592000)
              or
            last_over_time(openclaw_tls_certificate_expiry_timestamp_seconds[1m]) - time() < 172800
              unless last_over_time(openclaw_tls_certificate_lifetime_seconds[1m]) <= 518400
          ) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The certificate of {{ $labels.node }} {{ if gt $value 0.0 }}expires in {{ humanizeDuration $value }}{{ else }}has expired{{ end }}"
          description: "The TLS certificate of node {{ $labels.node }} ({{ $labels.instance }}) {{ if gt $value 0.0 }}expires in {{ humanizeDuration $value }}. After that, clients{{ else }}has expired. Clients{{ end }} cannot connect."
          promised: 1m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawcertificateexpiring

      # Fires in the last twelfth of the lifetime, at most seven days. It continues when scrapes fail, but does not begin
      # then: a node that is down cannot show its renewed certificate.
      - alert: OpenClawCertificateNotRenewed
        expr: |
          openclaw:node:certificate_expiry - time()
            < on (job, instance) group_left () clamp_max(openclaw:node:certificate_lifetime / 12, 604800)
            and on (job, instance) (
              last_over_time(openclaw_tls_certificate_expiry_timestamp_seconds[1m])
                or
              last_over_time(ALERTS{alertname="OpenClawCertificateNotRenewed"}[2h])
            )
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The certificate of {{ $labels.node }} {{ if gt $value 0.0 }}expires in {{ humanizeDuration $value }}{{ else }}has expired{{ end }}"
          description: "Renew the TLS certificate of node {{ $labels.node }} ({{ $labels.instance }}) now. With an expired one, neither callers nor Prometheus can connect."
          promised: 1m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawcertificatenotrenewed

      # Rule failures are visible only if Prometheus scrapes itself. The last clause matches an exporter that ran
      # in the last 24 hours but has not polled for a minute, under any job: it is down, stuck, or missing from service discovery.
      - alert: OpenClawMonitoringFailing
        expr: |
          increase(prometheus_rule_evaluation_failures_total{rule_group=~".*;openclaw-.*"}[5m]) > 0
            or
          increase(prometheus_rule_group_iterations_missed_total{rule_group=~".*;openclaw-.*"}[5m]) > 2
            or
          group by (job, namespace) (last_over_time(openclaw_exporter_nodes[1d]))
            unless on (job) (
              last_over_time(openclaw_exporter_nodes[1d])
                and on (instance) time() - max_over_time(openclaw_exporter_last_poll_timestamp_seconds[1m]) < 60
            )
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.rule_group }}Rule group {{ . }} is not being evaluated{{ else }}The exporter of job {{ $labels.job }} is down{{ end }}"
          description: "{{ with $labels.rule_group }}Prometheus failed or skipped evaluations of rule group {{ . }} in the last five minutes.{{ else }}No exporter of job {{ $labels.job }} has polled its nodes for a minute.{{ end }} Some alerts may not fire."
          promised: 6m
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawmonitoringfailing

      # Always fires. If its notifications stop, the alerting pipeline is broken.
      - alert: OpenClawWatchdog
        expr: vector(1)
        for: 0s
        labels:
          severity: none
        annotations:
          summary: "The alerting pipeline is working"
          description: "This alert always fires. Route it to a dead man's switch, which pages you when the notifications stop."
          promised: 0s
          runbook_url: https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#openclawwatchdog
