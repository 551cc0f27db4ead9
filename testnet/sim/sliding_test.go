package sim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// slidingLimit returns a sliding window of whole tokens.
func slidingLimit(name string, capacity int64, window time.Duration) crdt.Definition {
	return crdt.Definition{Name: name, Capacity: crdt.Milli(capacity) * crdt.Token, Sliding: window, MaxBuckets: 100_000}
}

// overloadOf returns takes for one key that arrive at random times and nodes, at a multiple of a
// sliding window's average rate.
func overloadOf(d crdt.Definition, times float64) *sim.Flow {
	return &sim.Flow{ID: judge.ID{Limit: d.Name, Key: "k"}, PerSecond: times * float64(d.Capacity.Whole()) / d.Sliding.Seconds()}
}

// Each of three nodes is offered three times the limit for 100 windows. Together they admit about
// 100 capacities.
func TestOneSlidingWindowOnThreeNodes(t *testing.T) {
	long(t)
	const windows = 100
	lengths := []time.Duration{time.Second, 5 * time.Second}
	if seeds.Long() {
		lengths = append(lengths, 2*time.Second, time.Minute)
	}
	for _, window := range lengths {
		t.Run(fmt.Sprint("window=", window), func(t *testing.T) {
			t.Parallel()
			limits := []crdt.Definition{slidingLimit("small", 5, window), slidingLimit("large", 200, window)}
			play(t, sim.Config{Seed: 1, Limits: limits}, func(t *testing.T, c *sim.Cluster) {
				c.Net.Default(delay(80 * time.Millisecond))
				whole(t, c, three...)
				flows := []*sim.Flow{overloadOf(limits[0], 9), overloadOf(limits[1], 9)}
				c.Run(windows*window, flows)
				for i, f := range flows {
					admitted, _ := c.Observed.Admitted(f.ID)
					capacity := limits[i].Capacity.Whole()
					share := float64(admitted) / float64(windows*capacity)
					t.Logf("%d per %v: admitted %.3f of the limit", capacity, window, share)
					if share < 0.95 || share > 1.02 {
						t.Errorf("%d per %v: want 0.95 to 1.02", capacity, window)
					}
				}
			})
		})
	}
}

// With more than eight writers in a bucket, gossip sends single slots instead of the whole bucket.
// Each slot must bring its writer's cells, the entries in which a sliding window logs recent takes.
func TestTenWritersAgreeOnASlidingWindow(t *testing.T) {
	long(t)
	// A sliding window is a token bucket plus a log of recent takes. The load is half of the refill
	// rate, so the token bucket stays full and only the log has the usage.
	const window = 20 * time.Second
	d := slidingLimit(key.Limit, 2000, window)
	play(t, sim.Config{Seed: 1, Limits: []crdt.Definition{d}}, func(t *testing.T, c *sim.Cluster) {
		c.Net.Default(delay(80 * time.Millisecond))
		whole(t, c, append([]string{"a"}, nine...)...)
		flows := []*sim.Flow{overloadOf(d, 0.5)}
		for range 5 { // longer than the window, so that cells expire too
			c.Run(4*time.Second, flows)
			c.Run(time.Second, nil) // enough for gossip, but too short for anti-entropy to repair every node
			least, most := admittedInLast(c, window), admittedInLast(c, window*33/32)
			for i, used := range usageOnEachNode(t, c) {
				if used < least || used > most {
					t.Errorf("at %v, %s has a usage of %d, want %d to %d", c.Now(), c.Machines[i].Name, used, least, most)
				}
			}
		}
		c.Run(window-5100*time.Millisecond, nil) // only the last round is left, and no cell is about to expire
		for i, used := range usageOnEachNode(t, c) {
			if want := admittedInLast(c, window); used != want {
				t.Errorf("at the end, %s has a usage of %d, want %d", c.Machines[i].Name, used, want)
			}
		}
	})
}

// admittedInLast returns the tokens that all nodes have admitted for key in the period that ends now.
func admittedInLast(c *sim.Cluster, period time.Duration) (tokens int64) {
	for _, take := range c.Observed.Takes[key] {
		if take.Admitted && c.Now()-take.At < period {
			tokens += take.Cost
		}
	}
	return tokens
}

// usageOnEachNode returns the used tokens of key, by machine. It fails the test if the bucket is
// small enough to be gossiped whole.
func usageOnEachNode(t *testing.T, c *sim.Cluster) (used []int64) {
	t.Helper()
	for _, m := range c.Machines {
		b, err := m.Node.Look(key.Limit, key.Key)
		must(t, err)
		if len(b.Slots) <= 8 {
			t.Fatalf("at %v, the bucket on %s has only %d slots", c.Now(), m.Name, len(b.Slots))
		}
		used = append(used, b.Used.Whole())
	}
	return used
}
