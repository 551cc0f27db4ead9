package limiter

import (
	"time"

	"github.com/openclaw/edge/node/limit"
)

// survey visits the buckets of the current windows, and the keys that are locked out. The limit of a bucket has its customer's numbers.
// Both functions run under the lock of a shard.
func (n *Limiter) survey(force *limit.InForce, bucket func(*Limit, row, limit.Balance), locked func(l *Limit, key string, left time.Duration)) {
	lockers := map[uint16]*Limit{} // by the ID of their Locks
	for _, l := range force.All {
		if l.Locks != nil && !l.Shadow {
			lockers[l.Locks.ID] = l
		}
	}
	n.table.walk(false, func(b row) {
		switch l := limitOf(force, b.entry); {
		case l == nil:
		case l.IsPresent():
			bucket(l, b, l.BalanceOf(&b.Bucket, l.Reading()))
		case lockers[l.ID] != nil:
			l = lockers[l.ID]
			if left := lockoutLeft(l, b.entry); left > 0 && (l.Sized() || !l.For(b.key).Unlimited) {
				locked(l, b.key, left)
			}
		}
	})
}
