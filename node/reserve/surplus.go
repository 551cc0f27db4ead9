package reserve

import (
	"cmp"
	"math"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limiter"
)

// After a credit with an idempotency key, a quota keeps its surplus, in case that comes from a duplicate and is about to be corrected. But
// different requests can also give back the same tokens, such as two resets on two nodes, or a reset and a refund. Nothing corrects that, so
// the surplus must be discarded before it pays for takes.

const (
	watchSeconds  = 120 // a record can arrive before its change of the bucket
	doubtSeconds  = 3   // and a change before its record, so a surplus that has come from a peer must last this long
	watchedAtOnce = 16  // buckets that are checked under one lock
)

// watch is a bucket that may have a surplus. Its times are Unix seconds.
type watch struct {
	until        int64
	surplusSince int64 // 0: it had none at the last check
}

// watchSurplus notes that a record gives tokens back to a bucket. Caller holds mu.
func (r *Reservations) watchSurplus(name bucketName) {
	if r.watched == nil {
		r.watched = map[bucketName]watch{}
	}
	r.watched[name] = watch{r.Wall().Unix() + watchSeconds, r.watched[name].surplusSince}
}

// checkWatched checks a random sample of the watched buckets. Caller holds mu.
func (r *Reservations) checkWatched(now int64) {
	kept, seen := 0, 0
	for name, w := range r.watched {
		isKept, unexplained := r.readSurplus(name)
		w.surplusSince = cmp.Or(w.surplusSince, now)
		if !unexplained {
			w.surplusSince = 0
		} else if now >= w.surplusSince+doubtSeconds {
			r.checkSurplus(name)
		}
		seen++
		if isKept && (now <= w.until || unexplained) {
			kept++
			r.watched[name] = w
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
	isKept, unexplained := r.readSurplus(name)
	if l := r.Takes.Find(name.limit); unexplained && l != nil {
		limiter.NoteCredit(r.Takes, l, name.key)
	}
	return isKept
}

func (r *Reservations) readSurplus(name bucketName) (isKept, unexplained bool) {
	l := r.Takes.Find(name.limit)
	if l == nil || l.Window == crdt.NoWindow {
		return false, false
	}
	_, b := r.Takes.CopyBucket(l, name.key)
	if !b.KeepsSurplus(r.Takes.Now().UnixMilli()) {
		return false, false
	}
	used := b.Used() - b.Surplus()
	for rec := range r.unsettled(name.limit, name.key) {
		if !rec.isFinal() && rec.TakenAt() > b.ResetAt() && r.isInWindow(l.For(name.key), rec.made(), rec.source()) {
			used += crdt.Milli(rec.Target(math.MaxInt64)-rec.Net()) * crdt.Token
		}
	}
	return true, used < 0
}
