# The routes of 5f0db28, the last release in which they were not under one route.
route:
  receiver: tell
  group_by: [alertname, job, edge_cluster]
  group_wait: 10s
  group_interval: 1m
  repeat_interval: 4h
  routes:
    - matchers: [alertname = OpenClawWatchdog]
      receiver: deadman
      group_wait: 0s
      group_interval: 30s
      repeat_interval: 1m

    - matchers: [failover = backup, node = edge-1]
      receiver: failover-edge-1
      group_by: &failover [job, node]
      group_wait: 0s
      group_interval: 15s
      repeat_interval: 30m
      continue: true
    - matchers: [failover = backup, node = edge-2]
      receiver: failover-edge-2
      group_by: *failover
      group_wait: 0s
      group_interval: 15s
      repeat_interval: 30m
      continue: true
    - matchers: [failover = backup, node = edge-3]
      receiver: failover-edge-3
      group_by: *failover
      group_wait: 0s
      group_interval: 15s
      repeat_interval: 30m
      continue: true

    - matchers: [alertname =~ "OpenClawRegionCutOff|OpenClawMajorityLost|OpenClawClusterSplit|OpenClawNotReady|OpenClawTokenBucketRefillLow|OpenClawStrictUnavailable|OpenClawStrictUndecided"]
      receiver: page
      group_by: [job, edge_cluster]
      group_wait: 30s # with a long scrape interval, a symptom can fire just before its cause

    - matchers: [alertname = OpenClawRegionLost]
      receiver: page
      group_by: [alertname, job, edge_cluster, region]

    - matchers: [severity = critical]
      receiver: page
