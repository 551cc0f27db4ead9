package snapshots

import (
	"fmt"
	"time"
)

// The limits of the ledger's histories. Their capacities are never reached, except that of the
// chain's first quota. No usage leaves its window within a history.
const ledgerLimits = `limits:
  - {name: quota, key: org, capacity: 100000000, window: year, counts: tokens}
  - {name: bucket, key: org, capacity: 400000, refill_rate: 1/h, counts: tokens}
  - {name: sliding, key: org, capacity: 100000000, window: week, sliding: true, counts: tokens}
  - {name: strict, key: org, capacity: 100000000, window: lifetime, counts: tokens, strict: true}
  - {name: allowance, key: org, capacity: 103000, window: year, counts: tokens, then: credits}
  - {name: credits, key: org, capacity: 100000000, window: lifetime, counts: tokens}
  - {name: slots, key: org, capacity: 1000, in_flight: true}
  - {name: grouped, key: org, capacity: 100000000, window: year, counts: tokens}
  - {name: paired, key: org, capacity: 100000000, window: lifetime, counts: tokens}
groups: {group: [grouped, paired, slots]}
`

// A call reserves far more than it uses, and every customer has used still more before. So an
// estimate that is kept or refunded twice stands out.
const (
	ledgerKeys = 6
	usedBefore = 100000
	estimate   = 4000
)

// targets are what callers name, with the accounts that they pay into. An account is the sum of the
// usage of some limits.
var targets = map[string][][]string{
	"quota": {{"quota"}}, "bucket": {{"bucket"}}, "sliding": {{"sliding"}}, "strict": {{"strict"}},
	"allowance": {{"allowance", "credits"}}, "group": {{"grouped"}, {"paired"}},
}

var targetNames = []string{"quota", "bucket", "sliding", "strict", "allowance", "group"}

// customer is one key of one target.
type customer struct{ target, key string }

func (c customer) String() string { return fmt.Sprint(c.target, "/", c.key) }

// ledger is what the callers know of their own usage. It has nothing from the nodes but their
// responses.
type ledger map[customer][]use

// use is a take or a settlement.
type use struct {
	tokens    int64
	confirmed time.Time // when a node acknowledged it; zero if it may not have counted
}

// bounds returns the usage that was acknowledged before a time, and all that may have counted.
func (l ledger) bounds(c customer, before time.Time) (least, most int64) {
	for _, u := range l[c] {
		most += u.tokens
		if !u.confirmed.IsZero() && u.confirmed.Before(before) {
			least += u.tokens
		}
	}
	return least, most
}

// forgetSince records that a loss of all disks may have undone what was acknowledged from a time on.
func (l ledger) forgetSince(at time.Time) {
	for _, uses := range l {
		for i := range uses {
			if !uses[i].confirmed.Before(at) {
				uses[i].confirmed = time.Time{}
			}
		}
	}
}
