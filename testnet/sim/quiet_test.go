package sim_test

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/sim"
)

// many is takes at random on many keys.
func many(keys int, perSecond float64) []*sim.Flow {
	return []*sim.Flow{{ID: judge.ID{Limit: "l", Key: "k"}, PerSecond: perSecond, Keys: keys}}
}

// Two rounds and the link's delay after the last take, all nodes hold the same.
func TestAllHoldTheSameWithinTwoRounds(t *testing.T) {
	const link = 80 * time.Millisecond
	play(t, sim.Config{Seed: 11, Limits: []crdt.Definition{limit("l", 100, "10")}}, func(t *testing.T, c *sim.Cluster) {
		c.Net.Default(delay(link))
		whole(t, c, "a", "a", "b", "b", "c")
		c.Run(10*time.Second, many(60, 300))
		time.Sleep(2*200*time.Millisecond + link)
		obey(t, c)
	})
}

// A paused refill daemon freezes what its own node sees, whatever its peers send; its part
// of the clocks goes on for the others' sake.
func TestAPausedDaemonFreezesItsNodeOnly(t *testing.T) {
	play(t, sim.Config{Seed: 12, Limits: []crdt.Definition{limit("l", 100, "100")}}, func(t *testing.T, c *sim.Cluster) {
		whole(t, c, "a", "a", "a")
		m := c.Machines[0]
		m.Node.SetRefillPaused(true)
		c.Run(2*time.Second, nil)
		before := m.Node.Cluster().Policies["quorum"].ClockMS
		c.Run(20*time.Second, steady(300))
		if after := m.Node.Cluster().Policies["quorum"].ClockMS; after != before {
			t.Errorf("its R moved by %.1f ms", after-before)
		}
		for _, o := range c.Machines[1:] {
			if s := o.Node.Cluster().Policies["quorum"].Speed; s < 0.98 {
				t.Errorf("%s runs at %.2f of the rate", o.Name, s)
			}
		}
		m.Node.SetRefillPaused(false)
		c.Run(5*time.Second, nil)
		obey(t, c)
	})
}

// Keys that are taken from once, over links that lose a third of the packets: what was lost is
// sent again, though nothing else changes.
func TestWhatWasLostIsSentAgain(t *testing.T) {
	play(t, sim.Config{Seed: 13, Limits: []crdt.Definition{limit("l", 100, "1/m")}}, func(t *testing.T, c *sim.Cluster) {
		whole(t, c, "a", "b")
		c.Net.Default(memnet.Link{Delay: 5 * time.Millisecond, Loss: 0.3})
		c.Run(5*time.Second, many(200, 60))
		c.Run(5*time.Second, nil)

		// Several lost frames in a row slow a node's clock for a moment. So the usage must be equal now,
		// and the levels, which depend on the clocks, once the frames arrive.
		wasLossy := func(l *judge.Laws) { l.Whole = false }
		obey(t, c, wasLossy, func(l *judge.Laws) { l.Apart = time.Hour })
		c.Net.Default(delay(5 * time.Millisecond))
		c.Run(time.Second, nil)
		obey(t, c, wasLossy)
	})
}

// A node is stopped for sixteen minutes. For eleven of them a key that was dry rests: the others forget its
// bucket, and begin another. The node comes back with the old one on its disk. A client that keeps to half the rate is
// refused nothing by then: of neither bucket is the refill lost.
func TestWhatOthersHaveForgottenDoesNotComeBack(t *testing.T) {
	long(t)
	seldom := func(cfg *config.Config) error { // minutes pass
		cfg.Tick, cfg.RoundRegion = 50*time.Millisecond, 200*time.Millisecond
		return nil
	}
	play(t, sim.Config{Seed: 22, Limits: []crdt.Definition{limit("l", 100, "2")}, Tune: seldom}, func(t *testing.T, c *sim.Cluster) {
		whole(t, c, "a", "a", "a")
		away := c.Machines[2]
		c.Run(100*time.Second, steady(5, c.Machines[0]))
		c.Stop(away)
		c.Run(11*time.Minute, nil)
		c.Run(5*time.Minute, steady(1))
		must(t, c.Start(away))
		c.Run(5*time.Minute, steady(1))
		obeyed(t, c, lawful("l", 0))
	})
}

// A bucket that is never full keeps a slot of every run of a node that took from it. Past 32
// dead ones it starts anew, with the level that it had, and the same one on every node.
func TestFortyRestartsLeaveNoFortySlots(t *testing.T) {
	long(t)
	coarse := func(cfg *config.Config) error { cfg.Tick = 50 * time.Millisecond; return nil }
	play(t, sim.Config{Seed: 11, Limits: []crdt.Definition{limit("l", 1000, "1/h")}, Tune: coarse}, func(t *testing.T, c *sim.Cluster) {
		whole(t, c, "a", "a", "a")
		m, taken, most := c.Machines[2], crdt.Milli(0), 0
		for range 40 {
			if d, err := m.Node.Take("l", "k", 5); err != nil || !d.Allowed {
				t.Fatal(d, err)
			}
			taken += 5 * crdt.Token
			c.Run(time.Second, nil)
			c.Stop(m)
			for !m.Ended() {
				c.Run(100*time.Millisecond, nil)
			}
			must(t, c.Start(m))
			if !c.Settle(time.Minute) {
				t.Fatal("not whole after a restart", standing(c))
			}
			c.Run(20*time.Second, nil) // a sweep over all shards
			b, err := c.Machines[0].Node.Look("l", "k")
			must(t, err)
			most = max(most, len(b.Slots))
		}
		if most < 30 || most > 36 {
			t.Errorf("%d slots, want some 33 at most", most)
		}
		refilled := crdt.Milli(c.Now().Hours() * 1000)
		for _, m := range c.Machines {
			b, err := m.Node.Look("l", "k")
			must(t, err)
			if least := 1000*crdt.Token - taken; len(b.Slots) > 20 || b.Level < least || b.Level > least+refilled {
				t.Errorf("%s: %d slots, level %d, want %d to %d", m.Name, len(b.Slots), b.Level, least, least+refilled)
			}
		}
	})
}
