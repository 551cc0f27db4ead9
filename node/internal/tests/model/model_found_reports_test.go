package model_test

// These histories are like those of model_found_test.go, and check the balances and waits that
// responses report.

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/model"
)

// allowanceAndStrictCredits returns a chain of an ordinary and a strict quota.
func allowanceAndStrictCredits() []model.Limit {
	limits := []model.Limit{quota("a", 12, "day", "b"), quota("b", 8, "month", "")}
	limits[1].Strict = true
	return limits
}

func TestChainReportsTheEarlierStrictTakesOfItsBatch(t *testing.T) {
	playFound(t, 1, allowanceAndStrictCredits(), func(s scenario) {
		s.independentBatch([]call{s.of("b").call(2), s.call(3)})
	})
}

func TestExemptAddressGetsTheBalanceOfItsWholeChain(t *testing.T) {
	const address = "203.0.113.7"
	for name, play := range map[string]func(s scenario, a, b call){
		"atomic batch":      func(s scenario, a, b call) { s.atomicBatch([]call{a, b}) },
		"independent batch": func(s scenario, a, b call) { s.independentBatch([]call{b, a}) },
		"open estimate": func(s scenario, a, b call) {
			s.holdCall(b, time.Minute)
			s.of("b").reload(func(l *model.Limit) { l.Capacity = 1 })
			s.decide(s.httpTake(a), a.Request)
		},
	} {
		t.Run(name, func(t *testing.T) {
			limits := allowanceAndStrictCredits()
			limits[0].Key, limits[1].Key = []string{"ip"}, []string{"ip"}
			limits[0].Exempt = []string{"203.0.113.0/24"}
			playFound(t, 1, limits, func(s scenario) {
				a, b := s.call(1), s.of("b").call(3)
				a.Keys, b.Keys = model.Keys{"ip": address}, model.Keys{"ip": address}
				play(s, a, b)
			})
		})
	}
}

func TestChainDoesNotWaitForAnEstimateThatACreditHasReturned(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 2, "week", "b"), quota("b", 8, "month", "")}, func(s scenario) {
		s.of("b").take(8)
		s.hold(2)
		s.decodeOK(s.send("POST", "/v1/credit/a?org=acme&tokens=2", ""), new(any))
		s.model.Credit(s.call(2).Request, 1)
		s.wantDenied(4)
	})
}

func TestOverflowBucketWaitsForItsEstimatesToExpire(t *testing.T) {
	for _, then := range []string{"", "b"} {
		limits := []model.Limit{quota("a", 3, "day", then), quota("b", 0, "lifetime", "")}
		limits[0].MaxBuckets = 1
		playFound(t, 1, limits, func(s scenario) {
			s.take(2)
			s.org = "globex"
			id := s.holdFor(2, 5*time.Second)
			s.wantDenied(2)
			s.settle(id, 2)
			s.wantDenied(2)
		})
	}
}

func TestResetOfAKeyLeavesItsEstimateInTheOverflowBucket(t *testing.T) {
	l := quota("a", 3, "day", "")
	l.MaxBuckets = 1
	playFound(t, 1, []model.Limit{l}, func(s scenario) {
		s.take(2)
		s.org = "globex"
		id := s.hold(3)
		s.clear()
		s.refund(id)
		s.take(3)
	})
}

func TestWaitAtCapacityZeroIncludesARunningLockout(t *testing.T) {
	l := tokenBucket(5, perMinute(60))
	l.Lockout = 30 * time.Minute
	playFound(t, 1, []model.Limit{l}, func(s scenario) {
		s.take(5, 5)
		s.override(model.Size{Capacity: 0}, 15*time.Second)
		s.wantDenied(1)
	})
}

func TestStartingNodeAddsNoRefillAfterTheEndOfAnOverride(t *testing.T) {
	playFound(t, 3, []model.Limit{tokenBucket(5, perMinute(2))}, func(s scenario) {
		s.override(model.Size{Capacity: 40}, 30*time.Second)
		s.take(38)
		s.pause(20 * time.Second)
		s.check(s.node().stop())
		s.sleep(15 * time.Second)
		s.startAgain()
		s.pause(time.Second)
		s.audit()
	})
}

func TestChainWaitsForTheEstimatesOfOverdrawnQuotas(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 20, "month", "b"), quota("b", model.Unlimited, "month", "")}, func(s scenario) {
		s.hold(25)
		s.of("b").take(3)
		s.override(model.Size{Capacity: 5}, 0)
		s.of("b").override(model.Size{Capacity: 3}, 0)
		s.wantDenied(1)
	})
}

// An erasure leaves the overflow bucket alone, and callers with a larger capacity may have used it.
func TestWaitAfterAnErasureCoversTheUsageOfAnOverflowBucket(t *testing.T) {
	l := tokenBucket(20, perMinute(2))
	l.Sized, l.MaxBuckets = true, 1
	playFound(t, 3, []model.Limit{l}, func(s scenario) {
		s.take(20)
		s.org = "globex"
		s.take(10)
		s.erase(s.customer())
		s.betweenOperations()
		small := s.call(1)
		small.Size = &model.Size{Capacity: 3, Rate: l.Rate}
		if d := s.decide(s.httpTake(small), small.Request); d.Outcome != model.RateLimited {
			s.failf("a take with a capacity of 3 is %v after 10 tokens were used", d.Outcome)
		}
	})
}
