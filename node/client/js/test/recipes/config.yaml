# TestJavaScriptRecipes appends the limits login-account, provider-tokens and provider-requests from their guides.
version: 1
api: {token_env: OPENCLAW_API_TOKEN, require_token: true}
keys: {user: {header: X-User-ID}, org: {header: X-Org}}
groups: {site: [per-ip, orders, home], chat: [tokens, money, gpu], provider: [provider-tokens, provider-requests]}
limits:
  - {name: per-ip, key: ip, capacity: 1000, refill_rate: 1/d}
  - {name: per-user, capacity: 2, refill_rate: 1/d}
  - {name: orders, key: user, capacity: 2, refill_rate: 1/d, when: {path: [/orders, /mcp, /socket]}}
  - {name: home, key: user, capacity: 1, refill_rate: 1/d, when: {path: /}}
  - {name: tokens, key: org, capacity: 1000000, window: lifetime, counts: tokens}
  - {name: money, key: org, capacity: 5000000, window: lifetime, counts: usd_micros}
  - {name: gpu, key: org, capacity: 1, in_flight: true}
  - {name: allowance, key: user, capacity: 2, window: year, then: credits}
  - {name: credits, key: user, capacity: 2, window: lifetime}
  - {name: plain, key: user, capacity: 4, window: year}
  - {name: locking, capacity: 3, refill_rate: 3/15m, lockout: 15m, strict: true}
