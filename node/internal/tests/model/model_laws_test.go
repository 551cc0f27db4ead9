package model_test

// Two laws hold in every history. They are checked on what the product reports, and use nothing of
// the model but the config and the table of tolerances. So they also catch a wrong rule that the
// model shares with the product, and they cover new operations without changes.

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/model"
)

const (
	restartLaw = "a clean restart has changed an answer"
	balanceLaw = "a quota's balance has risen without a reason"
)

// brokenLaw returns the law that a report is about, or "".
func brokenLaw(report string) string {
	for _, law := range []string{restartLaw, balanceLaw} {
		if strings.Contains(report, law) {
			return law
		}
	}
	return ""
}

// balanceID identifies the balance of one key in one window, as the product names it.
type balanceID struct {
	limit, key, window string
	rate               float64 // set only for a limit that callers size
	resetsAt           int64   // the end of a quota's window, in Unix seconds
}

// balance is what the product has reported for a bucket.
type balance struct {
	api.Bucket
	limit  model.Limit
	groups []string // the groups that contained the limit
	at     time.Time
	hidden bool // a later reading has not shown it
	line   int  // the length of the history at the time of the reading
}

// left returns what the key may still take. It is negative for a debt.
func (b balance) left() float64 { return b.Capacity + b.ToppedUp - b.Used }

func (b balance) String() string {
	return fmt.Sprintf("%s: used %v, reserved %v, of %v+%v, locked for %d ms", b.at.UTC().Format("Jan 2 15:04:05.0"), b.Used, b.Reserved, b.Capacity, b.ToppedUp, b.LockedForMS)
}

// readBalances reads the buckets of all callers on the current node. It skips limits with
// max_buckets, which may evict and share buckets.
func (w *world) readBalances(accept func(model.Limit) bool) map[balanceID]balance {
	all := map[balanceID]balance{}
	for _, l := range w.model.Config.Limits {
		if l.MaxBuckets > 0 || !accept(l) {
			continue
		}
		groups := slices.DeleteFunc(sortedKeys(w.model.Config.Groups), func(name string) bool { return !slices.Contains(w.model.Config.Groups[name], l.Name) })
		var paths []string
		for _, caller := range w.callers {
			c := call{Request: model.Request{Target: l.Name, Keys: maps.Clone(caller)}}
			maps.DeleteFunc(c.Keys, func(name, _ string) bool { return !slices.Contains(l.Key, name) })
			if !l.Sized {
				paths = append(paths, c.url("buckets"))
				continue
			}
			for _, rate := range callerRates {
				c.Size = &model.Size{Capacity: l.Capacity, Rate: min(rate, l.Rate)}
				paths = append(paths, c.url("buckets"))
			}
		}
		slices.Sort(paths)
		for _, path := range slices.Compact(paths) {
			b := balance{limit: l, groups: groups, at: time.Now(), line: len(w.history)}
			w.decodeOK(w.serve(newRequest("GET", path, "")), &b.Bucket)
			id := balanceID{limit: l.Name, key: b.Key, window: b.Window}
			if l.Sized {
				id.rate = b.RefillRate
			}
			if b.ResetsAt != nil && !l.Carries() {
				id.resetsAt = b.ResetsAt.Unix()
			}
			all[id] = b
		}
	}
	return all
}

// expectNoChange checks the first law: after a clean restart, balances and lockouts differ only by
// what the time in between explains.
func (w *world) expectNoChange(restart func()) {
	all := func(model.Limit) bool { return true }
	before := w.readBalances(all)
	restart()
	w.settleDown()
	for id, now := range w.readBalances(all) {
		if was, sameWindow := before[id]; sameWindow && !w.isExplainedByTime(was, now) {
			w.failf("%s: %s/%s\n%v\n%v", restartLaw, id.limit, id.key, was, now)
		}
	}
}

