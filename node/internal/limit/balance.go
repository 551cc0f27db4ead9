package limit

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// Balance is the state of a bucket at one moment. Everything that reports on a bucket derives its
// figures from a Balance.
type Balance struct {
	Level crdt.Milli // what this node may take; in a partition, this can be less than the unused amount
	Used  crdt.Milli
	Debt  crdt.Milli // the part of Used that exceeds the capacity and the top-ups
}

// BalanceOf returns the balance of a bucket at reading r. l must be the variant for the bucket's
// customer, as returned by Of.
func (l *Limit) BalanceOf(b *crdt.Bucket, r crdt.Instant) Balance {
	now := Balance{Level: b.LevelAt(&l.Definition, r), Used: b.UsedAt(&l.Definition, r)}
	if now.Used > l.Effective() {
		now.Debt = max(0, now.Used-l.Base()-max(l.ToppedUp(), b.ToppedUp()))
	}
	return now
}

// IsEmpty reports whether less than one token can be taken.
func (b Balance) IsEmpty() bool { return b.Level < crdt.Token }

// IsLive reports whether the bucket is in use.
func (b Balance) IsLive() bool { return b.Used > 0 || b.IsEmpty() }

// CapacityFrom returns the source of a bucket's capacity, not counting top-ups: "default", "plan",
// "override" or "caller".
func (l *Limit) CapacityFrom(key string) string {
	s := l.standing(key)
	switch {
	case l.Sized():
		return "caller"
	case s.Flags&plan.HasOverride != 0 && setsCapacity(l.overrideOf(l.partsOf(key))):
		return "override"
	case s.Plan != 0:
		return "plan"
	}
	return "default"
}

func setsCapacity(o ledger.Override) bool {
	return o.Capacity > 0 || o.Special == ledger.Zero || o.Special == ledger.Unlimited
}
