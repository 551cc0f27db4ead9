version: 1
limits:
  - {name: per-ip, key: ip, capacity: 3, refill_rate: 3/m}
