package sim_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

const everyKindYAML = `
keys: {user: {header: X-User-ID}}
limits:
  - {name: bucket, key: user, capacity: 25, refill_rate: 50}
  - {name: sliding, key: user, capacity: 100, window: 2s, sliding: true}
  - {name: short, key: user, capacity: 100, window: 2s}
  - {name: quota, key: user, capacity: 10, window: minute}
  - {name: calls, key: user, capacity: 1, in_flight: true}
  - {name: open-calls, key: user, capacity: 1, in_flight: true, on_partition: open}
`

// The nodes are in one region or in one each, with or without gossip.voters. Each stops as soon as
// the previous one is ready, and the first returns just before a window of the quota starts.
func TestARollingRestartDeniesNoKindOfOrdinaryLimit(t *testing.T) {
	file, _, err := config.Parse("", []byte(everyKindYAML))
	must(t, err)
	seeds.Run(t, 8, func(t *testing.T, seed uint64) {
		nodes, hasVoters, isDistant := 3+2*int(seed&1), seed&2 != 0, seed&4 != 0
		voters := 0 // the first node must found the cluster alone
		tune := func(cfg *config.Config) error {
			cfg.Voters = voters
			return nil
		}
		play(t, sim.Config{Seed: seed, Limits: file.Limits, Tune: tune}, func(t *testing.T, c *sim.Cluster) {
			regions, joinTakes := make([]string, nodes), 200*time.Millisecond
			for i := range regions {
				regions[i] = "here"
				if isDistant {
					regions[i], joinTakes = fmt.Sprint("r", i), time.Second
					c.Net.Default(delay(time.Duration(75+seed%76) * time.Millisecond))
				}
			}
			whole(t, c, regions...)
			if hasVoters {
				voters = nodes
			}
			for _, m := range c.Machines {
				m.Node.Membership().SetVoters(voters)
			}
			load := lawfulLoad{t: t, cluster: c, random: rand.New(rand.NewPCG(seed, 0))}
			back := time.Now().Add(5 * time.Second).Truncate(time.Minute).Add(time.Minute - load.upTo(joinTakes))
			time.Sleep(time.Until(back) - 3*time.Second)
			for _, m := range c.Machines {
				c.Stop(m)
				load.until(func() bool { return m.Ended() && time.Now().After(back) })
				must(t, c.Start(m))
				load.until(func() bool { return isReady(m) })
				back = time.Now().Add(load.upTo(6 * time.Second))
			}
			load.until(func() bool { return time.Now().After(back) })
		})
	})
}

// The node is cut off at each moment of its first exchange with its peers. As in any partition,
// both sides have slowed down within a second.
func TestANodeThatIsCutOffAsItRestartsAddsNoRefill(t *testing.T) {
	for after := time.Duration(0); after < 300*time.Millisecond; after += 25 * time.Millisecond {
		playSized(t, 3, startsYAML, func(c *strictCluster) {
			c.Net.Default(delay(20 * time.Millisecond))
			restarted, other := c.Machines[0], c.Machines[1]
			c.stop(restarted)
			c.sleep(time.Second)
			c.start(restarted)
			for other.Node.Cluster().Members[0].Stopped {
				c.sleep(5 * time.Millisecond)
			}
			c.sleep(after)
			c.isolate(restarted)
			c.sleep(time.Second)
			for range 50 {
				if sum := speed(restarted, "quorum") + speed(other, "quorum"); sum > 1 {
					c.t.Fatalf("cut off after %v, both sides together refill at %.2f", after, sum)
				}
				c.sleep(100 * time.Millisecond)
			}
		})
	}
}

// lawfulLoad uses 90% of each rate of everyKindYAML with one key, and all of each other limit with
// ever new keys.
type lawfulLoad struct {
	t       *testing.T
	cluster *sim.Cluster
	random  *rand.Rand
}

func (l lawfulLoad) upTo(d time.Duration) time.Duration {
	return time.Duration(l.random.Int64N(int64(d)))
}

// until sends requests to the nodes that are ready, and fails the test if one is denied.
func (l lawfulLoad) until(done func() bool) {
	c := l.cluster
	for deadline := c.Now() + time.Minute; !done(); time.Sleep(time.Second / 45) {
		ready := slices.DeleteFunc(c.Up(), func(m *sim.Machine) bool { return !isReady(m) })
		if c.Now() > deadline || len(ready) < len(c.Machines)-1 {
			l.t.Fatalf("%d nodes are ready at %v\n%q", len(ready), c.Now(), standing(c))
		}
		m := ready[l.random.IntN(len(ready))]
		if denied := deniedLimits(m.Node, c.Now().String()); denied != nil {
			l.t.Fatalf("%s has denied %v at %v\n%q", m.Name, denied, c.Now(), standing(c))
		}
	}
}

func deniedLimits(n *inside.Node, newKey string) (denied []string) {
	for _, limit := range []string{"bucket", "sliding", "short"} {
		if d, err := n.Take(limit, "k", 1); err != nil || !d.Allowed {
			denied = append(denied, limit)
		}
	}
	if d, err := n.Take("quota", newKey, 10); err != nil || !d.Allowed {
		denied = append(denied, "quota")
	}
	for _, limit := range []string{"calls", "open-calls"} {
		if r, err := n.Reserve(limit, newKey, 1, time.Second); err != nil || r.ID == "" {
			denied = append(denied, limit)
		}
	}
	return denied
}
