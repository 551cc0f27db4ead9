# Recording rules shared by the alerts and the dashboard. The cluster label of openclaw_build_info
# distinguishes clusters that share a job.
#
# All windows tolerate a scrape interval of 30s with one failed scrape, except that of
# OpenClawTokenBucketEmpty, which needs 15s. Each group sets its own interval, because a longer global
# one would delay alerts beyond their "promised" annotation.
#
# A record with new labels needs a new name: after a restart of Prometheus, the old series stays visible
# for five minutes, and a join on both fails.
groups:
  - name: openclaw-recording
    interval: 15s
    rules:
      # Unix time at which each node was last scraped under its current name.
      - record: openclaw:node:seen_seconds
        expr: max by (job, instance, node, region, cluster) (timestamp(openclaw_build_info))

      # Always 1. Maps each target to its node, region and cluster, for 24 hours after its last scrape.
      # If a target was renamed, only the newest name is kept, because two names would break every join.
      # Alerts carry the cluster as edge_cluster, so that they do not override an external label named cluster.
      - record: openclaw:node:info
        expr: |
          label_replace(group by (job, instance, node, region, cluster) (
            topk by (job, instance) (1, last_over_time(openclaw:node:seen_seconds[1d]))
          ), "edge_cluster", "$1", "cluster", "(.*)")

      # Like `openclaw:node:seen_seconds`, with the target's namespace if it has one.
      - record: openclaw:node:seen_seconds_with_namespace
        expr: max by (job, namespace, instance, node, region, cluster) (timestamp(openclaw_build_info))

      # Like `openclaw:node:info`, with the target's namespace. All rules join on this one.
      - record: openclaw:node:info_with_namespace
        expr: |
          label_replace(group by (job, namespace, instance, node, region, cluster) (
            topk by (job, instance) (1, last_over_time(openclaw:node:seen_seconds_with_namespace[1d]))
          ), "edge_cluster", "$1", "cluster", "(.*)")

      # Always 1. Present for each target that had gossip.vote: false when it was last scraped. Its loss needs no action.
      - record: openclaw:node:non_voter
        expr: max by (job, instance) (last_over_time(openclaw_cluster_non_voter[1d])) == 1

      # Present for each node that was loading its data in the last minute, while a node of its cluster is ready. The symptoms
      # of such a load do not page, and OpenClawLoadStalled does if it stops. A node that keeps starting over is left out.
      - record: openclaw:node:loading
        expr: |
          (max_over_time(openclaw_loading[1m]) == 1 or max_over_time(openclaw_load_stalled[1m]) == 1)
            * on (job, instance) group_left (region, edge_cluster) openclaw:node:info_with_namespace
            and on (job, edge_cluster) (openclaw:node:info_with_namespace and on (job, instance) last_over_time(openclaw_ready[1m]) == 1)
            unless on (job, instance) changes(process_start_time_seconds[1h]) > 3

      # The part of `openclaw:node:loading` that will vote.
      - record: openclaw:node:loading_voter
        expr: openclaw:node:loading unless on (job, instance) openclaw:node:non_voter

      # Number of voting nodes per cluster that were scraped in the last minute. A node that restarts with a new
      # version or address counts once.
      - record: openclaw:job:nodes_up
        expr: count by (job, cluster) (group by (job, node, cluster) (last_over_time(openclaw_build_info[1m]) unless on (job, instance) openclaw:node:non_voter))

      # Like `openclaw:job:nodes_up`, but only nodes that were also scraped in the minute before. These ran at the same
      # time, so a replaced pod and a successor with another name do not add up.
      - record: openclaw:job:nodes_established
        expr: |
          count by (job, cluster) (group by (job, node, cluster) (
            last_over_time(openclaw_build_info[1m]) and last_over_time(openclaw_build_info[1m] offset 1m)
              unless on (job, instance) openclaw:node:non_voter
          ))

      # Present for each target whose scrapes have failed for a minute, with the node's name if it is known.
      - record: openclaw:node:down
        expr: |
          (
            (1 - max_over_time(up[1m]) > 0) * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
              or on (job, instance)
            (1 - max_over_time(up[1m]) > 0) and on (job) openclaw:node:info_with_namespace
          ) unless on (job, instance) openclaw:node:non_voter

      # Effective refill rate divided by the configured rate, per node and limit.
      - record: openclaw:bucket:refill_ratio
        expr: |
          openclaw_token_bucket_refill_rate / (openclaw_token_bucket_config_refill_rate > 0)
            * on (job, instance) group_left (node, region) openclaw:node:info_with_namespace

      # Refill rate of each limit as active on each node, labeled by cluster. Survives a failed scrape.
      - record: openclaw:bucket:configured_rate
        expr: |
          last_over_time(openclaw_token_bucket_config_refill_rate[1m])
            * on (job, instance) group_left (node, region, cluster) openclaw:node:info_with_namespace

      # Capacity of each limit as active on each node, labeled by cluster. Survives a failed scrape.
      - record: openclaw:bucket:configured_capacity
        expr: |
          last_over_time(openclaw_token_bucket_capacity_tokens[1m])
            * on (job, instance) group_left (node, region, cluster) openclaw:node:info_with_namespace

      # Takes, checks and reservations per second on each node, through HTTP, Envoy and Redis, over three minutes.
      # An embedded node has no front ends, so its decisions are counted instead.
      - record: openclaw:node:request_rate
        expr: |
          sum by (job, instance) (
            rate(openclaw_http_requests_total{route=~"/v1/(take|check|reserve).*"}[3m])
              or rate(openclaw_envoy_requests_total[3m])
              or rate(openclaw_redis_requests_total{command=~"take|cl.throttle|decide|reserve"}[3m])
          ) or sum by (job, instance) (rate(openclaw_token_bucket_takes_total[3m]))

      # The part of `openclaw:node:request_rate` that was denied.
      - record: openclaw:node:denial_rate
        expr: |
          sum by (job, instance) (
            rate(openclaw_http_requests_total{status="429",route=~"/v1/(take|check|reserve).*"}[3m])
              or rate(openclaw_envoy_requests_total{result="over_limit"}[3m])
              or rate(openclaw_redis_requests_total{result="denied"}[3m])
          ) or sum by (job, instance) (rate(openclaw_token_bucket_takes_total{result="rejected"}[3m]))

      # Like `openclaw:node:request_rate`, but including the requests that waited in a queue and got a response.
      - record: openclaw:node:caller_request_rate
        expr: |
          sum by (job, instance) (
            openclaw:node:request_rate or rate(openclaw_wait_duration_seconds_count{outcome!="canceled"}[3m])
          )

      # The part of `openclaw:node:caller_request_rate` that was denied. A wait that gets no turn is a denial.
      - record: openclaw:node:caller_denial_rate
        expr: |
          sum by (job, instance) (
            openclaw:node:denial_rate or rate(openclaw_wait_duration_seconds_count{outcome!~"granted|canceled|error"}[3m])
          )

      # Denials per second on each node, by limit and reason, over three minutes.
      - record: openclaw:bucket:denial_rate
        expr: rate(openclaw_denials_total[3m])

      # The part of `openclaw:node:caller_denial_rate` that bans have denied, or 0. Only limits with count_when count requests.
      - record: openclaw:node:ban_rate
        expr: |
          sum by (job, instance) (
            openclaw:bucket:denial_rate{reason="rate_limited"} and ignoring (reason) last_over_time(openclaw_token_bucket_counted_total[3m])
          ) or 0 * openclaw:node:caller_denial_rate
