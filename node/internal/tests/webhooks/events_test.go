package webhooks

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/seeds"
)

const monthly = "limits: [{name: quota, key: org, capacity: 100, window: month, warn_at: [80%, 95%]}]\n"

var daily = strings.Replace(monthly, "month", "day", 1)

func beforeMidnight(by time.Duration) func(*config.Config) {
	return func(c *config.Config) { c.WallAhead = 24*time.Hour - by }
}

func TestThresholdsFollowResetsTopUpsAndErasures(t *testing.T) {
	for _, limit := range []string{monthly, strings.Replace(monthly, "window: month", "window: 3650d, strict: true", 1)} {
		play(t, 1, limit, nil, func(w *world) {
			n := w.nodes[0]
			n.MustTake("quota", "acme", 80)
			w.expect("at the threshold")
			n.MustTake("quota", "acme", 1)
			w.expect("past it", "warning acme 81/100 0.8")
			n.OK("POST /v1/credit/quota/acme?tokens=50", "POST /v1/charge/quota/acme?cost=69")
			w.expect("a charge", "warning acme 100/100 0.95", "exhausted acme 100/100")

			n.OK("POST /v1/topup/quota/acme?tokens=100")
			w.expect("a top-up")
			n.MustTake("quota", "acme", 100)
			w.expect("the top-up is used", "warning acme 200/200 0.8", "warning acme 200/200 0.95", "exhausted acme 200/200")

			n.OK("POST /v1/reset/quota/acme")
			n.MustTake("quota", "acme", 161)
			w.expect("after a reset", "warning acme 161/200 0.8")

			n.OK("POST /-/erase/org=acme")
			w.expect("an erasure")
			n.MustTake("quota", "acme", 81)
			w.expect("after the erasure", "warning acme 81/100 0.8")
			if bucket := n.Do("GET /v1/buckets/quota/acme", ""); strings.Count(bucket, `"writer"`) != 1 {
				t.Errorf("the bucket shows markers: %s", bucket)
			}
		})
	}
}

func TestThresholdsFollowAnIdempotentReset(t *testing.T) {
	for _, limit := range []string{monthly, strings.Replace(monthly, "window: month", "window: lifetime, strict: true", 1)} {
		play(t, 1, limit, nil, func(w *world) {
			n := w.nodes[0]
			for _, invoice := range []string{"1", "2", "3"} {
				reset := "POST /v1/reset/quota/acme?idempotency_key=" + invoice
				n.OK("POST /v1/credit/quota/acme?tokens=50")
				reserve(n, "quota/acme", 50, "1s") // this reservation is still open at the reset below, and its refund must survive that reset
				n.OK(reset, "POST /v1/charge/quota/acme?cost=100")
				w.expect("a new period", "warning acme 100/100 0.8", "warning acme 100/100 0.95", "exhausted acme 100/100")
				n.OK(reset)
				w.expect("a repeated reset")
			}
		})
	}
}

func TestADowngradeExhaustsAWarnedCustomer(t *testing.T) {
	play(t, 1, monthly+"plans: {free: {quota: 10}}", nil, func(w *world) {
		n := w.nodes[0]
		n.MustTake("quota", "acme", 81)
		w.expect("before", "warning acme 81/100 0.8")
		n.OK(`PUT /-/plans/org=acme {"plan":"free"}`)
		n.OK(`PUT /-/plans/org=tiny {"plan":"free"}`)
		n.MustTake("quota", "tiny", 9)
		w.expect("after", "exhausted acme 81/10", "warning tiny 9/10 0.8")
	})
}

func TestThresholdsFollowTheEndOfAnOverride(t *testing.T) {
	play(t, 1, monthly, nil, func(w *world) {
		n := w.nodes[0]
		n.OK(`PUT /-/plans/org=acme {"overrides":{"quota":{"capacity":1000,"for":"1m"}}}`)
		n.MustTake("quota", "acme", 90)
		w.expect("with the override")
		time.Sleep(time.Minute)
		w.expect("after it", "warning acme 90/100 0.8")
	})
}

func TestEstimatesCauseNoEvents(t *testing.T) {
	play(t, 1, monthly, nil, func(w *world) {
		n := w.nodes[0]
		refunded, used := reserve(n, "quota/refunded", 100, "10m"), reserve(n, "quota/used", 100, "10m")
		reserve(n, "quota/expired", 100, "10s")
		reserve(n, "quota/reset", 50, "10m")
		n.OK("POST /v1/reset/quota/reset", "POST /v1/charge/quota/reset?cost=81")
		w.expect("open", "warning reset 81/100 0.8")
		n.OK("POST /v1/settle/"+refunded+"?used=5", "POST /v1/settle/"+used+"?used=85")
		w.expect("settled", "warning used 85/100 0.8")
	})
}

// The node that sends events learns of the settlement at once, but the reservation's owner refunds
// only after it has detected the partition.
func TestAPendingRefundCausesNoEvents(t *testing.T) {
	play(t, 2, monthly, func(c *config.Config) { c.Lease = 30 * time.Second }, func(w *world) {
		var ids []string
		for _, key := range strings.Fields("a b c d e f") {
			ids = append(ids, reserve(w.nodes[0], "quota/"+key, 100, "10m"))
		}
		time.Sleep(time.Second)
		harness.Partition(w.net, true, w.machines[0], w.machines[1])
		for _, id := range ids {
			w.nodes[1].Want("POST /v1/settle/"+id+"?used=5", "^20")
		}
		w.expect("settled, but not refunded")
	})
}

