package snapshots

import (
	"fmt"
	"math/rand/v2"
)

const (
	customers = 30  // values of the key org
	meterKeys = 150 // values of the key user; they make the table large enough for long chains of deltas
	subjects  = 40  // of each kind of rating
)

// orgLimits are the limits whose key is org. Everything may happen to their usage. The usage of the
// limit "meter" only grows.
var orgLimits = []string{"burst", "slow", "minutely", "monthly", "sliding", "login", "prepaid", "calls"}

// plannedLimits are the token buckets whose rates depend on the customer.
var plannedLimits = []string{"burst", "slow"}

func org(i int) string  { return fmt.Sprint("org-", i) }
func user(i int) string { return fmt.Sprint("user-", i) }

// counted is the name of a subject that gets only anonymous votes, so that its counts only grow.
func counted(i int) string { return fmt.Sprint("counted-", i) }

// debated is the name of a subject whose votes are changed, withdrawn and removed.
func debated(i int) string { return fmt.Sprint("debated-", i) }

// settings are the parts of the config file that edits change.
type settings struct {
	burstRate     string
	slowCapacity  int
	monthlyWindow string
	maxBuckets    int
	hasSliding    bool
}

func firstSettings(rng *rand.Rand) settings {
	return settings{burstRate: "2", slowCapacity: 100, monthlyWindow: "month", maxBuckets: pick(rng, 12, 1000, 1000), hasSliding: true}
}

// edited returns the settings with one random change.
func (s settings) edited(rng *rand.Rand) settings {
	switch rng.IntN(4) {
	case 0:
		s.burstRate = pick(rng, "1", "3", "5")
	case 1:
		s.slowCapacity = pick(rng, 20, 50, 200)
	case 2:
		s.monthlyWindow = pick(rng, "minute", "day", "year")
	case 3:
		s.hasSliding = !s.hasSliding
	}
	return s
}

// file returns the config file, without its version and keys. Buckets of "burst" refill within
// seconds, and are evicted soon after.
func (s settings) file() string {
	sliding := ""
	if s.hasSliding {
		sliding = "- {name: sliding, key: org, capacity: 100, window: 30s, sliding: true}"
	}
	return fmt.Sprintf(`limits:
  - {name: burst, key: org, capacity: 20, refill_rate: %s, ttl: 3s, max_buckets: %d}
  - {name: slow, key: org, capacity: %d, refill_rate: 10/m, ttl: 10s}
  - {name: minutely, key: org, capacity: 100, window: minute}
  - {name: monthly, key: org, capacity: 1000, window: %s}
  - {name: login, key: org, capacity: 10, refill_rate: 1, ttl: 5s, lockout: 20s}
  - {name: prepaid, key: org, capacity: 1000, window: 3650d, strict: true}
  - {name: calls, key: org, capacity: 20, in_flight: true}
  - {name: meter, key: user, capacity: 1000000, window: year}
  - {name: votes, key: user, capacity: 1000000, refill_rate: 1000}
  %s
plans:
  free: {burst: {refill_rate: 6/m}, slow: {refill_rate: 1/m}, monthly: 200}
  pro: {burst: {capacity: 40, refill_rate: 10}, slow: {refill_rate: 5}, monthly: 5000}
`, s.burstRate, s.maxBuckets, s.slowCapacity, s.monthlyWindow, sliding)
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }
