package model_test

// These histories are like those of model_found_test.go, and follow lockouts, estimates and usage
// through edits and their reverts.

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/model"
)

func (s scenario) wantLocked(want bool) {
	if got := s.view().LockedForMS > 0; got != want {
		s.failf("%s is locked: %t, want %t", s.name, got, want)
	}
}

func TestEarlyRetryStartsNoLockoutAfterAnEditOfOnPartition(t *testing.T) {
	for _, more := range [][]time.Duration{nil, {time.Minute}} {
		l := quota("a", 5, "hour", "")
		l.Lockout, l.LockoutMore = 2*time.Second, more
		playFound(t, 1, []model.Limit{l}, func(s scenario) {
			s.take(5, 1)
			s.pause(5 * time.Second)
			s.reload(func(l *model.Limit) { l.OnPartition = "share" })
			s.wantDenied(1)
			s.wantLocked(false)
		})
	}
}

func TestEditKeepsNothingForAWindowThatHasNotBegun(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		playFound(t, 1, []model.Limit{quota("a", 20, "90s", "")}, func(s scenario) {
			s.pause(140 * time.Second)
			s.reload(func(l *model.Limit) { l.Window = "minute" })
			s.pause(untilNext(time.Minute) + time.Second) // both windows start at 12:03
			s.take(1)
			revert := func(l *model.Limit) { l.Window = "90s" }
			if stopped {
				s.editWhileStopped(time.Minute, revert)
			} else {
				s.pause(time.Minute)
				s.reload(revert)
			}
			s.wantUsed(0)
		})
	}
}

func TestRenewalKeepsTheEstimateInALimitThatHasBecomeABan(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 12, "week", "")}, func(s scenario) {
		s.take(6)
		id := s.hold(6)
		s.reload(func(l *model.Limit) { l.CountWhen = &model.CountWhen{Statuses: []string{"404"}} })
		s.renew(id, 1, 5*time.Second)
		s.wantUsed(12)
		s.pause(15 * time.Second)
		s.wantUsed(7)
	})
}

func TestWindowsAtTheStartDecideWhetherAnEditKeepsALockout(t *testing.T) {
	for before, kept := range map[time.Duration]bool{time.Minute: false, 14*time.Minute + 30*time.Second: true} {
		l := quota("a", 5, "90s", "")
		l.Lockout = 30 * time.Minute
		playFound(t, 1, []model.Limit{l}, func(s scenario) {
			s.pause(before)
			s.take(5, 1)
			s.editWhileStopped(time.Minute, func(l *model.Limit) { l.Window = "15m" })
			s.wantLocked(kept)
		})
	}
}

func TestUsageIsKeptFor30DaysFromTheStartThatAppliesAnEdit(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 8, "lifetime", "")}, func(s scenario) {
		s.take(3)
		s.editWhileStopped(5*24*time.Hour, func(l *model.Limit) { l.Name = "b" })
		s.stopAll()
		s.startAllAfter(29 * 24 * time.Hour)
		s.of("b").reload(func(l *model.Limit) { l.Name = "a" })
		s.wantUsed(3)
	})
}

func TestBanLocksAgainAfterCountingWhileUnlimited(t *testing.T) {
	l := quota("a", 2, "hour", "")
	l.Lockout = 5 * time.Second
	l.CountWhen = &model.CountWhen{Statuses: []string{"404"}}
	playFound(t, 1, []model.Limit{l}, func(s scenario) {
		s.charge(2)
		s.wantDenied(1)
		s.pause(10 * time.Second)
		s.reload(func(l *model.Limit) { l.Capacity = model.Unlimited })
		s.take(1)
		s.charge(1)
		s.reload(func(l *model.Limit) { l.Capacity = 2 })
		s.wantDenied(1)
		s.wantLocked(true)
		auditAll(s.world, s.g)
	})
}

