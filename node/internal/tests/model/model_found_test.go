package model_test

// These are reduced histories in which the product and the model have differed. They use no seed.
// Each also states the documented result, so that it fails if both sides go wrong together.

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/model"
)

func TestEstimateInAnOverdrawnQuotaHoldsRoomInAnEarlierOne(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 5, "month", "b"), quota("b", 20, "day", "")}, func(s scenario) {
		s.take(5)
		s.hold(9)
		s.charge(30)
		s.buy(10)
		s.wantDenied(2)
		s.take(1)
		s.wantUsed(6)
	})
}

func TestRestOfARenewalDoesNotDecideWhichQuotaPays(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 12, "day", "b"), quota("b", 0, "lifetime", "")}, func(s scenario) {
		id := s.hold(9)
		s.charge(6)
		s.renew(id, 1, time.Minute)
		s.wantUsed(6 + 1 + 8)
		s.of("b").wantUsed(0)
	})
}

func TestWaitForHeldRoomIgnoresReservationsThatFreeTooLittle(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 12, "week", "b"), quota("b", 12, "day", "")}, func(s scenario) {
		s.hold(15)
		s.holdFor(1, 3*time.Second)
		s.charge(9)
		for range 10 { // the wait was compared with one that has a random part
			s.of("b").wantWait(s.cluster.config.Lease)
		}
	})
}

func TestRefundAfterACreditKeepsOpenEstimates(t *testing.T) {
	for _, strict := range []bool{false, true} {
		l := quota("a", 100, "month", "")
		l.Strict = strict
		playFound(t, 1, []model.Limit{l}, func(s scenario) {
			s.pause(3 * time.Second) // for the election
			s.hold(10)
			first := s.takeWithKey(s.call(30))
			s.credit(s.call(20), 0)
			s.pause(2 * time.Second)
			second := s.takeWithKey(s.call(5))
			s.world.refund(first)
			s.world.refund(second)
			s.wantUsed(10)
		})
	}
}

func TestEstimateOfAnEndedShortWindowRefundsNothing(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 8, "45s", "")}, func(s scenario) {
		settled, renewed := s.hold(4), s.hold(2)
		s.holdFor(2, 50*time.Second)
		s.pause(46 * time.Second)
		s.take(1)
		s.settle(settled, 2)
		s.wantUsed(1)
		s.renew(renewed, 0, time.Minute)
		s.wantUsed(3)
		s.pause(10 * time.Second)
		s.wantUsed(3)
	})
}

func TestLateSettlementCountsAfterBothSidesOfAPartitionHaveRefunded(t *testing.T) {
	playFound(t, 3, []model.Limit{slidingWindow(20, 3*time.Second)}, func(s scenario) {
		id := s.holdFor(15, 5*time.Second)
		s.cluster.isolate(s.node())
		s.pause(10 * time.Second)
		s.check(s.cluster.heal())
		s.pause(5 * time.Second)
		s.settle(id, 2)
		s.wantUsed(2)
	})
}

func TestBurstPredictsEachNodesWaitFromItsOwnTakes(t *testing.T) {
	playFound(t, 3, []model.Limit{slidingWindow(2, 10*time.Second)}, func(s scenario) {
		s.model.Judge(s.call(1).Request)
		s.model.StopAll() // as after a restart, the token bucket may matter
		s.charge(3)
		s.pause(15 * time.Second)
		before := s.model.Clone()
		for s.at = range 3 {
			view := before.Clone()
			s.burst(view, s.call(1), 3)
		}
	})
}

func TestThrottleReadShowsALockoutThatMayStillLast(t *testing.T) {
	l := model.Limit{Name: throttleLimit, Size: model.Size{Capacity: 5, Rate: perMinute(2)}, Sized: true, Lockout: 5 * time.Second}
	playFound(t, 1, []model.Limit{l}, func(s scenario) {
		s.take(3, 3)
		s.pause(4 * time.Second)
		s.throttle(s.call(0), l.Size, 0)
	})
}

func TestBanCountsAfterSimultaneousCredits(t *testing.T) {
	ban := quota("a", 3, "day", "")
	ban.CountWhen = &model.CountWhen{Statuses: []string{"404"}}
	playFound(t, 3, []model.Limit{ban}, func(s scenario) {
		s.charge(2)
		s.credit(s.call(2), 0, 1, 2)
		s.settleDown()
		s.charge(3)
		s.wantUsed(3)
	})
}

