package model_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/internal/tests/model"
)

// response is a front end's answer to a decision, without its encoding.
type response struct {
	outcome  model.Outcome
	levels   []level           // the first is the limit that the response is about
	warnings map[string]int64  // percent by limit; nil if the front end has no warnings
	policies map[string]int64  // the capacities in RateLimit-Policy, by limit
	spent    *map[string]int64 // by quota of a chain; nil if the front end does not report it
	id       string            // of a reservation

	retryAfter time.Duration // 0 if the front end does not report it
}

// level is what a response says about one limit. Fields that a front end lacks are zero.
type level struct {
	limit, key string
	capacity   int64 // with top-ups
	toppedUp   *int64
	remaining  int64
	locked     *bool
}

// outcomeOf decodes a reason. Only an allowed request has none.
func (w *world) outcomeOf(allowed bool, reason string) model.Outcome {
	if allowed && reason == "" {
		return model.Allowed
	}
	for _, o := range []model.Outcome{model.RateLimited, model.ExceedsCapacity, model.Blocked} {
		if !allowed && reason == o.String() {
			return o
		}
	}
	w.failf("the response has allowed=%t with the reason %q", allowed, reason)
	return 0
}

// decide compares a response with the model's decision, and applies the decision to the model.
func (w *world) decide(got response, requests ...model.Request) model.Decision {
	want := w.model.Judge(requests...)
	w.compare(got, &want)
	w.model.Apply(w.at, want)
	return want
}

func (w *world) compare(got response, want *model.Decision) {
	want.Follow(got.outcome)
	w.precision.verdicts.add(slices.ContainsFunc(want.Verdicts, func(v model.Verdict) bool { return v.Unsure }))
	w.history[len(w.history)-1] += "  -> " + got.outcome.String()
	if got.outcome != want.Outcome {
		w.failf("the outcome is %v, want %v\n%s", got.outcome, want.Outcome, explain(want))
	}
	if got.outcome > model.RateLimited {
		return
	}
	if got.outcome == model.RateLimited && got.retryAfter > 0 {
		w.compareWait("the response", got.retryAfter, w.model.RetryAfter(*want), want)
	}
	if got.spent != nil && !maps.Equal(*got.spent, want.Spent()) {
		w.failf("the response has spent %v, want %v\n%s", *got.spent, want.Spent(), explain(want))
	}
	enforced := slices.DeleteFunc(slices.Clone(want.Verdicts), func(v model.Verdict) bool { return v.Limit.Shadow || isQuietBan(v, got.outcome) })
	for i, l := range got.levels {
		mustDeny := i == 0 && got.outcome == model.RateLimited
		matches := func(v model.Verdict) bool {
			mayBeLocked := v.Limit.Lockout > 0 && time.Now().Before(w.model.LockAfter(*want, v).AtMost)
			return l.matches(v, want.Left(v), mayBeLocked) && (!mustDeny || v.Denies() || v.Unsure)
		}
		if len(enforced) > 0 && !slices.ContainsFunc(enforced, matches) {
			w.failf("the response reports %+v\n%s", l, explain(want))
		}
	}
	for limit, capacity := range got.policies {
		matches := func(v model.Verdict) bool {
			isShown := v.Capacity != model.Unlimited && !isQuietBan(v, got.outcome)
			return v.Limit.Name == limit && isShown && (v.Bucket.Unknown || v.Effective() == capacity)
		}
		if !slices.ContainsFunc(want.Verdicts, matches) {
			w.failf("RateLimit-Policy has a capacity of %d for %s\n%s", capacity, limit, explain(want))
		}
	}
	if got.warnings != nil {
		w.compareWarnings(got.warnings, want)
	}
}

// isQuietBan reports whether a verdict is that of a ban that allows the request. Responses do not
// reveal it.
func isQuietBan(v model.Verdict, outcome model.Outcome) bool {
	return v.Limit.IsBan() && (outcome == model.Allowed || v.Outcome == model.Allowed && !v.Unsure)
}

// compareWait checks a Retry-After, which may be rounded up to seconds, or a retry_after_ms, which
// has a special value for never.
func (w *world) compareWait(source string, got time.Duration, want model.Wait, d *model.Decision) {
	denying := slices.DeleteFunc(slices.Clone(d.Verdicts), func(v model.Verdict) bool { return !v.Denies() && (!v.Unsure || v.Limit.Shadow) })
	hasQuota := slices.ContainsFunc(denying, func(v model.Verdict) bool { return v.Limit.Window != "" })
	// The model may have no upper bound for a sliding window's wait.
	hasSliding := slices.ContainsFunc(denying, func(v model.Verdict) bool { return v.Limit.Sliding > 0 })
	if hasQuota && !hasSliding {
		w.precision.quotaWaits.add(want.Most == model.Never && want.Least != model.Never)
	}
	rounding := time.Millisecond
	if got%time.Second == 0 && w.model.Tolerates(model.RetryRounding) {
		rounding = time.Second
	}
	if got < want.Least && got != math.MaxInt32*time.Millisecond || got-rounding-want.Spread >= want.Most {
		w.failf("%s says to retry after %v, want %v to %v\n%s", source, got, want.Least, want.Most, explain(d))
	}
}

