package model_test

// These are reduced histories in which the product and the model have differed. They use no seed. Each also states the documented result, so that
// it fails if both sides go wrong together.

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/model"
)

// playFound plays a history of one customer, which begins with the first limit. It starts at noon, together with all windows below a day.
func playFound(t *testing.T, nodes int, limits []model.Limit, play func(s scenario)) {
	t.Helper()
	for i := range limits {
		limits[i].Key = []string{"org"}
	}
	config := model.Config{Limits: limits}
	g := generator{Rand: rand.New(rand.NewPCG(0, 0)), nodes: nodes, config: config, callers: []model.Keys{{"org": "acme"}}}
	h := history{nodes: nodes, generator: g, config: config, start: time.Date(2027, 1, 20, 12, 0, 0, 0, time.UTC)}
	h.steps = []step{{run: func(w *world, g *generator) {
		play(scenario{w, g, limits[0].Name, "acme"})
		w.betweenOperations()
		w.compareViews(w.model.Buckets())
	}}}
	if _, report := h.play(t); report != "" {
		t.Error(report)
	}
}

func quota(name string, capacity int64, window, then string) model.Limit {
	return model.Limit{Name: name, Size: model.Size{Capacity: capacity}, Window: window, Then: then}
}

func slidingWindow(capacity int64, window time.Duration) model.Limit {
	return model.Limit{Name: "a", Size: model.Size{Capacity: capacity}, Sliding: window}
}

func (s scenario) view() api.Bucket {
	got, _ := s.readBucket(s.model.Lookup(s.call(0).limits[0], s.call(0).Keys))
	return got
}

func (s scenario) wantUsed(want float64) {
	if got := s.view().Used; got != want {
		s.failf("%s has used %v, want %v", s.name, got, want)
	}
}

// wantWait checks the predicted wait for one token, which may be half a second longer than the exact one.
func (s scenario) wantWait(want time.Duration) {
	if got := time.Duration(s.view().Next.RetryAfterMS) * time.Millisecond; got < want || got > want+time.Second/2 {
		s.failf("%s says to retry after %v, want %v", s.name, got, want)
	}
}

func (s scenario) wantDenied(cost int64) {
	if d := s.decide(s.httpTake(s.call(cost)), s.call(cost).Request); d.Outcome != model.RateLimited {
		s.failf("a take of %d is %v", cost, d.Outcome)
	}
}

// reload is like edit, but never restarts a node.
func (s scenario) reload(change func(*model.Limit)) {
	cfg := s.edited(change)
	s.model.Reload(cfg)
	s.sleep(100 * time.Millisecond)
	s.betweenOperations()
}

// editWhileStopped is like edit, but always restarts all nodes.
func (s scenario) editWhileStopped(down time.Duration, change func(*model.Limit)) {
	s.stopAll()
	s.model.ReloadAfter(s.edited(change), down)
	s.startAllAfter(down)
}

func (s scenario) edited(change func(*model.Limit)) model.Config {
	cfg := s.model.Config.Clone()
	change(cfg.Limit(s.name))
	s.version++
	s.logf("configure %s", describeEdit(s.model.Config, cfg))
	s.check(s.cluster.configure(configFile(cfg, s.version)))
	return cfg
}

// atEachPhase plays a history in clusters that have run for different times, because short windows depend on the phase of the refill clock.
func atEachPhase(t *testing.T, limit model.Limit, play func(s scenario)) {
	t.Helper()
	for down := time.Duration(0); down < 10*time.Second; down += 2500 * time.Millisecond {
		playFound(t, 1, []model.Limit{limit}, func(s scenario) {
			s.stopAll()
			s.startAllAfter(40*24*time.Hour + down) // the refill clock counts only 30 days of it
			s.pause(untilNext(10 * time.Second))
			play(s)
		})
	}
}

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

func TestEditToAShortWindowKeepsTheRefillSoFar(t *testing.T) {
	atEachPhase(t, model.Limit{Name: "a", Size: model.Size{Capacity: 5, Rate: perMinute(60)}}, func(s scenario) {
		s.take(5)
		s.pause(6 * time.Second)
		s.reload(func(l *model.Limit) { l.Rate, l.Window = 0, "10s" })
		s.wantUsed(0)
	})
}

