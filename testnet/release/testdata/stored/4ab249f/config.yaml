version: 1
cluster: fixture
keys: {org: {header: X-Org}, user: {header: X-User}, model: {header: X-Model}}
limits:
  - {name: rate, capacity: 100, refill_rate: 0.006/d}                  # a token in half a year
  - {name: month, capacity: 1000, window: month}
  - {name: life, capacity: 1000, window: lifetime}
  - {name: votes, capacity: 100000, refill_rate: 100000/d}             # what votes take from
  - {name: quota, key: org, capacity: 1000, window: lifetime, warn_at: [80%, 95%]}
  - {name: slow, key: org, capacity: 100, refill_rate: 0.006/d}
  - {name: five, key: org, capacity: 1000, window: 5h}
  - {name: billing, key: org, capacity: 1000, window: month, starts: 17, time_zone: Europe/Berlin}
  - {name: requests, key: [org, user], capacity: 1000, window: lifetime}
  - {name: tokens, key: org, capacity: 100000, window: lifetime, counts: tokens}
  - {name: money, key: org, capacity: 5000000, window: month, counts: usd_micros}
  - {name: gpu, key: model, capacity: 4, in_flight: true}
  - {name: throttle, capacity: 100, refill_rate: 1/d, sized_by: caller}
  - {name: address, key: ip, capacity: 100, window: lifetime, exempt: [10.0.0.0/8]}
  - {name: secret, key: {header: Authorization, hash: true}, capacity: 100, window: lifetime}
  - {name: era, key: org, capacity: 1000, window: LONG_WINDOW}         # about nine years, and one ended just before the data was stored
  - {name: short, key: org, capacity: 5, window: 30s}
  - {name: trickle, key: org, capacity: 10, refill_rate: 3/700d}
  - {name: prepaid, key: org, capacity: 0}
  - {name: metered, key: org, capacity: unlimited}
  - {name: login, key: {query: account, lowercase: true}, capacity: 2, window: lifetime, lockout: 365d, when: {method: POST, path: /login}}
  - {name: visit, key: {cookie: sid, hash: true}, capacity: 100, window: lifetime, unless: {header: X-Staff}}
  - {name: offer, key: org, capacity: 3, window: lifetime, strict: true}
groups: {all: [rate, month, life], api: [quota, slow, five, billing], chat: [requests, tokens, money, gpu]}
plans:
  free: {}
  pro: {quota: 5000, five: 2000, requests: 3000, slow: {capacity: 200, refill_rate: 0.012/d}}
ratings: {limit: votes}
