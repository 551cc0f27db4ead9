version: 1
compatibility_level: 2
keys: {org: {header: X-Org}, user: {header: X-User}, net: {ip: true, ipv4_prefix: 24}}
limits:
  - {name: per-user, capacity: 100, refill_rate: 1/h, warn_at: 50%, backup: {capacity: 1, refill_rate: 1/h}}
  - {name: daily, capacity: 1000, window: day, time_zone: Europe/Berlin, key: user}
  - {name: trial, capacity: 1, refill_rate: 1/h, shadow: true, key: user, ttl: 20h}
  - {name: burst, capacity: 5, refill_rate: 1/h, key: user}
  - {name: pair, capacity: 5, refill_rate: 1/h, key: [org, user]}
  - {name: address, capacity: 5, refill_rate: 1/h, key: ip}
  - {name: five, capacity: 100, window: 5h, key: org, warn_at: [50%, 80%]}
  - {name: billing, capacity: 100, window: month, starts: 17, key: org}
  - {name: tokens, capacity: 10000, window: lifetime, key: org, counts: tokens}
  - {name: gpu, capacity: 1, in_flight: true, key: org}
  - {name: throttle, capacity: 100, refill_rate: 10, sized_by: caller}
  - {name: outside, capacity: 5, refill_rate: 1/h, key: ip, exempt: [10.0.0.0/8]}
  - {name: login, capacity: 1, refill_rate: 1/h, key: {query: account, lowercase: true}, lockout: 2h, when: {method: POST, path: /login}}
  - {name: offer, capacity: 1, window: lifetime, key: org, strict: true}
  - {name: prepaid, capacity: 0, key: org}
  - {name: metered, capacity: unlimited, key: org}
  - {name: short, capacity: 5, window: 30s}
  - {name: tries, capacity: 1, window: lifetime, lockout: [1h, 1d]}
  - {name: sites, capacity: 100, window: lifetime, key: {host: true}, when: {path: {matches: '^/search$'}, query: {format: [csv, xml]}}, unless: {cookie: {tier: paid}}}
  - {name: allowance, capacity: 100, window: lifetime, key: org, then: credits}
  - {name: credits, capacity: 0, key: org, strict: true, warn_below: 20}
  - {name: recent, capacity: 10, window: 1h, sliding: true, key: org}
  - {name: members, capacity: 5, window: lifetime, key: {claim: sub}, when: {claim: {tier: pro}}, unless: {ip: 198.51.100.0/24}}
  - {name: networks, capacity: 1, window: lifetime, key: net}
  - {name: missing, capacity: 2, window: lifetime, key: ip, lockout: [1h, 1d], count_when: {status: [404, 5xx]}}
  - {name: trap, capacity: 1, refill_rate: 1/d, key: ip, count_when: {path: /wp-login.php}}
  - {name: stubborn, capacity: 2, window: 1h, sliding: true, key: ip, count_when: {denied_by: address}}
  - {name: visitors, capacity: 1, window: lifetime, key: ip, exempt: [office]}
networks: {office: [192.0.2.0/24, "2001:db8::/32"]}
groups: {site: [address, missing, stubborn], api: [burst, daily, trial], chat: [billing, tokens, gpu]}
plans: {free: {}, pro: {five: 200, burst: {capacity: 10, refill_rate: 2/h}}}
legacy_headers: true
legacy_reset: unix
envoy: {domains: {edge: [{match: [{key: org}], limit: five}]}}
jwt: {verified_by: gateway, header: X-Token}
log_denials: true
