package reserve

import (
	"math"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limiter"
)

// Each take from a spending chain may need the sum of a key's estimates. So the first one adds them
// up, and each change of a record then updates that sum. In this file, callers hold mu.

// The windows of a quota that have a sum.
const (
	currentWindow = iota
	previousWindow
	summedWindows
)

// estimateSum is the sum of a key's estimates in one window. If its Scope or editedAt changes, they
// are added up again.
type estimateSum struct {
	scope    // its limit is nil if nothing has asked for the sum
	editedAt int64
	tokens   int64
}

// estimated returns the tokens in a key's bucket that are not confirmed usage of that quota,
// leaving out one record, which may be nil.
func (r *Reservations) estimated(l *limiter.Limit, key string, except *reservation) crdt.Milli {
	sum := estimateSum{scope: scopeOf(l, key, r.Takes.ResetAt(l, key)), editedAt: r.editedAt()}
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
	first := r.shares.firstUnsettled(empty.limit.Name, key)
	if first == nil {
		return 0
	}
	window := previousWindow
	if empty.limit.IsPresent() {
		window = currentWindow
	}
	if first.share.sums == nil {
		first.share.sums = new([summedWindows]estimateSum)
	}
	sum := &first.share.sums[window]
	if sum.limit == nil || sum.Scope != empty.Scope || sum.editedAt != empty.editedAt {
		*sum = empty
		for rec := first; rec != nil; rec = rec.nextUnsettled {
			rec.summed[window] = r.addend(sum, rec)
			sum.tokens += rec.summed[window]
		}
	}
	return sum.tokens
}

// addend returns what a record adds to a sum. The usage of a settlement is confirmed only once it
// has been divided. rec may be nil.
func (r *Reservations) addend(sum *estimateSum, rec *reservation) int64 {
	if sum.limit == nil || rec == nil || !rec.isListed() || rec.inOverflow() {
		return 0
	}
	switch {
	case !r.isCurrent(&sum.scope, rec):
		return 0
	case rec.AwaitsSplit():
		return max(0, rec.Net())
	}
	return max(0, rec.Net()-rec.Target(math.MaxInt64))
}

// updateSums follows a change of a record.
func (r *Reservations) updateSums(rec *reservation) {
	if rec.share == nil || rec.share.sums == nil {
		return
	}
	for window := range summedWindows {
		rec.setSummed(window, r.addend(&rec.share.sums[window], rec))
	}
}

func (rec *reservation) setSummed(window int, tokens int64) {
	if tokens == rec.summed[window] {
		return
	}
	rec.share.sums[window].tokens += tokens - rec.summed[window]
	rec.summed[window] = tokens
}
