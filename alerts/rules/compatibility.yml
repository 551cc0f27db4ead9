# Released records that no shipped rule or dashboard reads. You need this file only if your own queries do.
groups:
  - name: openclaw-compatibility
    interval: 15s
    rules:
      # The most spare voters that each node has seen in the last minute. Negative without a majority.
      - record: openclaw:node:spare_voters
        expr: |
          max_over_time(openclaw_cluster_spare_voters[1m])
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace

      # 1 if a node had no majority at its last scrape because it missed voters, otherwise 0.
      - record: openclaw:node:minority
        expr: |
          (last_over_time(openclaw_cluster_spare_voters[1m]) < bool 0) * (last_over_time(openclaw_cluster_impaired_voters[1m]) > bool 0)
            * on (job, instance) group_left (node, region, edge_cluster) openclaw:node:info_with_namespace
            unless on (job, instance) openclaw:node:loading
