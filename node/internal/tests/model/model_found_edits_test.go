package model_test

// These histories are like those of model_found_test.go, and change a config or an account.

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/model"
)

func TestEditToAShortWindowKeepsTheRefillSoFar(t *testing.T) {
	atEachPhase(t, tokenBucket(5, perMinute(60)), func(s scenario) {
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

// The peers learn of the edit half a second after the start, and keep the old window until then.
func TestEditByRestartMayReachPeersAfterTheNewShortWindowHasEnded(t *testing.T) {
	for down := time.Duration(0); down < 3*time.Second; down += 750 * time.Millisecond {
		playFound(t, 3, []model.Limit{quota("a", 5, "10s", "")}, func(s scenario) {
			s.stopAll()
			s.startAllAfter(40*24*time.Hour + down) // see atEachPhase
			s.pause(untilNext(30 * time.Second))
			s.take(5)
			s.sleep(untilNext(3*time.Second) - 450*time.Millisecond) // the stop takes most of that
			cfg := s.model.Config.Clone()
			cfg.Limit(s.name).Window = "3s"
			s.version++
			s.restartOneWith("a window of 3s", configFile(cfg, s.version), cfg)
			s.takeInNextWindows()
		})
	}
}

func TestWaitCountsEachShortWindowBeforeAndAfterAnOverrideEnds(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 3, "10s", "")}, func(s scenario) {
		s.pause(7 * time.Second)
		s.charge(25)
		s.override(model.Size{Capacity: 3}, 15*time.Second)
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

func TestDebtOfASlidingWindowMayOutlastPlanChangesInAPartition(t *testing.T) {
	playFound(t, 3, []model.Limit{slidingWindow(5, 10*time.Second)}, func(s scenario) {
		s.charge(25)
		s.cluster.isolate(s.node())
		before := s.model.Clone()
		for at, capacity := range []int64{20, 2} {
			s.at = at
			s.override(model.Size{Capacity: capacity}, 0)
			s.sleep(200 * time.Millisecond)
		}
		s.check(s.cluster.heal())
		s.sleep(s.cluster.config.Lease)
		s.model.MayHaveResizedApart(s.customer(), before)
		s.pause(10 * time.Second)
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

func TestEditOfAnUnlimitedSlidingWindowAdaptsOverrides(t *testing.T) {
	playFound(t, 1, []model.Limit{slidingWindow(model.Unlimited, time.Hour)}, func(s scenario) {
		s.override(model.Size{Capacity: 5}, 0)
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

func TestSlowerRateByRestartKeepsARefilledBucketFull(t *testing.T) {
	playFound(t, 1, []model.Limit{tokenBucket(20, perMinute(60))}, func(s scenario) {
		s.take(20) // more than refills before the next snapshot
		s.pause(30 * time.Second)
		s.editWhileStopped(0, func(l *model.Limit) { l.Rate = fivePer15m })
		s.wantUsed(0)
	})
}

func TestSlowerPlanIsSavedAlthoughAProbeHasJustRefilledTheBucket(t *testing.T) {
	l := tokenBucket(20, perMinute(60))
	l.Counts = "usd"
	playFound(t, 1, []model.Limit{l}, func(s scenario) {
		s.take(20)
		s.pause(30 * time.Second)
		probe := s.call(0)
		probe.Amounts = map[string]int64{"usd": 0}
		s.decide(s.httpTake(probe), probe.Request)
		s.override(model.Size{Capacity: 20, Rate: fivePer15m}, 0)
		restartNode(s.world, s.g)
		s.wantUsed(0)
	})
}

func TestFasterPlanRefillsNothingBeforeItsStartOnPeers(t *testing.T) {
	playFound(t, 3, []model.Limit{tokenBucket(100, threePer7m)}, func(s scenario) {
		s.take(100)
		s.sleep(400 * time.Millisecond)
		s.override(model.Size{Capacity: 100, Rate: perMinute(600)}, 0)
		s.settleDown()
		if used := s.view().Used; used < 97.5 {
			s.failf("%v tokens are used after 150 ms at 10 per second", used)
		}
	})
}

func TestErasureOfAShortWindowSurvivesACrash(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 8, "45s", "")}, func(s scenario) {
		s.take(6)
		s.awaitSnapshot()
		s.erase(s.customer())
		s.crashAndRestart()
		s.wantUsed(0)
	})
}

func TestShadowModeKeepsTheTokenBucketOfASlidingWindow(t *testing.T) {
	playFound(t, 1, []model.Limit{slidingWindow(3, 30*time.Second)}, func(s scenario) {
		s.charge(6)
		s.pause(35 * time.Second)
		s.reload(func(l *model.Limit) { l.Shadow = true })
		if used := s.view().Used; used < 2 {
			s.failf("%v tokens are used after 3.5 of 6 have come back", used)
		}
	})
}

func TestLongerSlidingWindowByRestartKeepsOnlyTheDebt(t *testing.T) {
	const week = 7 * 24 * time.Hour
	playFound(t, 1, []model.Limit{slidingWindow(3, 24*time.Hour)}, func(s scenario) {
		s.charge(6)
		charged := time.Now()
		s.editWhileStopped(0, func(l *model.Limit) { l.Sliding = week })
		s.wantWait(time.Until(charged.Add(week)))
	})
}

func TestEstimateInASlidingWindowIsRefundedWhileItIsSetAside(t *testing.T) {
	for _, edit := range []func(*model.Limit){
		func(l *model.Limit) { l.Key = []string{model.AddressKey} },
		func(l *model.Limit) { l.Key = []string{model.HashedKey} },
		func(l *model.Limit) { l.OnPartition = "share" },
	} {
		playFound(t, 1, []model.Limit{slidingWindow(8, time.Hour)}, func(s scenario) {
			before := s.call(0).limits[0]
			id := s.hold(5)
			s.take(1)
			s.reload(edit)
			s.settle(id, 2)
			s.reload(func(l *model.Limit) { *l = before })
			s.wantUsed(3)
		})
	}
}

func TestLongerWindowWithTheSameStartGetsNothingFromAnEndedOne(t *testing.T) {
	toHour := func(l *model.Limit) { l.Window = "hour" }
	for _, edit := range []func(s scenario){
		func(s scenario) { s.pause(61 * time.Second); s.reload(toHour) },
		func(s scenario) { s.pause(61 * time.Second); s.editWhileStopped(0, toHour) },
		func(s scenario) { s.editWhileStopped(70*time.Second, toHour) },
	} {
		playFound(t, 1, []model.Limit{quota("a", 20, "minute", "")}, func(s scenario) {
			id := s.hold(2)
			s.take(1)
			edit(s)
			s.take(5)
			s.refund(id)
			s.wantUsed(5)
		})
	}
}

func TestWaitPastAnOverrideCoversTwoTakesFromOneBucket(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 2, "minute", "")}, func(s scenario) {
		s.override(model.Size{Capacity: 2}, 15*time.Second)
		s.take(1)
		both := []call{s.call(1), s.call(1)}
		got := s.sendBatch(true, both).Header().Get("Retry-After")
		s.decide(response{outcome: model.RateLimited}, requestsOf(both)...)
		if got != "60" {
			s.failf("Retry-After is %s, but the window has just begun", got)
		}
	})
}

func TestResetClearsTheEstimateOfAnEndedShortWindow(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 12, "10s", "")}, func(s scenario) {
		id := s.holdFor(1, 5*time.Second)
		s.pause(10 * time.Second)
		s.take(1)
		s.clear()
		s.reload(func(l *model.Limit) { l.Window, l.Rate = "", fivePer15m })
		s.settle(id, 2)
		s.wantUsed(1)
	})
}