func TestEditByRestartKeepsUsageThatFollowsAnErasureInOneShortWindow(t *testing.T) {
	atEachPhase(t, quota("a", 5, "10s", ""), func(s scenario) {
		s.pause(3 * time.Second)
		s.erase(s.customer())
		s.take(2)
		s.editWhileStopped(0, func(l *model.Limit) { l.Capacity = 4 })
		s.wantUsed(2)
	})
}

func TestWaitCountsEachShortWindowBeforeAndAfterAnOverrideEnds(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 3, "10s", "")}, func(s scenario) {
		s.pause(7 * time.Second)
		s.charge(25)
		s.change(s.customer(), model.Change{Overrides: map[string]model.Size{"a": {Capacity: 3}}, OverridesFor: 15 * time.Second})
		s.wantWait(untilNext(10*time.Second) + 70*time.Second)
	})
}

func TestRenewedSlotHoldsNoTokensOnceItsLimitIsAQuota(t *testing.T) {
	playFound(t, 1, []model.Limit{{Name: "a", Size: model.Size{Capacity: 1}, InFlight: true}}, func(s scenario) {
		id := s.hold(1)
		s.pause(time.Second)
		s.reload(func(l *model.Limit) { l.InFlight, l.Window = false, "7m" })
		s.renew(id, 0, 2*time.Second)
		s.take(1)
		s.wantWait(time.Until(*s.view().ResetsAt))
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

func TestDebtOfASlidingWindowMayOutlastPlanChangesInAPartition(t *testing.T) {
	playFound(t, 3, []model.Limit{slidingWindow(5, 10*time.Second)}, func(s scenario) {
		s.charge(25)
		s.cluster.isolate(s.node())
		before := s.model.Clone()
		for at, capacity := range []int64{20, 2} {
			s.at = at
			s.change(s.customer(), model.Change{Overrides: map[string]model.Size{"a": {Capacity: capacity}}})
			s.sleep(200 * time.Millisecond)
		}
		s.check(s.cluster.heal())
		s.sleep(s.cluster.config.Lease)
		s.model.MayHaveResizedApart(s.customer(), before)
		s.pause(10 * time.Second)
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

func TestSlowerRateBringsBackNoUsageThatANodeHasEvicted(t *testing.T) {
	playFound(t, 3, []model.Limit{quota("a", 1, "day", "")}, func(s scenario) {
		for range 2 { // each node sweeps a bucket at a random moment
			slowDownAfterEviction(s.world, s.g)
			auditAll(s.world, s.g)
		}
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

func TestEditOfAnUnlimitedSlidingWindowAdaptsOverrides(t *testing.T) {
	playFound(t, 1, []model.Limit{slidingWindow(model.Unlimited, time.Hour)}, func(s scenario) {
		s.change(s.customer(), model.Change{Overrides: map[string]model.Size{"a": {Capacity: 5}}})
		s.take(5)
		s.pause(2 * time.Second)
		s.reload(func(l *model.Limit) { l.Sliding = time.Second })
		s.reload(func(l *model.Limit) { l.Sliding = 7 * 24 * time.Hour })
		s.charge(8)
		s.reload(func(l *model.Limit) { l.Sliding = 24 * time.Hour })
		s.charge(5)
		s.wantUsed(13)
	})
}

func TestEditByRestartKeepsAShortWindowThatHasEndedCleared(t *testing.T) {
	atEachPhase(t, quota("a", 5, "10s", ""), func(s scenario) {
		s.take(5)
		s.pause(10 * time.Second)
		s.editWhileStopped(8*time.Second, func(l *model.Limit) { l.Window, l.Rate = "", fivePer15m })
		s.wantUsed(0)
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

func TestSlowerRateByRestartKeepsARefilledBucketFull(t *testing.T) {
	playFound(t, 1, []model.Limit{{Name: "a", Size: model.Size{Capacity: 5, Rate: perMinute(60)}}}, func(s scenario) {
		s.take(5)
		s.pause(30 * time.Second)
		s.editWhileStopped(0, func(l *model.Limit) { l.Rate = fivePer15m })
		s.wantUsed(0)
	})
}
