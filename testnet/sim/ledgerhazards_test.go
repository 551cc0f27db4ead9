package sim_test

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/testnet/sim"
)

// ledgerRoles runs a test on a leader and two followers, like threeRoles, and also checks the final
// usage against what the callers have recorded.
func ledgerRoles(t *testing.T, story func(l *ledger, coordinator, successor, third *sim.Machine)) {
	playLedger(t, 1, 3, func(l *ledger) {
		all := l.roles()
		story(l, all[0], all[1], all[2])
	})
}

// on makes the call send its next request to m.
func (c *call) on(m *sim.Machine) *call {
	c.next = m.Node
	return c
}

// chargeOnce makes a charge, and does not retry it if the node has accepted it without applying it yet.
func (c *call) chargeOnce() {
	c.used = c.cost
	c.retry(c.path("charge"), manyTries, reply.isDecided)
}

// strand cuts the coordinator off, and has it carry out requests that it cannot confirm.
func (l *ledger) strand(coordinator *sim.Machine, paths ...string) {
	l.sleep(300 * time.Millisecond)
	l.isolate(coordinator)
	for _, path := range paths {
		l.clients.Go(func() { l.ask(coordinator.Node, "POST", path) })
		time.Sleep(time.Millisecond) // keeps their order
	}
	l.clients.Wait()
	l.sleep(time.Second)
}

func TestARefundByTwoCoordinatorsIsNotSpent(t *testing.T) {
	ledgerRoles(t, func(l *ledger, coordinator, successor, _ *sim.Machine) {
		c := l.newCall("budget", "ann", 40)
		id := c.insist("reserve").ID
		l.strand(coordinator, c.settlement(id, 0))
		c.on(successor).settle(id, 0)
		l.newCall("budget", "ann", 40).on(successor).take()
		l.HealAll()
		for range 2000 {
			l.clients.Go(func() { l.take(successor.Node, "budget", "ann", 1) })
			time.Sleep(2 * time.Millisecond)
		}
	})
}

func TestAStrandedTakeIsDeniedIfItsTokensAreGone(t *testing.T) {
	ledgerRoles(t, func(l *ledger, coordinator, successor, _ *sim.Machine) {
		c := l.newCall("budget", "ann", 30)
		l.strand(coordinator, c.path("take"))
		l.newCall("budget", "ann", 30).on(successor).take()
		l.finish()
		c.take()
	})
}

func TestTheResetThatWasReportedCounts(t *testing.T) {
	ledgerRoles(t, func(l *ledger, coordinator, successor, third *sim.Machine) {
		l.newCall("credits", "ann", 100).charge()
		c := l.newCall("credits", "ann", 0)
		l.strand(coordinator, c.path("reset"))
		l.newCall("credits", "ann", 20).on(successor).charge()
		l.strand(successor, c.path("reset"))
		l.connect(coordinator, third)
		l.sleep(5 * time.Second)
		c.on(third).reset()
	})
}

func TestAChargeWithoutACoordinatorSurvivesACrash(t *testing.T) {
	ledgerRoles(t, func(l *ledger, _, _, third *sim.Machine) {
		l.isolate(third)
		l.newCall("credits", "ann", 100).on(third).chargeOnce()
		l.kill(third)
		l.start(third)
	})
}

func TestACoordinatorReturnsAfterItsRecordsHaveExpired(t *testing.T) {
	long(t)
	for _, tc := range []struct {
		name              string
		crashes, isNeeded bool
	}{{"from a partition", false, false}, {"from a crash", true, false}, {"for a takeover", false, true}} {
		t.Run(tc.name, func(t *testing.T) {
			ledgerRoles(t, func(l *ledger, coordinator, successor, _ *sim.Machine) {
				l.newCall("credits", "ann", 5000).charge()
				settled, taken, charged := l.newCall("credits", "ann", 1500), l.newCall("credits", "ann", 300), l.newCall("credits", "ann", 7)
				id := settled.on(coordinator).insist("reserve").ID
				l.strand(coordinator, settled.settlement(id, 20), taken.path("take"), l.newCall("credits", "ann", 50).path("reserve"))
				charged.on(coordinator).chargeOnce()
				if tc.crashes {
					l.kill(coordinator)
				}
				settled.on(successor).settle(id, 20)
				taken.on(successor).take()
				time.Sleep(reservations.Kept + 70*time.Second)
				if tc.crashes {
					l.start(coordinator)
				}
				if tc.isNeeded {
					l.HealAll()
					l.isolate(successor)
					l.sleep(30 * time.Second)
				}
			})
		})
	}
}