func TestResetOfAGroupKeepsTheLockoutStepOfAPrepaidBalance(t *testing.T) {
	l := quota("a", 0, "lifetime", "")
	l.Lockout, l.LockoutMore = time.Minute, []time.Duration{time.Hour}
	playFound(t, 1, []model.Limit{l, quota("b", 12, "day", "")}, func(s scenario) {
		s.edit(func(c *model.Config, _ *model.Limit) { c.Groups = map[string][]string{"api": {"a", "b"}} })
		s.buy(5)
		s.take(5, 1)
		s.of("api").clear()
		s.wantLocked(false)
		if step := s.view().LockoutStep; step != 1 {
			s.failf("the key is at lockout step %d, want 1", step)
		}
		auditAll(s.world, s.g)
	})
}

func TestSettlementUnderAFormerKeyGivesABanNoDebt(t *testing.T) {
	l := quota("a", 12, "day", "")
	l.CountWhen = &model.CountWhen{Statuses: []string{"404"}}
	playFound(t, 1, []model.Limit{l}, func(s scenario) {
		s.buy(5)
		id := s.hold(1)
		s.reload(func(l *model.Limit) { l.Key = nil })
		s.settle(id, 25)
		s.reload(func(l *model.Limit) { l.Key = []string{"org"} })
		s.wantUsed(17)
		auditAll(s.world, s.g)
	})
}

func TestSettlementStopsWaitingForAMissingLimit(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 20, "5m", "")}, func(s scenario) {
		id := s.holdFor(1, 5*time.Second)
		s.reload(func(l *model.Limit) { l.Name = "b" })
		s.settle(id, 15)
		s.pause(6 * time.Minute)
		s.of("b").reload(func(l *model.Limit) { l.Name = "a" })
		s.take(1)
		s.wantUsed(1)
	})
}

func TestLateRenewalChargesNothingAgainWhileItsLimitIsMissing(t *testing.T) {
	playFound(t, 1, []model.Limit{slidingWindow(20, time.Second)}, func(s scenario) {
		id := s.holdFor(5, 5*time.Second)
		s.reload(func(l *model.Limit) { l.Name = "b" })
		s.pause(10 * time.Second)
		s.renew(id, 0, time.Minute)
		s.of("b").reload(func(l *model.Limit) { l.Name = "a" })
		s.wantUsed(0)
		auditAll(s.world, s.g)
	})
}

func TestShorterWindowKeepsTheUsageOfNewKeysForARevert(t *testing.T) {
	for longer, editAt := range map[string]time.Duration{"90s": 95 * time.Second, "hour": 0} {
		for _, stopped := range []bool{false, true} {
			playFound(t, 1, []model.Limit{quota("a", 20, longer, "")}, func(s scenario) {
				s.pause(editAt)
				shorten := func(l *model.Limit) { l.Window = "minute" }
				if stopped {
					s.editWhileStopped(time.Second, shorten)
				} else {
					s.reload(shorten)
				}
				id := s.hold(3)
				s.pause(untilNext(time.Minute) + time.Second)
				s.reload(func(l *model.Limit) { l.Window = longer })
				s.take(5)
				s.settle(id, 1)
				s.wantUsed(6)
			})
		}
	}
}

func TestEstimateOfAnEndedWindowCancelsNoUsageAfterTwoEdits(t *testing.T) {
	for _, windows := range [][2]string{{"day", "minute"}, {"minute", "day"}, {"minute", "2m"}} {
		playFound(t, 1, []model.Limit{quota("a", 20, windows[0], "")}, func(s scenario) {
			before := s.hold(3)
			s.reload(func(l *model.Limit) { l.Window = windows[1] })
			after := s.hold(3)
			s.pause(2 * time.Minute)
			s.reload(func(l *model.Limit) { l.Window = "hour" })
			s.take(5)
			s.refund(before)
			s.refund(after)
			s.wantUsed(5)
		})
	}
}

