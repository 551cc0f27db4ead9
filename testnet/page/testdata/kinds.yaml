# A limit of every kind.
version: 1
keys:
  org: {header: X-Org}
  token: {header: Authorization, hash: true}
limits:
  - {name: burst, key: org, capacity: 20, refill_rate: 10, backup: {capacity: 5, refill_rate: 1}}
  - {name: minutely, key: [org, token], capacity: 30, window: minute, on_partition: share}
  - {name: sliding, key: token, capacity: 20, window: 10s, sliding: true}
  - {name: calls, key: org, capacity: 4, in_flight: true}
  - {name: llm-tokens, key: org, capacity: 2000000, refill_rate: 200000, counts: tokens}
  - {name: included, key: org, capacity: 2, window: month, then: prepaid}
  - {name: prepaid, key: org, capacity: 1, window: lifetime}
  - {name: payments, key: org, capacity: 10, refill_rate: 2, strict: true}
  - {name: seats, key: org, capacity: 2, in_flight: true, strict: true}
  - {name: trial, key: {path: 1}, capacity: 5, refill_rate: 1, shadow: true}
  - {name: login, key: ip, capacity: 3, refill_rate: 5/h, lockout: 10m, when: {path: /login}}
  - {name: missing, key: ip, capacity: 3, refill_rate: 50/h, lockout: 10m, count_when: {status: 404}}
  - {name: trap, key: ip, capacity: 3, refill_rate: 1/h, count_when: {path: /wp-login.php}}
  - {name: backend, key: global, capacity: 1000, refill_rate: 500, on_partition: open}
  - {name: sized, capacity: 50, refill_rate: 5, sized_by: caller}
  - {name: metered, key: {host: true}, capacity: unlimited}
  - {name: closed, key: {method: true}, capacity: 0}
groups:
  chat: [burst, calls, llm-tokens]
  site: [login, missing, backend]
plans:
  free: {}
  pro: {burst: {capacity: 200, refill_rate: 100}, calls: 8, minutely: unlimited}