func (l level) matches(v model.Verdict, left int64, mayBeLocked bool) bool {
	b := v.Bucket
	if cmp.Or(l.limit, b.Limit) != b.Limit || cmp.Or(l.key, b.Key) != b.Key {
		return false
	}
	if l.toppedUp != nil && *l.toppedUp != v.ToppedUp || cmp.Or(l.capacity, v.Effective()) != v.Effective() {
		return b.Unknown
	}
	if l.locked != nil {
		wronglyLocked, wronglyUnlocked := *l.locked && !mayBeLocked, !*l.locked && v.Locked
		if wronglyLocked || wronglyUnlocked {
			return false
		}
	}
	if v.Locked {
		return l.remaining == 0
	}
	isUnpredictable := v.AfterUnsure || b.Unknown
	return isUnpredictable || mayBeLocked && l.remaining == 0 || isRemaining(l.remaining, left, b.Margin)
}

// isRemaining reports whether a reported number of whole tokens matches a level within its margin.
func isRemaining(tokens, level, margin int64) bool {
	return max(0, level-margin)/model.Token <= tokens && tokens <= max(0, level+margin)/model.Token
}

func (w *world) compareWarnings(got map[string]int64, want *model.Decision) {
	for _, l := range w.model.Config.Limits {
		var least, most int64
		for _, v := range model.ByQuota(want.Verdicts) {
			if v.Limit.Name != l.Name || want.Outcome != model.Allowed {
				continue
			}
			if v.Bucket.Unknown {
				most = 100
				continue
			}
			least = max(least, v.Warning(want.Left(v)+v.Bucket.Margin))
			most = max(most, v.Warning(want.Left(v)-v.Bucket.Margin))
		}
		if got[l.Name] < least || got[l.Name] > most {
			w.failf("the warning for %s is at %d%%, want %d%% (0: none)\n%s", l.Name, got[l.Name], least, explain(want))
		}
	}
}

// parseWarnings reads "daily=80%, x=95%".
func parseWarnings(text string) map[string]int64 {
	warnings := map[string]int64{}
	for item := range strings.SplitSeq(text, ", ") {
		if limit, share, ok := strings.Cut(item, "="); ok {
			var percent int64
			fmt.Sscanf(share, "%d%%", &percent)
			warnings[limit] = percent
		}
	}
	return warnings
}

func explain(d *model.Decision) string {
	var lines []string
	for _, v := range d.Verdicts {
		lines = append(lines, fmt.Sprintf("model: %s/%s has %.2f of %d for a cost of %d: %v", v.Limit.Name, v.Bucket.Key, inTokens(v.Level), v.Effective(), v.Cost, v.Outcome)+
			when(v.Bucket.Overflow, ", overflow")+when(v.Exempt, ", exempt")+when(v.Limit.Shadow, ", shadow")+when(v.Locked, ", locked")+when(v.Unsure, ", unsure"))
		for _, q := range v.Shares {
			lines = append(lines, fmt.Sprintf("  %s has %.0f of %d", q.Limit.Name, inTokens(q.Level), q.Effective()))
		}
	}
	return strings.Join(lines, "\n")
}

func inTokens(usage int64) float64 { return float64(usage) / model.Token }

func (w *world) compareCounts() {
	registry := prometheus.NewRegistry()
	w.check(registry.Register(w.node().Metrics()))
	families, err := registry.Gather()
	w.check(err)
	counts := map[[2]string]int64{} // by limit and result
	for _, family := range families {
		if family.GetName() == "openclaw_token_bucket_takes_total" {
			for _, m := range family.GetMetric() {
				counts[[2]string{m.GetLabel()[0].GetValue(), m.GetLabel()[1].GetValue()}] = int64(m.GetCounter().GetValue())
			}
		}
	}
	for _, l := range w.model.Config.Limits {
		count := func(result string) int64 { return counts[[2]string{l.Name, result}] }
		got := model.Counts{Allowed: count("allowed"), Rejected: count("rejected"), Shadow: count("shadow")}
		if w.model.Crowded(l) {
			got.Allowed += count("overflow")
		}
		want := w.model.Counts(w.at, l.Name)
		allowed, rejected, shadow := got.Allowed-want.Allowed, got.Rejected-want.Rejected, got.Shadow-want.Shadow
		if min(allowed, rejected, shadow) < 0 || allowed+rejected+shadow > want.Unsure {
			w.failf("takes_total of %s is %+v, want %+v", l.Name, got, want)
		}
	}
}
