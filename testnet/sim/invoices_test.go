package sim_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/sim"
)

// The tests in this file check that a response about a strict quota stays true when a node returns.
// playLedger checks the final balances.

// rejoin ends a partition, and leaves time for whatever the returning node brings to spread.
func (l *ledger) rejoin() {
	l.recover()
	l.sleep(6 * time.Second)
}

// wantBilled resets a quota as an invoicing job would, or repeats that reset, and checks how many
// tokens it clears.
func (c *call) wantBilled(want int64) {
	c.l.t.Helper()
	c.reset()
	if -c.used != want {
		c.l.t.Errorf("misbilled: the invoice of %s bills %d, want %d", c.customer, -c.used, want)
	}
}

func TestAnInvoiceOmitsARefundedTake(t *testing.T) {
	ledgerRoles(t, func(l *ledger, leader, next, _ *sim.Machine) {
		l.newCall("credits", "ann", 100).take()
		take, invoice := l.newCall("credits", "ann", 700), l.newCall("credits", "ann", 0)
		take.take()
		l.strand(leader, invoice.path("reset"))
		if r := take.on(next).refund(); r.Tokens != 700 {
			l.t.Errorf("misbilled: the refund cancels %d, want 700", r.Tokens)
		}
		l.rejoin()
		invoice.on(next).wantBilled(100)
	})
}

func TestAnInvoiceOmitsATakeThatWasNeverAllowed(t *testing.T) {
	ledgerRoles(t, func(l *ledger, leader, next, _ *sim.Machine) {
		l.newCall("credits", "ann", 100).take()
		take, invoice := l.newCall("credits", "ann", 700), l.newCall("credits", "ann", 0)
		l.strand(leader, take.path("take"), invoice.path("reset"))
		take.on(next).refund()
		l.rejoin()
		invoice.on(next).wantBilled(100)
	})
}

func TestTwoInvoicesBillUsageOnce(t *testing.T) {
	ledgerRoles(t, func(l *ledger, leader, next, _ *sim.Machine) {
		l.newCall("credits", "ann", 900).take()
		stranded := l.newCall("credits", "ann", 0)
		l.strand(leader, stranded.path("reset"))
		l.newCall("credits", "ann", 0).on(next).wantBilled(900)
		l.rejoin()
		stranded.on(next).wantBilled(0)
	})
}

func TestAnAcknowledgedTopUpPaysForTheNextTake(t *testing.T) {
	ledgerRoles(t, func(l *ledger, _, next, third *sim.Machine) {
		l.newCall("monthly", "ann", 500).take()
		l.isolate(third)
		l.sleep(5 * time.Second)
		l.newCall("monthly", "ann", 1000).on(third).topUp()
		l.newCall("monthly", "ann", 800).on(next).take()
		l.rejoin()
		l.wantUsed(next, "prepaid", 800)
		l.wantUsed(next, "metered", 0)
	})
}

func TestALostDiskLosesNoTopUpOrCharge(t *testing.T) {
	ledgerRoles(t, func(l *ledger, _, _, third *sim.Machine) {
		l.isolate(third)
		l.sleep(5 * time.Second)
		l.newCall("monthly", "ann", 1000).on(third).topUp()
		l.newCall("credits", "ann", 700).on(third).charge()
		l.kill(third)
		l.wipe(third)
		l.start(third)
		l.rejoin()
	})
}

func TestARepeatedChargeIsNotAppliedWithoutALeader(t *testing.T) {
	ledgerRoles(t, func(l *ledger, _, _, third *sim.Machine) {
		l.leaveBehind(third)
		for _, name := range []string{"credits", "mixed", "plan", "ended"} {
			c := l.newCall(name, "ann", 70)
			c.used = c.cost
			for attempt := range 2 {
				if r := c.on(third).post(c.path("charge")); !r.pending {
					l.t.Errorf("attempt %d of a charge of %s does not say that it is not applied", attempt+1, name)
				}
			}
		}
		l.rejoin()
	})
}