func TestSlotNeedsNoAmountAfterAnEditAndARestore(t *testing.T) {
	playFound(t, 1, []model.Limit{{Name: "a", Size: model.Size{Capacity: 3}, InFlight: true}}, func(s scenario) {
		id := s.hold(1)
		s.pause(3 * time.Second)
		s.reload(func(l *model.Limit) { l.InFlight, l.Window = false, "day" })
		restoreIntoEmptyCluster(s.world, s.g)
		s.decodeOK(s.send("POST", "/v1/settle/"+id, ""), new(any))
		s.model.Settle(s.indexOf(id), nil)
		s.wantUsed(0)
	})
}

func TestReservationThatLacksALimitOfItsGroupIsRenewedInANewWindow(t *testing.T) {
	setGroup := func(s scenario, limits ...string) {
		s.edit(func(c *model.Config, _ *model.Limit) { c.Groups = map[string][]string{"api": limits} })
	}
	for name, change := range map[string]func(s scenario){
		"erased customer": func(s scenario) { s.erase(s.customer()) },
		"added limit":     func(s scenario) { setGroup(s, "a", "b", "c") },
	} {
		t.Run(name, func(t *testing.T) {
			limits := []model.Limit{quota("a", 12, "minute", ""), quota("b", 12, "day", ""), quota("c", 12, "day", "")}
			limits[0].Key = []string{"ip"}
			for i := range limits {
				limits[i].Counts = "tokens"
			}
			playFound(t, 1, limits, func(s scenario) {
				setGroup(s, "a", "b")
				c := s.of("api").call(1)
				c.Keys["ip"], c.Amounts["tokens"] = "203.0.113.7", 3
				id := s.holdCall(c, 20*time.Minute)
				change(s)
				for _, wait := range []time.Duration{0, time.Minute, 0} {
					s.pause(wait)
					var renewed api.Renewed
					s.decodeOK(s.send("POST", "/v1/renew/"+id+"?tokens=3&ttl=20m", ""), &renewed)
					s.model.Renew(s.indexOf(id), map[string]int64{"tokens": 3}, renewed.ID, 20*time.Minute)
					id = renewed.ID
				}
			})
		})
	}
}

func TestSettlementUnderAFormerKeyCountsInASlidingWindow(t *testing.T) {
	playFound(t, 3, []model.Limit{slidingWindow(3, 7*time.Minute)}, func(s scenario) {
		id := s.hold(1)
		s.reload(func(l *model.Limit) { l.Sliding = time.Hour })
		s.charge(4)
		s.reload(func(l *model.Limit) { l.Key = []string{"ip"} })
		s.settle(id, 4)
		s.reload(func(l *model.Limit) { l.Key = []string{"org"} })
		s.wantUsed(8)
	})
}

func TestLateSettlementUnderAFormerKeyCountsInASlidingWindow(t *testing.T) {
	playFound(t, 1, []model.Limit{slidingWindow(5, 45*time.Second)}, func(s scenario) {
		id := s.holdFor(3, 2*time.Second)
		s.pause(8 * time.Second)
		s.take(1)
		s.pause(time.Second)
		s.charge(2)
		s.hold(2)
		s.reload(func(l *model.Limit) { l.Key = nil })
		s.settle(id, 1)
		s.reload(func(l *model.Limit) { l.Key = []string{"org"} })
		s.stopAll()
		s.startAllAfter(0)
		s.wantUsed(6)
	})
}

func TestErasureEndsALockoutUnderAFormerKey(t *testing.T) {
	// The lockout outlasts the usage if the window ends before the erasure.
	for _, wait := range []time.Duration{0, 8 * time.Minute} {
		l := quota("a", 2, "7m", "")
		l.Lockout = 30 * time.Minute
		playFound(t, 3, []model.Limit{l}, func(s scenario) {
			s.take(2, 1)
			s.reload(func(l *model.Limit) { l.Key = []string{"org", "ip"} })
			s.pause(wait)
			s.erase(s.customer())
			s.reload(func(l *model.Limit) { l.Key = []string{"org"} })
			s.wantLocked(false)
			s.take(1)
		})
	}
}
