package model_test

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/model"
)

// audit compares all buckets, accounts and counters of the current node with the model.
func (w *world) audit() {
	w.logf("read all buckets, accounts and metrics")
	for _, b := range w.model.Buckets() {
		if got, ok := w.readBucket(b); ok {
			w.compareLock(time.Duration(got.LockedForMS)*time.Millisecond, b)
			w.compareStep(got.LockoutStep, b)
			w.compareUsage(api.Used{Key: got.Key, Used: got.Used, Reserved: got.Reserved, Remaining: got.Tokens, Capacity: got.Capacity, ToppedUp: got.ToppedUp}, b)
		}
	}
	for _, caller := range w.callers {
		if keys := w.countedKeys(caller); len(keys) > 0 {
			w.comparePrevious(keys)
		}
	}
	w.compareCounts()
	w.compareTotals()
}

// callOf returns a call without amounts that leads to a bucket.
func (w *world) callOf(b *model.Bucket) call {
	l := w.model.Config.Limit(b.Limit)
	c := call{Request: model.Request{Target: l.Name, Keys: model.Keys{}}, limits: []model.Limit{*l}}
	for _, name := range l.Key {
		c.Keys[name] = b.Keys[name]
	}
	if l.Sized {
		c.Size = new(w.model.SizeOf(b))
	}
	return c
}

// isReachable reports false for a bucket with a rate that callers can no longer ask for.
func (w *world) isReachable(b *model.Bucket) bool {
	return b.Rate <= w.model.Config.Limit(b.Limit).Rate
}

func (w *world) readBucket(b *model.Bucket) (got api.Bucket, ok bool) {
	if !w.isReachable(b) {
		return got, false
	}
	w.decodeOK(w.serve(newRequest("GET", w.callOf(b).url("buckets"), "")), &got)
	return got, true
}

func (w *world) compareUsage(got api.Used, b *model.Bucket) {
	margin := w.model.Visible(b).Margin
	used, capacity, toppedUp := w.model.Used(b), w.model.SizeOf(b).Capacity, w.model.ToppedUp(b)
	reserved, left := min(used, w.model.Reserved(b)*model.Token), (capacity+toppedUp)*model.Token-used
	w.precision.amounts.add(b.Unknown)
	sameSize := got.Capacity == float64(capacity) && got.ToppedUp == float64(toppedUp)
	sameUsage := isNear(got.Used, used, margin) && isNear(got.Reserved, reserved, margin) && isRemaining(got.Remaining, left, margin)
	if got.Key != b.Key || !sameSize || !b.Unknown && !sameUsage {
		w.failf("%s/%s has used %v, reserved %v, remaining %d of %v+%v\nmodel: %s/%s has used %.3f ± %.3f, reserved %.2f, remaining %.2f of %d+%d",
			b.Limit, got.Key, got.Used, got.Reserved, got.Remaining, got.Capacity, got.ToppedUp,
			b.Limit, b.Key, inTokens(used), inTokens(margin), inTokens(reserved), inTokens(left), capacity, toppedUp)
	}
}

// showsLock reports whether a bucket can be locked. Limits in shadow mode and unlimited customers
// cannot.
func (w *world) showsLock(b *model.Bucket) bool {
	l := w.model.Config.Limit(b.Limit)
	return l.Lockout > 0 && !l.Shadow && w.model.SizeOf(b).Capacity != model.Unlimited
}

// compareLock checks the remaining time of a lockout.
func (w *world) compareLock(got time.Duration, b *model.Bucket) {
	want, end := w.model.LockOf(b), time.Now().Add(got)
	if !w.showsLock(b) {
		want = model.Lock{}
	}
	if end.Before(want.AtLeast) || got > 0 && end.After(want.AtMost) {
		w.failf("%s/%s is locked for %v, want %v to %v", b.Limit, b.Key, got, max(0, time.Until(want.AtLeast)), max(0, time.Until(want.AtMost)))
	}
}

// compareStep checks the position of a key's last lockout in the list of its limit.
func (w *world) compareStep(got int, b *model.Bucket) {
	l := w.model.Config.Limit(b.Limit)
	least, most := w.model.LockOf(b).Steps.At(time.Now())
	if len(l.LockoutMore) == 0 || l.Shadow || w.model.SizeOf(b).Capacity == model.Unlimited {
		least, most = 0, 0
	}
	if steps := 1 + len(l.LockoutMore); got < min(least, steps) || got > min(most, steps) {
		w.failf("%s/%s is at lockout step %d of %d, after %d to %d lockouts", b.Limit, b.Key, got, steps, least, most)
	}
}

func isNear(tokens float64, usage, margin int64) bool {
	return math.Abs(tokens-inTokens(usage)) <= inTokens(margin)+1e-9 // for the rounding of floats
}

// countedKeys returns those of a caller's keys that some limit counts by.
func (w *world) countedKeys(caller model.Keys) model.Keys {
	keys, names := maps.Clone(caller), keyNames(w.model.Config.Limits)
	maps.DeleteFunc(keys, func(name, _ string) bool { return !slices.Contains(names, name) })
	return keys
}

// readUsage asks /v1/usage about one caller.
func readUsage(w *world, g *generator) {
	keys := w.countedKeys(g.caller())
	if len(keys) == 0 {
		return
	}
	var usage api.Usage
	w.decodeOK(w.send("GET", "/v1/usage"+query(pairs(keys)), ""), &usage)
	for _, l := range w.model.Config.Limits {
		if got, ok := w.findUsed(usage, l, isInUsage(l)); ok {
			w.compareUsage(got, w.model.Lookup(l, keys))
		}
	}
}

// comparePrevious compares a caller's previous windows, and its accounts, which are in the same
// response.
func (w *world) comparePrevious(keys model.Keys) {
	var usage api.Usage
	w.decodeOK(w.serve(newRequest("GET", "/v1/usage"+query(append(pairs(keys), "window=previous")), "")), &usage)
	if len(usage.Customers) != len(keys) {
		w.failf("the usage of %v has the customers %+v", keys, usage.Customers)
	}
	for i, name := range sortedKeys(keys) {
		w.compareAccount(usage.Customers[i], model.Customer{Name: name, Value: keys[name]})
	}
	for _, l := range w.model.Config.Limits {
		got, ok := w.findUsed(usage, l, isInUsage(l) && l.KeepsPrevious())
		if !ok {
			continue
		}
		b := w.model.Lookup(l, keys)
		w.precision.amounts.add(b.Unknown)
		if toppedUp := w.model.ToppedUpBefore(b); got.Key != b.Key || got.ToppedUp != float64(toppedUp) || !b.Unknown && !isNear(got.Used, b.Previous, 0) {
			w.failf("in the previous window, %s/%s has used %v, topped up by %v\nmodel: %s/%s has used %.2f, topped up by %d",
				l.Name, got.Key, got.Used, got.ToppedUp, l.Name, b.Key, inTokens(b.Previous), toppedUp)
		}
	}
}

// isInUsage reports whether /v1/usage lists a limit.
func isInUsage(l model.Limit) bool { return len(l.Key) > 0 && !l.Shadow && !l.Sized }

// findUsed returns a limit's entry in a usage response. It fails unless the entry is present
// exactly when listed is true.
func (w *world) findUsed(usage api.Usage, l model.Limit, listed bool) (got api.Used, ok bool) {
	i := slices.IndexFunc(usage.Limits, func(u api.Used) bool { return u.Limit == l.Name })
	if listed != (i >= 0) {
		w.failf("%s is listed: %t, want %t", l.Name, i >= 0, listed)
	}
	if listed {
		got = usage.Limits[i]
	}
	return got, listed
}