func TestAllNodesReturnAfterTheirRecordsHaveExpired(t *testing.T) {
	ledgerRoles(t, func(l *ledger, _, _, _ *sim.Machine) {
		l.newCall("credits", "ann", 5000).take()
		l.newCall("credits", "ann", 50).insist("reserve")
		c := l.newCall("credits", "ann", 1500)
		c.settle(c.insist("reserve").ID, 20)
		for _, m := range l.Machines {
			l.kill(m)
		}
		time.Sleep(2 * reservations.Kept)
		for _, m := range l.Machines {
			l.start(m)
		}
	})
}

func TestRecordsOutlastAnOutageOfTheMajority(t *testing.T) {
	for name, restarts := range map[string]bool{"the last node stays": false, "the last node restarts": true} {
		t.Run(name, func(t *testing.T) {
			ledgerRoles(t, func(l *ledger, coordinator, successor, third *sim.Machine) {
				l.newCall("credits", "ann", 5000).take()
				l.newCall("credits", "ann", 50).insist("reserve")
				c := l.newCall("credits", "ann", 1500)
				id := c.insist("reserve").ID
				l.sleep(300 * time.Millisecond)
				l.kill(coordinator)
				l.kill(successor)
				c.used = 20
				c.on(third).post(c.settlement(id, 20))
				time.Sleep(reservations.Kept + 70*time.Second)
				if restarts {
					l.kill(third)
					l.start(third)
				}
				l.start(coordinator)
				l.start(successor)
				restarted := time.Now().Unix()
				time.Sleep(10 * time.Second)
				if successor.Node.Horizon() >= restarted {
					l.t.Error("a restarted node has forgotten the records at once, and would cancel their refunds")
				}
			})
		})
	}
}

// The cluster has refunded and forgotten a reservation that the returning node still holds as open.
func TestAReturningNodeDoesNotRepeatARefund(t *testing.T) {
	long(t)
	ledgerRoles(t, func(l *ledger, coordinator, successor, _ *sim.Machine) {
		l.newCall("credits", "ann", 5000).take()
		l.newCall("credits", "ann", 50).insist("reserve")
		l.strand(successor)
		time.Sleep(reservations.Kept + 70*time.Second)
		l.HealAll()
		l.isolate(coordinator)
		for range 3000 { // check continuously, because the third node would later cancel a wrong refund
			time.Sleep(10 * time.Millisecond)
			if used := l.ask(successor.Node, "GET", "/v1/buckets/credits/ann").Used; used < 5000 {
				l.t.Fatalf("misbilled: the returning node counts %d", used)
			}
		}
	})
}

func TestARestoreCountsForTheNextStrictDecision(t *testing.T) {
	ledgerRoles(t, func(l *ledger, coordinator, _, _ *sim.Machine) {
		l.newCall("budget", "ann", 30).on(coordinator).take() // a follower could respond before the take is in the leader's backup
		file := l.operate(coordinator, "GET", "/-/backup", nil)
		for _, m := range l.Machines {
			l.kill(m)
			m.Wipe()
		}
		for _, m := range l.Machines {
			l.start(m)
		}
		l.recover()
		l.Net.Default(delay(100 * time.Millisecond))
		all := l.roles()
		l.operate(all[2], "POST", "/-/restore?merge=true", file)
		l.newCall("budget", "ann", 30).on(all[0]).take()
	})
}

// A reservation of a group has one part per limit. A restarted node that has received only the
// strict part must still settle the other, although it cannot tell a missing part from a limit that
// was added to the group later.
func TestASettlementCoversAPartThatHasNotArrived(t *testing.T) {
	ledgerRoles(t, func(l *ledger, coordinator, _, third *sim.Machine) {
		l.isolate(third)
		c := l.newCall("seated", "ann", 100)
		id := c.on(coordinator).insist("reserve").ID
		l.kill(third)
		l.start(third)
		l.sleep(15 * time.Second)
		strictPart, _ := coordinator.Node.Reservations.PackStrict(0, 1<<20)
		_, err := third.Node.Reservations.StoreStrict(strictPart)
		must(l.t, err)
		c.used = 20
		c.on(third).post(c.settlement(id, 20))
	})
}

