version: 1
api: {token_env: OPENCLAW_API_TOKEN, require_token: true}
keys: {user: {header: X-User-ID}, org: {header: X-Org}, session: {cookie: sid, hash: false}}
groups: {site: [login, cart]}
limits:
  - {name: per-ip, key: ip, capacity: 1000, refill_rate: 1/d}
  - {name: two, key: user, capacity: 2, refill_rate: 1/d}
  - {name: attempts, key: ip, capacity: 2, refill_rate: 1/d}
  - {name: hundred, key: user, capacity: 100, refill_rate: 1/d}
  - {name: pair, key: [org, user], capacity: 2, refill_rate: 1/d}
  - {name: login, key: user, capacity: 1, refill_rate: 1/d, when: {method: POST, path: /login}}
  - {name: cart, key: session, capacity: 1, refill_rate: 1/d, when: {path: /cart}}
  - {name: search, key: user, capacity: 1, refill_rate: 1/d, when: {path: /search}}
  - {name: top-search, key: user, capacity: 1, refill_rate: 1/d, when: {path: /search}, unless: {path: /admin/search}}
