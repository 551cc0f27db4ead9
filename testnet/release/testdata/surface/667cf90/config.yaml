version: 1
keys: {org: {header: X-Org}, user: {header: X-User}}
limits:
  - {name: per-user, capacity: 100, refill_rate: 1/h, warn_at: 50%, backup: {capacity: 1, refill_rate: 1/h}}
  - {name: daily, capacity: 1000, window: day, time_zone: Europe/Berlin, key: user}
  - {name: trial, capacity: 1, refill_rate: 1/h, shadow: true, key: user, ttl: 20h}
  - {name: burst, capacity: 5, refill_rate: 1/h, key: user}
  - {name: pair, capacity: 5, refill_rate: 1/h, key: [org, user]}
  - {name: address, capacity: 5, refill_rate: 1/h, key: ip}
  - {name: later, capacity: 5, window: day, counts: {input: 1, output: 4}}
groups: {api: [burst, daily, trial]}
legacy_headers: true