func TestACrashLosesNoTakeOfAnUnlimitedCustomer(t *testing.T) {
	ledgerRoles(t, func(l *ledger, leader, next, third *sim.Machine) {
		l.operate(leader, "PUT", "/-/plans/user=ann", []byte(`{"overrides":{"credits":"unlimited"}}`))
		l.sleep(time.Second)
		l.isolate(third)
		l.sleep(5 * time.Second)
		must(l.t, third.Node.Snapshot(l.t.Context()))
		l.newCall("credits", "ann", 700).on(third).takeWithin(1)
		l.sleep(300 * time.Millisecond)
		l.kill(third)
		l.start(third)
		l.rejoin()
		l.wantUsed(next, "credits", 700)
	})
}

func TestAPowerFailureBillsNoUsageAgain(t *testing.T) {
	const customers = 20
	ledgerRoles(t, func(l *ledger, _, _, _ *sim.Machine) {
		for i := range customers {
			l.newCall("credits", fmt.Sprint(i), 700).take()
		}
		l.sleep(time.Second)
		for i := range customers {
			l.newCall("credits", fmt.Sprint(i), 0).wantBilled(700)
		}
		for _, m := range l.Machines {
			l.cutPower(m)
		}
		l.startEach(l.Machines)
		l.recover()
		for i := range customers {
			l.newCall("credits", fmt.Sprint(i), 0).wantBilled(0)
		}
	})
}

func TestCreditsDoNotPayForATakeThatTheAllowancePaid(t *testing.T) {
	ledgerRoles(t, func(l *ledger, leader, next, _ *sim.Machine) {
		l.newCall("free", "ann", 700).take()
		take, renewal := l.newCall("free", "ann", 300), l.newCall("free", "ann", 0)
		l.strand(leader, take.path("take"))
		renewal.used = -renewal.on(next).insist("reset").Limits[0].Cleared
		take.used = take.cost
		if r := take.on(next).insist("take"); r.Spent["free"] != 300 {
			l.t.Errorf("the take has spent %v, want 300 of the allowance", r.Spent)
		}
		l.rejoin()
		l.wantUsed(next, "paid", 0)
	})
}

func TestALongPartitionDoesNotBillTheEstimate(t *testing.T) {
	long(t)
	ledgerRoles(t, func(l *ledger, leader, next, _ *sim.Machine) {
		settled, charged := l.newCall("credits", "ann", 1000), l.newCall("credits", "bob", 70)
		id := settled.on(leader).insist("reserve").ID
		l.strand(leader, settled.settlement(id, 20), charged.path("charge"))
		settled.on(next).settle(id, 20)
		charged.on(next).charge()
		time.Sleep(outlastsRecords)
		l.rejoin()
	})
}

func TestALongOutageBillsACallOnce(t *testing.T) {
	long(t)
	ledgerRoles(t, func(l *ledger, leader, next, _ *sim.Machine) {
		settled, taken := l.newCall("credits", "ann", 1000), l.newCall("credits", "bob", 70)
		id := settled.on(leader).insist("reserve").ID
		l.sleep(300 * time.Millisecond)
		l.isolate(next)
		l.strand(leader, settled.settlement(id, 20), taken.path("take"))
		time.Sleep(outlastsRecords)
		l.rejoin()
		settled.on(next).settle(id, 20)
		taken.on(next).refund()
	})
}

func TestAReturningNodeDoublesNoTakeOrRefund(t *testing.T) {
	long(t)
	ledgerRoles(t, func(l *ledger, leader, next, _ *sim.Machine) {
		l.newCall("monthly", "ann", 500).take()
		l.newCall("budget", "ann", 20).take()
		taken, settled := l.newCall("monthly", "ann", 70), l.newCall("budget", "ann", 20)
		id := settled.on(leader).insist("reserve").ID
		l.strand(leader, taken.path("take"), settled.settlement(id, 1))
		taken.on(next).takeWithin(manyTries)
		settled.on(next).settle(id, 1)
		l.sleep(12 * time.Second)
		l.kill(leader)
		l.HealAll()
		time.Sleep(outlastsRecords)
		l.start(leader)
		for end := l.Now() + 15*time.Second; l.Now() < end; l.sleep(20 * time.Millisecond) {
			if l.ask(next.Node, "POST", "/v1/take/budget/ann?cost=30").status == http.StatusOK {
				l.t.Error("exceeded: a customer with 19 tokens has spent 30")
			}
		}
		l.wantUsed(next, "metered", 70)
	})
}
