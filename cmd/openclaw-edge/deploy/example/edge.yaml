compatibility_level: 2
limits:
  - {name: api, key: ip, capacity: 3, refill_rate: 3/h}