func TestRestoreKeepsUsageAsideFromALaterWindowOfTheSameMinute(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 20, "minute", "")}, func(s scenario) {
		s.pause(80 * time.Second)
		s.take(1)
		s.reload(func(l *model.Limit) { l.Window = "90s" })
		restoreIntoEmptyCluster(s.world, s.g)
		s.pause(10 * time.Second)
		s.wantUsed(0)
	})
}

// A node adapts a bucket when it first sees it after the expiry. Here, the majority's refill clock
// is back at full speed by then, but has not caught up.
func TestPartitionAfterAnOverrideHasEndedAddsNoRefill(t *testing.T) {
	for seed := range uint64(4) { // a sweep may adapt the bucket earlier
		history{nodes: 3, seed: seed}.playFound(t, []model.Limit{tokenBucket(20, perMinute(60))}, func(s scenario) {
			s.override(model.Size{Capacity: 100}, 5*time.Second)
			s.take(100)
			s.sleep(5 * time.Second)
			s.cluster.isolate(s.cluster.members[2])
			s.sleep(5 * time.Second)
			for s.at = range 2 {
				s.view()
			}
			s.check(s.cluster.heal())
			s.pause(3 * time.Second)
			auditAll(s.world, s.g)
		})
	}
}

func TestOwnBackupAddsNoRefillForTheTimeAfterARefund(t *testing.T) {
	playFound(t, 1, []model.Limit{tokenBucket(100, perMinute(60))}, func(s scenario) {
		id := s.hold(100)
		before := s.backUp()
		s.settle(id, 0)
		s.pause(30 * time.Second)
		s.take(50)
		s.restore(s.g, before)
		s.wantUsed(50)
	})
}

func TestEstimateIsNotRefundedAndChargedAgainWhileItsLimitIsMissing(t *testing.T) {
	playFound(t, 1, []model.Limit{tokenBucket(20, perMinute(60))}, func(s scenario) {
		id := s.holdFor(15, 5*time.Second)
		renamed := s
		renamed.name = "b"
		s.reload(func(l *model.Limit) { l.Name = "b" })
		s.pause(10 * time.Second)
		s.settle(id, 15)
		renamed.reload(func(l *model.Limit) { l.Name = "a" })
	})
}

func TestManyShortPausesRefillAsMuchAsALongOne(t *testing.T) {
	playFound(t, 1, []model.Limit{tokenBucket(20, fivePer15m)}, func(s scenario) {
		s.take(20)
		for range 1000 {
			s.sleep(20 * time.Millisecond)
		}
	})
}

