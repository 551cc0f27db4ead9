package reserve

import (
	"cmp"
	"math"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/store"
)

// A surplus is the amount by which credits exceed a quota's usage. After a credit with an
// idempotency key, the quota keeps its surplus, because the surplus may come from a duplicate
// attempt that is about to be undone. But different requests can also give back the same tokens,
// such as two resets on two nodes, or a reset and a refund. Nothing undoes those, so their surplus
// must be discarded before it pays for new takes.

const (
	// watchSeconds is how long a bucket is checked for a surplus after a record gives tokens back
	// to it. One check is not enough, because gossip can deliver the record before the change to
	// the bucket.
	watchSeconds = 120
	// doubtSeconds is how long a surplus that no known record accounts for is kept before it is
	// discarded. Gossip can deliver a peer's change to the bucket before the record that explains it.
	doubtSeconds = 3
	// watchedAtOnce is the number of watched buckets that are checked under one lock.
	watchedAtOnce = 16
)

// watch is a bucket that may have a surplus. Its times are Unix seconds.
type watch struct {
	until        int64
	surplusSince int64 // 0 if the last check found no unexplained surplus
}

// watchSurplus starts or extends the watch on a bucket to which a record gives tokens back. Caller
// holds mu.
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
		isKept, unexplained := r.readSurplus(r.Takes.Find(name.limit), name)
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
		r.watched = nil // release the memory, because a map does not shrink
	}
}

// checkSurplus makes a bucket discard its surplus if the usage would stay negative after all
// pending changes. It reports whether the bucket has to be checked again. Caller holds mu.
func (r *Reservations) checkSurplus(name bucketName) bool {
	l := r.Takes.Find(name.limit)
	isKept, unexplained := r.readSurplus(l, name)
	if unexplained {
		limiter.NoteCredit(r.Takes, l, name.key)
	}
	return isKept
}

// checkPastSurplus is checkSurplus for the previous window. No take will discard the surplus there,
// and it would cancel a late settlement.
func (r *Reservations) checkPastSurplus(previous *limiter.Limit, name bucketName) {
	if _, unexplained := r.readSurplus(previous, name); !unexplained {
		return
	}
	b := r.Takes.Store().Open(previous, name.key, store.Find)
	defer b.Close()
	if b.Bucket != nil {
		b.Discard()
	}
}

// readSurplus inspects a bucket of l. isKept reports whether the bucket currently keeps any surplus
// instead of discarding it. unexplained reports whether its usage would still be negative after the
// pending changes of its records were applied.
func (r *Reservations) readSurplus(l *limiter.Limit, name bucketName) (isKept, unexplained bool) {
	if l == nil || l.Window == crdt.NoWindow {
		return false, false
	}
	_, b := r.Takes.CopyBucket(l, name.key)
	if !b.KeepsSurplus(r.Takes.Now().UnixMilli()) {
		return false, false
	}
	used := b.Used() - b.Surplus()
	in := scopeOf(l, name.key, b.ResetAt())
	for rec := range r.unsettled(name.limit, name.key) {
		isPending := !rec.isFinal() && !rec.inOverflow()
		if isPending && r.isCurrent(&in, rec) {
			used += crdt.Milli(rec.Target(math.MaxInt64)-rec.Net()) * crdt.Token
		}
	}
	return true, used < 0
}
