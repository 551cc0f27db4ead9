package queues

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const unavailable = `^429 1 {"queue":"unavailable",.*"reason":"rate_limited"`

func TestWaitersKeepTheirOrderAndPauseWhenTheOwnerGoes(t *testing.T) {
	seeds.SkipSlow(t)
	for _, end := range []func(*harness.Machine){(*harness.Machine).Crash, func(m *harness.Machine) { m.Stop() }} {
		play(t, func(c *cluster) {
			owner, a, b := c.roles("rate")
			c.pause("rate", "6s")
			var calls []*call
			for _, n := range []*harness.Operator{a, b, b, a, b, a} {
				calls = append(calls, start(n, "take/strict-billed/acme?cost=10", "Wait: 1m", "Queue: rate"))
				time.Sleep(100 * time.Millisecond)
			}
			end(owner.Machine)
			calls[0].want("^200").after(5.9, 6.3)
			owner.Start() // it takes the queue back
			c.wantOrder(calls...)
			c.wantUsed("strict-quota", 60)
		})
	}
}

func TestACrashOfTheOwnerStallsWaitersBriefly(t *testing.T) {
	play(t, func(c *cluster) {
		owner, a, _ := c.roles("rate")
		owner.Crash()
		defer owner.Start()
		short := start(a, "take/rate/acme", "Wait: 1s")
		start(a, "take/rate/acme", "Wait: 1m").want("^200").after(2, 3.6)
		short.want("^429 1 ").after(1, 1.5)
	})
}

func TestANodeThatStopsDeniesItsCallers(t *testing.T) {
	seeds.SkipSlow(t)
	play(t, func(c *cluster) {
		for _, n := range c.nodes {
			c.pause("quota", "10s")
			waiter := start(n, "take/quota/acme", "Wait: 1m")
			n.Restart()
			waiter.want(unavailable).after(0, 0.1)
			time.Sleep(12 * time.Second)
		}
		c.wantUsed("quota", 0)
	})
}

func TestARollingRestartKeepsPauses(t *testing.T) {
	play(t, func(c *cluster) {
		c.pause("rate", "5m")
		for _, n := range c.nodes {
			n.Restart()
			start(n, "take/rate/acme", "Wait: 5s").want(`^429 (2\d\d|300) `)
		}
	})
}

func TestAnOwnerLearnsAMissedPauseFromWaiters(t *testing.T) {
	play(t, func(c *cluster) {
		owner, a, b := c.roles("rate")
		harness.Partition(c.net, true, owner.Machine, a.Machine, b.Machine)
		start(a, "pause/rate/acme", "Wait: 5m").want("^200")
		c.net.HealAll()
		time.Sleep(3 * time.Second)
		start(a, "take/rate/acme", "Wait: 1s").want(`^429 2\d\d `)
		start(owner, "take/rate/acme", "Wait: 1s").want(`^429 2\d\d `)
	})
}

func TestAQueueKeepsOneOwnerWhenALinkFails(t *testing.T) {
	play(t, func(c *cluster) {
		owner, a, _ := c.roles("rate")
		harness.Partition(c.net, true, owner.Machine, a.Machine)
		defer c.net.HealAll()
		time.Sleep(8 * time.Second)
		for range 100 {
			defer start(owner, "take/rate/acme", "Wait: 1m", "Priority: low").cancel()
		}
		start(a, "take/rate/acme?cost=10", "Wait: 1m", "Priority: high").want("^200").after(1, 1.3)
		start(a, "report/rate/acme", "Remaining: -100").want(`^200  {"lowered_by":10\d}`)
		start(a, "pause/rate/acme", "Wait: 5m").want("^200")
		start(owner, "take/rate/acme", "Wait: 1m").want("^429 300 ")
	})
}

func TestANodeThatCannotRefillSendsItsWaitersAway(t *testing.T) {
	play(t, func(c *cluster) {
		_, alone, b := c.roles("rate")
		c.pause("rate", "30s")
		c.pause("open-rate", "10s")
		early, open := start(alone, "take/rate/acme", "Wait: 1m"), start(alone, "take/open-rate/acme", "Wait: 1m")
		for _, other := range c.nodes {
			if other != alone {
				harness.Partition(c.net, true, alone.Machine, other.Machine)
			}
		}
		defer c.net.HealAll()
		early.want(unavailable).after(2, 3.5)
		start(alone, "take/rate/acme", "Wait: 1m").want(unavailable).after(0, 0)
		open.want("^200")
		start(b, "take/rate/acme", "Wait: 1m").want("^200")
	})
}

func TestWaitersThatLeaveADeadNodeGetNoBurst(t *testing.T) {
	for _, limit := range []string{"billed", "strict-billed"} {
		play(t, func(c *cluster) {
			_, a, b := c.roles("rate")
			wait := func(on *harness.Operator, i int) *call {
				return start(on, fmt.Sprint("take/", limit, "/acme?idempotency_key=", i), "Wait: 1m", "Queue: rate")
			}
			c.pause("rate", "1s")
			for i := range 50 {
				wait(a, i)
			}
			time.Sleep(500 * time.Millisecond)
			a.Crash()
			time.Sleep(7 * time.Second)
			var calls []*call
			for i := range 50 {
				calls = append(calls, wait(b, i))
			}
			for _, one := range calls {
				one.want("^200")
			}
			slices.SortFunc(calls, func(a, b *call) int { return a.ended.Compare(b.ended) })
			for i, one := range calls[10:] {
				one.after(float64(i+1)/10-0.05, float64(i+1)/10+0.4)
			}
			a.Start()
			c.wantUsed(strings.Replace(limit, "billed", "quota", 1), 50)
		})
	}
}

