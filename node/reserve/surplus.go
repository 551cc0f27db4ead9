package reserve

import (
	"math"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limiter"
)

// After a credit with an idempotency key, a quota keeps its surplus, in case that comes from a duplicate and is about to be corrected. But
// different requests can also give back the same tokens, such as two resets on two nodes, or a reset and a refund. Nothing corrects that, so
// the surplus must be discarded before it pays for takes.

const (
	watchSeconds  = 120 // a record can arrive before its change of the bucket
	watchedAtOnce = 16  // buckets that are checked under one lock
)

// watchSurplus notes that a record gives tokens back to a bucket. Caller holds mu.
func (r *Reservations) watchSurplus(name bucketName) {
	if r.watched == nil {
		r.watched = map[bucketName]int64{}
	}
	r.watched[name] = r.Wall().Unix() + watchSeconds
}

// checkWatched checks a random sample of the watched buckets. Caller holds mu.
func (r *Reservations) checkWatched(now int64) {
	kept, seen := 0, 0
	for name, until := range r.watched {
		if seen++; r.checkSurplus(name) && now <= until {
			kept++
		} else {
			delete(r.watched, name)
		}
		if kept == watchedAtOnce || seen == reviewMost {
			return
		}
	}
	if kept == 0 {
		r.watched = nil // a map does not shrink
	}
}

// checkSurplus ends the keeping of a surplus if the usage would stay negative after all pending changes. It reports whether the bucket has to be
// checked again. Caller holds mu.
func (r *Reservations) checkSurplus(name bucketName) bool {
	l := r.Takes.Find(name.limit)
	if l == nil || l.Window == crdt.NoWindow {
		return false
	}
	_, b := r.Takes.CopyBucket(l, name.key)
	if !b.KeepsSurplus(r.Takes.Now().UnixMilli()) {
		return false
	}
	used := b.Used() - b.Surplus()
	for rec := r.shares.firstUnsettled(name.limit, name.key); rec != nil; rec = rec.nextUnsettled {
		if !rec.isFinal() && rec.TakenAt() > b.ResetAt() && r.isInWindow(l.For(name.key), rec.made(), rec.source()) {
			used += crdt.Milli(rec.Target(math.MaxInt64)-rec.Net()) * crdt.Token
		}
	}
	if used < 0 {
		limiter.NoteCredit(r.Takes, l, name.key)
	}
	return true
}