// A charge reaches a leader that is cut off, and its retry is counted and invoiced by the next
// leader. When the old leader returns, its attempt must not make the charge count again.
func TestADuplicateChargeIsNotInvoicedTwice(t *testing.T) {
	for _, name := range []string{"credits", "ended"} {
		t.Run(name, func(t *testing.T) {
			ledgerRoles(t, func(l *ledger, coordinator, successor, _ *sim.Machine) {
				c := l.newCall(name, "ann", 81)
				l.strand(coordinator, c.path("charge"))
				l.isolate(successor)
				l.sleep(2 * time.Second)
				c.on(successor).chargeOnce()
				l.kill(coordinator)
				l.HealAll()
				l.sleep(8 * time.Second)
				l.newCall(name, "ann", 0).on(successor).reset()
				l.start(coordinator)
			})
		})
	}
}

func (l *ledger) wantUsed(m *sim.Machine, limit string, want int64) {
	l.t.Helper()
	if got := l.ask(m.Node, "GET", "/v1/buckets/"+limit+"/ann").Used; got != want {
		l.t.Errorf("misbilled: %s counts %d, want %d", limit, got, want)
	}
}

func TestAChargeWithoutACoordinatorIsSplitAgain(t *testing.T) {
	ledgerRoles(t, func(l *ledger, coordinator, _, third *sim.Machine) {
		l.newCall("plan", "ann", 900).topUp()
		l.newCall("plan", "ann", 1550).charge()
		l.newCall("free", "ann", 700).charge()
		l.strand(third)
		l.newCall("plan", "ann", 50).on(coordinator).take()
		l.newCall("free", "ann", 100).on(coordinator).credit()
		l.newCall("plan", "ann", 50).on(third).chargeOnce()
		l.newCall("free", "ann", 60).on(third).chargeOnce()
		l.finish()
		l.sleep(10 * time.Second)
		l.wantUsed(coordinator, "extra", 50)
		l.wantUsed(coordinator, "paid", 0)
	})
}

func TestAllowanceThatHasJustComeBackIsSpentFirst(t *testing.T) {
	ledgerRoles(t, func(l *ledger, coordinator, _, third *sim.Machine) {
		c := l.newCall("free", "ann", 700)
		id := c.on(third).insist("reserve").ID
		l.sleep(500 * time.Millisecond)
		c.on(third).settle(id, 10)
		l.newCall("free", "ann", 690).on(coordinator).take()
		l.sleep(500 * time.Millisecond)
		l.newCall("free", "ann", 50).on(third).credit()
		l.newCall("free", "ann", 50).on(coordinator).take()
		l.wantUsed(coordinator, "paid", 0)
	})
}

func TestAKeyedResetOfAnOrdinaryQuotaSurvivesACrash(t *testing.T) {
	ledgerRoles(t, func(l *ledger, _, _, third *sim.Machine) {
		l.newCall("plain", "ann", 100).on(third).take()
		must(l.t, third.Node.Snapshot(l.t.Context()))
		l.newCall("plain", "ann", 0).on(third).reset()
		l.kill(third)
		l.start(third)
	})
}

// A settlement that arrives before its reservation is gossiped in the plain record format. The
// reservation of a spending chain then moves the record to the tagged format (see
// Reservation.Tagged), which is replicated separately, so it must be sent again.
func TestAnEarlySettlementOfAChainIsSentAgain(t *testing.T) {
	ledgerRoles(t, func(l *ledger, coordinator, _, third *sim.Machine) {
		l.isolate(third)
		c := l.newCall("free", "ann", 800)
		c.on(third).settle(l.ask(coordinator.Node, "POST", c.path("reserve")).ID, 500)
		l.sleep(300 * time.Millisecond)
		records, _ := coordinator.Node.Reservations.PackStrict(0, 1<<20)
		_, err := third.Node.Reservations.StoreStrict(records)
		must(l.t, err)
	})
}