// isExplainedByTime reports whether the time between two readings explains their difference. It
// allows for refill, for the ends of short windows, for takes that leave a sliding window, and for
// reservations and overrides that have expired.
func (w *world) isExplainedByTime(was, now balance) bool {
	clock := w.model.Slack(model.Downtime, 1500*time.Millisecond)
	if was.OverrideUntil != nil && !was.OverrideUntil.After(now.at) {
		return now.OverrideUntil == nil || now.OverrideUntil.After(now.at) // the model checks the rest
	}
	passed := now.at.Sub(was.at)
	least, most := was.Used-(was.Reserved-now.Reserved), was.Used
	switch l := was.limit; {
	case l.Carries():
		cleared := max(1, was.Capacity) * float64(l.WindowsBetween(was.at, now.at))
		least, most = was.Used-was.Reserved-cleared, max(0, was.Used-cleared)
	case l.Sliding > 0: // a reading does not show when the takes leave
		least, most = 0, was.Used+was.Capacity*clock.Seconds()/l.Sliding.Seconds()
	case l.Rate > 0:
		var tolerance float64
		if w.model.Tolerates(model.RefillTicks) {
			tolerance = inTokens(model.Rate(was.RefillRate * float64(model.Per(1, time.Second))).Tolerance())
		}
		least = was.Used - was.Reserved - was.RefillRate*passed.Seconds() - tolerance
		most = max(0, was.Used-was.RefillRate*max(-clock, passed-clock).Seconds()) + tolerance
	}
	if was.limit.Shadow && was.limit.UsesRefillClock() && was.Used > was.Capacity && w.model.Tolerates(model.ShadowDebt) {
		least -= was.Used - was.Capacity
	}
	lock := max(0, time.Duration(was.LockedForMS)*time.Millisecond-passed) - time.Duration(now.LockedForMS)*time.Millisecond
	sameSize := now.Capacity == was.Capacity && now.ToppedUp == was.ToppedUp && now.RefillRate == was.RefillRate
	const rounding = 1e-9 // of floats
	isExplained := least-rounding <= now.Used && now.Used <= most+rounding
	return sameSize && isExplained && lock.Abs() <= clock+w.model.Slack(model.WholeSeconds, time.Second)
}

// expectNoGift checks the second law: a quota's balance never rises without a reason. A window that
// was not seen before is not checked, because it is new or has started afresh after an edit. A
// window that a revert brings back is compared with its last reading.
func (w *world) expectNoGift() {
	shown := w.readBalances(func(l model.Limit) bool { return l.Window != "" && !l.Carries() })
	for id, was := range w.balances {
		now, ok := shown[id]
		if ok && now.left() > was.left() && now.left() > was.left()+w.explainedRise(was, now) {
			w.failf("%s: %s/%s\n%v\n%v", balanceLaw, id.limit, id.key, was, now)
		}
		was.hidden = true
		w.balances[id] = was
		if l := w.model.Config.Limit(id.limit); l != nil && l.MaxBuckets > 0 {
			delete(w.balances, id)
		}
	}
	maps.Copy(w.balances, shown)
}

// spends reports whether a take of a limit or group can reach a quota.
func (w *world) spends(target, quota string) bool {
	return slices.ContainsFunc(w.model.Config.Resolve(target), func(first model.Limit) bool {
		return slices.ContainsFunc(w.model.Config.Chain(first), func(l model.Limit) bool { return l.Name == quota })
	})
}

// explainedRise returns by how much a balance may have risen between two readings. It searches the
// history for the requests between them.
func (w *world) explainedRise(was, now balance) float64 {
	const keptAsideFor = 30 * 24 * time.Hour
	if was.hidden && was.ToppedUp == 0 && now.at.Sub(was.at) > keptAsideFor {
		return math.Inf(1)
	}
	var toppedUp float64
	for _, line := range w.history[was.line:] {
		words := strings.FieldsFunc(strings.ToLower(line), func(r rune) bool { return !unicode.IsLetter(r) })
		has := func(wanted ...string) bool {
			return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(wanted, word) })
		}
		switch named := has(was.Limit) || has(was.groups...) || has(now.groups...); {
		case has("erase", "restore"), named && has("reset", "credit"):
			return math.Inf(1)
		case has("refund") && slices.ContainsFunc(words, func(target string) bool { return w.spends(target, was.Limit) }):
			return math.Inf(1)
		case named && has("topup"):
			toppedUp = max(0, now.ToppedUp-was.ToppedUp)
		}
	}
	return toppedUp + max(0, now.Capacity-was.Capacity) + max(0, was.Reserved-now.Reserved)
}