func TestEditOfTheLargestRateKeepsTheRefillOfAnOverflowBucket(t *testing.T) {
	l := tokenBucket(20, perMinute(60))
	l.Sized, l.MaxBuckets = true, 1
	playFound(t, 1, []model.Limit{l}, func(s scenario) {
		s.take(20)
		s.org = "globex"
		s.take(10)
		s.pause(4 * time.Second)
		s.reload(func(l *model.Limit) { l.Rate = perMinute(120) })
		overflow := &model.Bucket{BucketID: model.BucketID{Limit: s.name, Key: s.org, Rate: l.Rate, Overflow: true}}
		if used := s.node().Limiter.LookAt(s.locate(s.node(), overflow)).Used.Tokens(); used < 5.5 || used > 6.5 {
			s.failf("%v tokens are used after 4 of 10 have come back", used)
		}
	})
}

func TestUsageAboveAnEstimateCountsInANewWindowWhileTheKeyIsEdited(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 5, "minute", "")}, func(s scenario) {
		id := s.hold(1)
		s.reload(func(l *model.Limit) { l.Key = []string{"org", model.AddressKey} })
		s.pause(time.Minute)
		s.settle(id, 3)
		s.reload(func(l *model.Limit) { l.Key = []string{"org"} })
		s.wantUsed(2)
	})
}

func TestUsageFromATokenBucketIsSavedAfterAnUndoneTakeFromItsSlidingWindow(t *testing.T) {
	playFound(t, 1, []model.Limit{tokenBucket(5, threePer7m), quota("b", 1, "day", "")}, func(s scenario) {
		s.edit(func(cfg *model.Config, _ *model.Limit) { cfg.Groups = map[string][]string{"api": {"a", "b"}} })
		s.of("api").take(1)
		s.reload(func(l *model.Limit) { l.Rate, l.Sliding = 0, time.Hour })
		s.of("api").wantDenied(1)
		restartNode(s.world, s.g)
		if used := s.view().Used; used < 0.9 {
			s.failf("%v tokens are used, a few seconds after a take of 1", used)
		}
	})
}

func TestWaitWithTwoTemporaryOverridesIsBounded(t *testing.T) {
	l := tokenBucket(1, perMinute(6))
	l.Key = []string{model.AddressKey, "org"}
	playFound(t, 1, []model.Limit{l}, func(s scenario) {
		slow := model.Size{Capacity: 1, Rate: perMinute(1)}
		c := s.call(1)
		c.Keys = s.callers[0]
		address := model.Customer{Name: model.AddressKey, Value: c.Keys[model.AddressKey]}
		s.change(address, model.Change{Overrides: map[string]model.Size{s.name: slow}, OverridesFor: 30 * time.Second})
		s.override(slow, 15*time.Second)
		s.decide(s.httpTake(c), c.Request)
		wait := s.model.PredictedWait(s.decide(s.httpTake(c), c.Request))
		if wait.Least < 33*time.Second || wait.Most > 62*time.Second {
			s.failf("the model accepts %+v, but the token is back after 35 s, or after 60 s at the slow rate", wait)
		}
	})
}

func TestChargeThatWaitedForItsQuotaCountsInTheWindowOfTheStart(t *testing.T) {
	for _, down := range []time.Duration{0, time.Minute, 5 * 24 * time.Hour} {
		playFound(t, 1, []model.Limit{quota("a", 20, "minute", "")}, func(s scenario) {
			id := s.hold(1)
			s.reload(func(l *model.Limit) { l.Name = "b" })
			s.settle(id, 3)
			s.pause(time.Minute)
			s.of("b").editWhileStopped(down, func(l *model.Limit) { l.Name = "a" })
			s.wantUsed(2)
		})
	}
}

func TestLowerCapacityByRestartKeepsTheRefillOfTheDowntime(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for _, used := range []int64{15, 30} { // the second is a debt
			playFound(t, nodes, []model.Limit{tokenBucket(20, perMinute(6))}, func(s scenario) {
				s.charge(used)
				s.editWhileStopped(time.Minute, func(l *model.Limit) { l.Capacity = 8 })
				auditAll(s.world, s.g)
			})
		}
	}
}

// A restart withholds a second from the refill clock. In a cluster that was founded just before a
// window began, that second decides about a whole step.
func TestShortWindowThatReturnsByRestartCountsEachWindowOfTheDowntime(t *testing.T) {
	founded := time.Date(2027, 1, 20, 11, 59, 59, 5e8, time.UTC)
	history{nodes: 1, start: founded}.playFound(t, []model.Limit{quota("a", 5, "10s", "")}, func(s scenario) {
		s.pause(2 * time.Second)
		s.charge(25)
		s.reload(func(l *model.Limit) { l.Capacity, l.Window = model.Unlimited, "" })
		s.editWhileStopped(20*time.Second, func(l *model.Limit) { l.Capacity, l.Window = 5, "10s" })
		s.wantUsed(15)
	})
}
