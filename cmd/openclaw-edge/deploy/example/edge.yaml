limits:
  - {name: api, key: ip, capacity: 3, refill_rate: 3/h}
  - {name: votes, capacity: 20, refill_rate: 10/m}
ratings: {limit: votes}