func TestRetryOfARefundedTakeReportsABlock(t *testing.T) {
	for _, strict := range []bool{false, true} {
		l := quota("a", 5, "day", "")
		l.Strict = strict
		playFound(t, 1, []model.Limit{l}, func(s scenario) {
			s.pause(3 * time.Second) // for the election
			k := s.takeWithKey(s.call(2))
			s.world.refund(k)
			s.change(s.customer(), model.Change{Blocked: new(true)})
			repeatTake(s.world, s.g)
		})
	}
}

func TestCrashMayUndoTheLastSecondOfRefill(t *testing.T) {
	for _, fullAfter := range []time.Duration{9500 * time.Millisecond, 10300 * time.Millisecond, 10700 * time.Millisecond} {
		playFound(t, 1, []model.Limit{tokenBucket(200, perMinute(600))}, func(s scenario) {
			s.take(int64(fullAfter / (time.Second / 10)))
			s.awaitSnapshot()
			s.crashAndRestart()
		})
	}
}

func TestResetQuotaWithoutAnEstimatePaysInItsEndedWindow(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 3, "day", "b"), quota("b", 20, "week", "")}, func(s scenario) {
		s.stopAll()
		s.startAllAfter(untilNext(24*time.Hour) - 10*time.Second)
		s.take(3)
		id := s.hold(4)
		s.clear()
		s.pause(10 * time.Second)
		s.settle(id, 6)
		s.wantUsed(2)
	})
}

func TestDebtOfABurstIsBounded(t *testing.T) {
	const week = 7 * 24 * time.Hour
	playFound(t, 3, []model.Limit{slidingWindow(2, week)}, func(s scenario) {
		s.model.Judge(s.call(1).Request)
		before, began := s.model.Clone(), time.Now()
		for s.at = range 3 {
			s.burst(before.Clone(), s.call(1), 2)
		}
		s.pause(20 * time.Second)
		if wait := time.Duration(s.view().Next.RetryAfterMS) * time.Millisecond; wait > time.Until(began.Add(week*3/2+time.Minute)) {
			s.failf("the wait of %v is longer than a debt of one capacity needs", wait)
		}
	})
}

func TestEstimateThatExpiredInADowntimeCancelsNoLaterTake(t *testing.T) {
	l := tokenBucket(10, perMinute(12))
	l.MaxBuckets = 1
	playFound(t, 1, []model.Limit{l}, func(s scenario) {
		s.hold(4)
		s.pause(time.Minute)
		other := s
		other.org = "globex"
		other.take(1) // evicts the bucket, which has refilled
		s.editWhileStopped(time.Hour, func(l *model.Limit) { l.MaxBuckets = 0 })
		s.take(8)
		s.pause(6 * time.Second)
		if used := s.view().Used; used < 6 {
			s.failf("used is %v, 6 s after a take of 8", used)
		}
	})
}

func TestBanCountsEachDenialOfABatchBeforeTheNextTake(t *testing.T) {
	ban := quota("b", 1, "day", "")
	ban.Key = []string{"org"}
	ban.CountWhen = &model.CountWhen{DeniedBy: []string{"a"}}
	playFound(t, 1, []model.Limit{quota("a", 5, "day", "")}, func(s scenario) {
		s.edit(func(cfg *model.Config, _ *model.Limit) {
			cfg.Limits = append(cfg.Limits, ban)
			cfg.Groups = map[string][]string{"api": {"a", "b"}}
		})
		api := s.of("api")
		s.independentBatch([]call{api.call(3), api.call(3), api.call(1)})
		s.wantUsed(3)
	})
}

func TestRefundOfAnInvoicedTakeCancelsNoLateSettlementOfThePreviousWindow(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 20, "day", "")}, func(s scenario) {
		s.stopAll()
		s.startAllAfter(untilNext(24*time.Hour) - 20*time.Second)
		take := s.takeWithKey(s.call(1))
		reset := s.call(0)
		reset.Amounts = nil
		s.expectCleared(reset.url("reset", s.newKeyParam()), s.model.ResetWithKey(reset.Request), false)
		id := s.holdFor(15, 5*time.Second)
		s.pause(30 * time.Second)
		s.world.refund(take)
		s.settle(id, 2)
		auditAll(s.world, s.g)
	})
}

func TestThrottleReadNeedsTheWholeKeyInShadowMode(t *testing.T) {
	l := model.Limit{Name: throttleLimit, Key: []string{"org", model.LowerKey}, Size: model.Size{Capacity: 5, Rate: perMinute(2)}, Sized: true, Shadow: true}
	playFound(t, 1, []model.Limit{l}, func(s scenario) {
		s.throttle(s.call(1), l.Size, 1)
		s.throttle(s.call(0), l.Size, 0)
		if _, isRejected := s.redis("CL.THROTTLE", s.org, "4", "2", "60", "0").(redisError); !isRejected {
			s.failf("a read of half a key was answered")
		}
	})
}
