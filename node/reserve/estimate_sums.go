package reserve

import (
	"math"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limiter"
)

// Each take from a spending chain may need the sum of a key's estimates. So the first one adds them up, and each change of a record then updates that
// sum. In this file, callers hold mu.

// The windows of a quota that have a sum.
const (
	currentWindow = iota
	previousWindow
	summedWindows
)

// estimateSum is the sum of a key's estimates in one window.
type estimateSum struct {
	scope
	own    *limiter.Limit // with the key's top-ups; nil if nothing has asked for the sum
	tokens int64
}

// scope is what decides which estimates a bucket holds. If it changes, they are added up again.
type scope struct {
	counter           uint32
	resetAt, editedAt int64
	isToppedUp        bool
}

// estimated returns the tokens in a key's bucket that are not confirmed usage of that quota, leaving out one record, which may be nil.
func (r *Reservations) estimated(l *limiter.Limit, key string, except *reservation) crdt.Milli {
	own := l.For(key)
	sum := estimateSum{own: own, scope: scope{counterOf(l), r.Takes.ResetAt(l, key), r.editedAt(), own.ToppedUp() > 0}}
	tokens := r.committed().sumOf(key, sum) - r.addend(&sum, except)
	if r.draft != nil { // its records replace those of the node's own table
		for _, p := range r.places {
			if p.rec != nil && p.rec.Key == key && p.rec.Limit == l.Name {
				tokens += r.addend(&sum, p.rec) - r.addend(&sum, r.draft.base.active(p.rec.ID))
			}
		}
	}
	return crdt.Milli(tokens) * crdt.Token
}

// sumOf returns a key's estimates in the scope of an empty sum.
func (r *Reservations) sumOf(key string, empty estimateSum) int64 {
	first := r.shares.firstUnsettled(empty.own.Name, key)
	if first == nil {
		return 0
	}
	window := previousWindow
	if empty.own.IsPresent() {
		window = currentWindow
	}
	sum := &first.share.sums[window]
	if sum.own == nil || sum.scope != empty.scope {
		*sum = empty
		for rec := first; rec != nil; rec = rec.nextUnsettled {
			rec.summed[window] = r.addend(sum, rec)
			sum.tokens += rec.summed[window]
		}
	}
	return sum.tokens
}

// addend returns what a record adds to a sum. The usage of a settlement is confirmed only once it has been divided. rec may be nil.
func (r *Reservations) addend(sum *estimateSum, rec *reservation) int64 {
	if sum.own == nil || rec == nil || !rec.isListed() || rec.inOverflow() {
		return 0
	}
	switch {
	case !r.isInWindow(sum.own, rec.made(), rec.source()) || rec.TakenAt() <= sum.resetAt || r.isSetAside(sum.own, rec.source()):
		return 0
	case rec.AwaitsSplit():
		return max(0, rec.Net())
	}
	return max(0, rec.Net()-rec.Target(math.MaxInt64))
}

// updateSums follows a change of a record.
func (r *Reservations) updateSums(rec *reservation) {
	if rec.share == nil {
		return
	}
	for window := range summedWindows {
		rec.setSummed(window, r.addend(&rec.share.sums[window], rec))
	}
}

func (rec *reservation) setSummed(window int, tokens int64) {
	rec.share.sums[window].tokens += tokens - rec.summed[window]
	rec.summed[window] = tokens
}
