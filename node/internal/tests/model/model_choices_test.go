package model_test

import (
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/tests/model"
)

// followChoices tells the model which of several permitted results the nodes have. From then on it
// accepts only that one.
func (w *world) followChoices() {
	w.model.FollowEvictions()
	for _, b := range w.model.Vague() {
		used, previous, ok := w.agreedUsage(b)
		if ok && !b.Unknown && max(used-b.Used, b.Used-used) > b.Margin {
			w.failf("%s/%s has used %.3f\nmodel: %.3f ± %.3f%s", b.Limit, b.Key, inTokens(used), inTokens(b.Used), inTokens(b.Margin), when(b.Overflow, ", overflow"))
		}
		unknown := b.Unknown
		if ok && w.model.Resume(b, used, previous) {
			w.precision.amounts.add(unknown)
		}
	}
	for _, b := range w.model.Buckets() {
		if !w.model.LockOf(b).IsVague(time.Now()) || !w.showsLock(b) || len(w.cluster.members) > 1 && w.model.Crowded(*w.model.Config.Limit(b.Limit)) {
			continue
		}
		var left []time.Duration
		for _, m := range w.cluster.members {
			left = append(left, m.Limiter.LookAt(w.locate(m, b)).LockedFor)
			w.compareLock(left[len(left)-1], b)
		}
		w.model.NarrowLock(b, slices.Min(left), slices.Max(left))
	}
}

// agreedUsage returns a bucket's usage in the current and the previous window, if all nodes have
// the same.
func (w *world) agreedUsage(b *model.Bucket) (used, previous int64, ok bool) {
	const perMilli = model.Token / int64(crdt.Token)
	var all, before []int64
	for _, m := range w.cluster.members {
		l, key := w.locate(m, b)
		if l.Previous() != nil {
			previous = int64(m.Limiter.LookAt(l.Previous(), key).Used) * perMilli
		}
		all, before = append(all, int64(m.Limiter.LookAt(l, key).Used)*perMilli), append(before, previous)
	}
	return all[0], previous, w.isReachable(b) && slices.Max(all)-slices.Min(all) <= w.model.SizeOf(b).Rate.Tolerance()/2 && slices.Min(before) == slices.Max(before)
}

// locate returns the limit and the key under which a node stores a bucket.
func (w *world) locate(m *member, b *model.Bucket) (l *limit.Limit, key string) {
	l, key = m.Limiter.Find(b.Limit), b.Key
	if b.Rate > 0 {
		rate, err := crdt.ParseRate(rateText(model.Size{Rate: b.Rate}))
		w.check(err)
		l = l.Clamped(limit.Size{Capacity: l.Capacity, Rate: rate})
		key = l.SizedKey(key)
	}
	if b.Overflow {
		key = limit.OverflowKey(key)
		l = l.For(key)
	}
	return l, key
}

// holds reports whether the current node has a bucket in memory. It is the callback for
// model.Model.Holds.
func (w *world) holds(b *model.Bucket) bool {
	l, key := w.locate(w.node(), b)
	keys, _ := w.node().Limiter.BucketKeys(l, 0, math.MaxInt)
	return slices.Contains(keys, key) || !w.isReachable(b)
}

// watchEvictions tells the model if a request with several takes evicts buckets. Call it before
// sending the request, and call the returned function after the response.
func (w *world) watchEvictions(requests []model.Request) (served func()) {
	count := func() (n uint64) {
		for _, l := range w.node().Stats().Limits {
			n += l.EvictedMemory
		}
		return n
	}
	before := count()
	return func() {
		if count() > before {
			w.model.MayHaveEvicted(requests)
		}
	}
}
