version: 1
limits:
  - {name: daily, key: ip, capacity: unlimited, window: day}
plans:
  free: {daily: 100}
