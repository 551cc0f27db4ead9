package model_test

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter/hotkeys"
	"github.com/openclaw/edge/node/internal/tests/model"
	"github.com/openclaw/edge/testnet/seeds"
)

// checkViews runs after each step. It normally checks one bucket, a different one each time. With
// OPENCLAW_LONG set, it checks all buckets and the totals.
func (w *world) checkViews(step int) {
	buckets := w.model.Buckets()
	if seeds.Long() {
		w.compareViews(buckets)
		w.compareTotals()
	} else if len(buckets) > 0 {
		w.compareViews(buckets[step%len(buckets):][:1])
	}
}

// compareViews checks that each bucket's view predicts the model's next decision, and that
// /v1/usage shows the same.
func (w *world) compareViews(buckets []*model.Bucket) {
	for _, b := range buckets {
		got, ok := w.readBucket(b)
		if !ok {
			continue
		}
		c := w.callOf(b)
		w.comparePrediction(got, c)
		if l := c.limits[0]; isInUsage(l) {
			var usage api.Usage
			w.decodeOK(w.serve(newRequest("GET", "/v1/usage"+query(pairs(c.Keys)), "")), &usage)
			u, _ := w.findUsed(usage, l, true)
			if same := (api.Bucket{Limit: u.Limit, Key: u.Key, Tokens: u.Remaining, Used: u.Used, Reserved: u.Reserved, Capacity: u.Capacity, ToppedUp: u.ToppedUp,
				CapacityFrom: u.CapacityFrom, RefillRate: u.RefillRate, Quota: u.Quota, Debt: u.Debt, LockedForMS: u.LockedForMS, Blocked: u.Blocked, Next: u.Next, Slots: got.Slots,
				LockoutStep: u.LockoutStep, NextLockoutMS: u.NextLockoutMS,
				OverrideUntil: u.OverrideUntil, Then: u.Then,
			}); w.inJSON(same) != w.inJSON(got) {
				w.failf("/v1/usage has %s\n/v1/buckets has %s", w.inJSON(u), w.inJSON(got))
			}
			var mustDeny, mayDeny bool
			for _, u := range slices.Concat(usage.Limits, usage.Shared) {
				if !u.Next.Allowed && !follows(w.model.Config, u.Limit) {
					mustDeny = mustDeny || u.Blocked || u.Applies == ""
					mayDeny = mayDeny || u.Applies == "sometimes"
				}
			}
			if explained := usage.Why != ""; explained != mustDeny && (mustDeny || !mayDeny) {
				w.failf("/v1/usage gives the reason %q for %s", usage.Why, w.inJSON(usage))
			}
		}
	}
}

func (w *world) inJSON(v any) string {
	text, err := json.Marshal(v)
	w.check(err)
	return string(text)
}

func (w *world) comparePrediction(got api.Bucket, c call) {
	l := c.limits[0]
	c.Reserve, c.Amounts = l.InFlight, map[string]int64{model.Cost: 1}
	want := w.model.Predict(c.Request)
	outcome := model.Allowed
	for _, o := range []model.Outcome{model.RateLimited, model.Blocked} {
		if string(got.Next.Reason) == o.String() {
			outcome = o
		}
	}
	want.Follow(outcome)
	if outcome != want.Outcome || got.Next.Allowed != (outcome == model.Allowed) || got.Blocked != (outcome == model.Blocked) {
		w.failf("the view of %s/%s predicts %+v, want %v\n%s", got.Limit, got.Key, *got.Next, want.Outcome, explain(&want))
	}
	if outcome == model.RateLimited {
		w.compareWait("the view", time.Duration(got.Next.RetryAfterMS)*time.Millisecond, w.model.PredictedWait(want), &want)
	}
}

// compareTotals checks that the export, the rankings and the statistics behind the metrics and the
// status page agree with each other.
func (w *world) compareTotals() {
	noWait, cancel := context.WithCancel(context.Background())
	cancel() // the export must be of the same instant, so it cannot wait for the peers
	top := w.node().Limiter.Top(func() {})
	var stats api.Stats
	w.decodeOK(w.serveAsOperator(newRequest("GET", "/v1/stats", "")), &stats)
	for _, total := range stats.Limits {
		l := w.model.Config.Limit(total.Name)
		if l == nil || l.InFlight || l.Sized || w.model.Crowded(*l) {
			continue
		}
		var page api.UsagePage
		w.decodeOK(w.serveAsOperator(newRequest("GET", "/-/usage?partial=true&limit="+l.Name, "").WithContext(noWait)), &page)
		used := 0.0
		for _, u := range page.Usage {
			used += u.Used
			inDebt := slices.ContainsFunc(top.Debts.First(hotkeys.Most), func(k hotkeys.Key) bool {
				return k.Limit.Name == u.Limit && k.Key == u.Key && k.Debt.Tokens() == u.Debt
			})
			if inDebt != (u.Debt > 0) {
				w.failf("the export has %s, but top lists that debt: %t", w.inJSON(u), inDebt)
			}
		}
		locked := 0
		for _, b := range w.model.Buckets() {
			if b.Limit != l.Name {
				continue
			}
			got, _ := w.readBucket(b)
			listed := slices.ContainsFunc(top.Lockouts.First(hotkeys.Most), func(k hotkeys.Key) bool { return k.Limit.Name == l.Name && k.Key == got.Key })
			if listed != (got.LockedForMS > 0) {
				w.failf("%s/%s is locked for %d ms, but top lists it: %t", l.Name, got.Key, got.LockedForMS, listed)
			}
		}
		for _, k := range top.Lockouts.First(hotkeys.Most) {
			if k.Limit.Name == l.Name {
				locked++
			}
		}
		if math.Abs(used-total.Used) > 1e-6*max(1, used) || locked != total.Locked {
			w.failf("/v1/stats has %+v, but the export adds up to %v, and top lists %d locked keys", total, used, locked)
		}
	}
}