func TestGrantsThatAFailedLinkDelaysAreNoBurst(t *testing.T) {
	for _, limit := range []string{"billed", "strict-billed"} {
		play(t, func(c *cluster) {
			owner, a, _ := c.roles("rate")
			c.pause("rate", "1s")
			var calls []*call
			for range 60 {
				calls = append(calls, start(a, "take/"+limit+"/acme", "Wait: 1m", "Queue: rate"))
			}
			time.Sleep(1500 * time.Millisecond)
			harness.Partition(c.net, true, owner.Machine, a.Machine)
			defer c.net.HealAll()
			for _, one := range calls {
				one.want("^200").after(0, 12)
			}
			slices.SortFunc(calls, func(a, b *call) int { return a.ended.Compare(b.ended) })
			for i, first := range calls {
				for more, last := range calls[i:] {
					if span := last.ended.Sub(first.ended); float64(more+1) > 2*10+10*span.Seconds() {
						c.Errorf("%s: %d grants within %v", limit, more+1, span)
						return
					}
				}
			}
			c.net.HealAll()
			time.Sleep(5 * time.Second)
			c.wantUsed(strings.Replace(limit, "billed", "quota", 1), 60)
		})
	}
}

func TestTheCallersOfACrashedNodeAreForgotten(t *testing.T) {
	play(t, func(c *cluster) {
		_, a, b := c.roles("quota")
		c.pause("quota", "4500ms")
		start(a, "take/quota/acme?cost=5", "Wait: 1m")
		time.Sleep(time.Second)
		a.Crash()
		start(b, "take/quota/acme", "Wait: 1m").want("^200")
		a.Start()
		c.wantUsed("quota", 1)
	})
}

func TestEachSideOfAPartitionHasAQueue(t *testing.T) {
	seeds.SkipSlow(t)
	play(t, func(c *cluster) {
		alone, a, b := c.roles("rate")
		harness.Partition(c.net, true, alone.Machine, a.Machine, b.Machine)
		defer c.net.HealAll()
		time.Sleep(8 * time.Second)
		for range 3 {
			start(a, "take/rate/acme?cost=10", "Wait: 2s").want("^200")
			start(b, "take/open-rate/acme?cost=10", "Wait: 2s").want("^200")
			start(alone, "take/open-rate/acme?cost=10", "Wait: 2s").want("^200")
		}
		start(alone, "take/rate/acme?cost=10", "Wait: 5s").want("^200")
		start(alone, "take/rate/acme?cost=10", "Wait: 5s").want(unavailable)
		start(alone, "take/strict-rate/acme", "Wait: 1m").want("^429 .*undecided").after(0, 3)
	})
}

func TestAGrantThatAPartitionCutsOffCountsOnce(t *testing.T) {
	seeds.SkipSlow(t)
	play(t, func(c *cluster) {
		owner, a, b := c.roles("quota")
		c.pause("quota", "1s")
		waiter := start(a, "take/quota/acme?cost=7", "Wait: 1m")
		time.Sleep(500 * time.Millisecond)
		harness.Partition(c.net, true, owner.Machine, a.Machine, b.Machine)
		waiter.want("^200")
		time.Sleep(10 * time.Second)
		c.net.HealAll()
		time.Sleep(10 * time.Second)
		c.wantUsed("quota", 7)
	})
}

func TestWaitersFollowEditsOfTheConfig(t *testing.T) {
	play(t, func(c *cluster) {
		_, a, _ := c.roles("rate")
		c.pause("rate", "2s")
		large, removed := start(a, "take/rate/acme?cost=10", "Wait: 1m"), start(a, "take/billed/acme", "Wait: 1m", "Queue: rate")
		small, blocked := start(a, "take/rate/acme?cost=2", "Wait: 1m"), start(a, "take/rate/acme?cost=4", "Wait: 1m", "Priority: low")
		a.Reload(2, strings.NewReplacer(" rate, capacity: 10, refill_rate: 10", " rate, capacity: 4, refill_rate: 1", " billed: [rate, quota],", "").Replace(limits))
		large.want("^400 .*exceeds_capacity")
		removed.want("^404 .*unknown limit")
		small.want(`^200 .*"remaining":2,"capacity":4`)
		a.OK(`PUT /-/plans/org=acme {"blocked":"unpaid"}`)
		blocked.want(`^403 .*org=acme is blocked"`)
	})
}

func TestNothingStaysCountedWhenTheCoordinatorIsCutOffDuringAGrant(t *testing.T) {
	seeds.SkipSlow(t)
	play(t, func(c *cluster) {
		c.net.Default(memnet.Link{Delay: 100 * time.Millisecond})
		for round := range 8 { // each cut comes at another moment of the decision
			owner, a, b := c.roles("strict-quota")
			gone := start(owner, "take/strict-quota/acme", "Wait: 1m")
			time.Sleep(time.Duration(10+25*round) * time.Millisecond)
			harness.Partition(c.net, true, owner.Machine, a.Machine, b.Machine)
			gone.cancel()
			time.Sleep(8 * time.Second)
			c.net.HealAll()
			time.Sleep(8 * time.Second)
		}
		c.wantUsed("strict-quota", 0)
	})
}

func TestAnOwnerThatStopsUndoesItsLastGrant(t *testing.T) {
	play(t, func(c *cluster) {
		owner, a, b := c.roles("quota")
		gone := start(a, "take/quota/acme", "Wait: 1m")
		time.Sleep(50 * time.Millisecond)
		harness.Partition(c.net, true, a.Machine, owner.Machine, b.Machine) // the first message about the cancellation is lost
		gone.cancel()
		time.Sleep(time.Millisecond)
		c.net.HealAll()
		owner.Restart()
		c.wantUsed("quota", 0)
	})
}