func TestEditsAndRestartsRepeatNothing(t *testing.T) {
	play(t, 1, monthly, nil, func(w *world) {
		n := w.nodes[0]
		n.MustTake("quota", "acme", 81)
		w.expect("first", "warning acme 81/100 0.8")
		for i, edit := range [][2]string{{"100", "1000"}, {"100", "90"}, {"window: month", "window: week"}, {"name: quota", "name: other"}} {
			n.Reload(2+2*i, strings.Replace(monthly, edit[0], edit[1], 1))
			w.expect(edit[1])
			n.Restart()
			n.Reload(3+2*i, monthly)
			w.expect("reverted from " + edit[1])
		}
		n.MustTake("quota", "acme", 15)
		w.expect("last", "warning acme 96/100 0.95")
	})
}

func TestClosedCarriesTheFinalUsage(t *testing.T) {
	const limits = `limits:
  - {name: quota, key: org, capacity: 100, window: day, warn_at: 80%}
  - {name: trial, key: org, capacity: 100, window: day, warn_at: 80%, shadow: true}
  - {name: hourly, key: org, capacity: 100, window: hour, warn_at: 80%}
  - {name: rate, key: org, capacity: 100, refill_rate: 1/d, warn_at: 80%}
plans: {pro: {quota: 500}, all: {quota: unlimited}}`
	play(t, 1, limits, beforeMidnight(time.Minute), func(w *world) {
		n := w.nodes[0]
		n.OK(`PUT /-/plans/org=pro {"plan":"pro"}`, `PUT /-/plans/org=all {"plan":"all"}`, "POST /v1/topup/quota/pro?tokens=50")
		n.OK("POST /v1/charge/quota/pro?cost=200", "POST /v1/charge/quota/all?cost=900", "POST /v1/charge/trial/shadow?cost=150")
		n.OK("POST /v1/charge/hourly/short?cost=100", "POST /v1/charge/rate/short?cost=100")
		open, late := reserve(n, "quota/open", 50, "10m"), reserve(n, "quota/late", 50, "70s")
		n.MustTake("quota", "late", 1)
		w.expect("during the window")
		time.Sleep(100 * time.Second)
		w.expect("after its end", "closed pro 200/550", "closed all 900/<nil>", "closed shadow 150/100")
		n.OK("POST /v1/settle/"+open+"?used=20", "POST /v1/settle/"+late+"?used=30")
		w.expect("settled", "closed open 20/100", "closed late 31/100")
		n.Restart()
		time.Sleep(time.Minute)
		w.expect("after a restart")

		const data = `"data":{"limit":"trial","key":"shadow","used":150,"capacity":100,"window":"day","starts_at":"2000-01-01T00:00:00Z","resets_at":"2000-01-02T00:00:00Z","shadow":true}}`
		if !slices.ContainsFunc(w.bodies, func(body string) bool { return strings.HasSuffix(body, data) }) {
			t.Errorf("no body ends with %s: %s", data, w.bodies)
		}
	})
}

func TestAMonthClosesAlthoughItsFirstDayHas(t *testing.T) {
	play(t, 1, monthly, beforeMidnight(20*time.Second), func(w *world) {
		n := w.nodes[0]
		n.MustTake("quota", "acme", 10)
		n.Reload(2, daily)
		time.Sleep(75 * time.Second)
		w.expect("the day", "closed acme 10/100")
		n.Reload(3, monthly)
		n.MustTake("quota", "acme", 5)
		harness.RestartAfter(30*24*time.Hour, w.machines...)
		time.Sleep(20 * time.Second)
		w.expect("the month", "closed acme 15/100")
	})
}

func TestErasedMarkersDoNotReturnFromADisk(t *testing.T) {
	seeds.SkipSlow(t)
	for _, limit := range []string{monthly, strings.Replace(monthly, "window: month", "window: lifetime, strict: true", 1)} {
		play(t, 3, limit, nil, func(w *world) {
			n, away := w.nodes[0], w.nodes[2]
			w.expect("at the start")
			warnings := warnMany(n, "org", 3)
			w.expect("before the erasure", warnings...)
			if err := away.Snapshot(away.T.Context()); err != nil {
				t.Fatal(err)
			}
			harness.Kill(away.Machine)
			time.Sleep(10 * time.Second)
			n.OK("POST /-/erase/org=org0", "POST /-/erase/org=org1", "POST /-/erase/org=org2", "POST /v1/charge/quota/org0?cost=81", "POST /v1/charge/quota/org1?cost=1")
			away.Start()
			time.Sleep(time.Minute)
			w.expect("after the return", warnings[0])
			away.OK("POST /v1/take/quota/org1?cost=80", "POST /v1/take/quota/org2?cost=81")
			w.expect("past the threshold again", warnings[1:]...)
		})
	}
}
