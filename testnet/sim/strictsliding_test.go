package sim_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// The short window ends many times during a fault. The long one outlasts an election, so a new
// leader needs the old leader's log of recent takes.
const strictSlidingYAML = strictYAML + `
  - {name: short, key: user, capacity: 4, window: 1s, sliding: true, strict: true}
  - {name: long, key: user, capacity: 10, window: 8s, sliding: true, strict: true}
`

// slidingLimits repeats the sliding windows of strictSlidingYAML.
var slidingLimits = map[string]struct {
	capacity int64
	window   time.Duration
}{"short": {4, time.Second}, "long": {10, 8 * time.Second}}

// A seed fixes the faults and the requests but not the order of goroutines, so replay one with
// -count=20.
func TestStrictSlidingWindowsHoldUnderRandomFaults(t *testing.T) {
	count := 3
	if seeds.Long() {
		count = 10
	}
	seeds.Run(t, count, func(t *testing.T, seed uint64) {
		playStrictSliding(t, seed, 3+int(seed%3), func(c *slidingCluster) {
			link := memnet.Link{Delay: oneOf[time.Duration](c.strictCluster, 1, 10, 40) * time.Millisecond, Jitter: 5 * time.Millisecond,
				Loss: oneOf(c.strictCluster, 0, 0.02, 0.1)}
			c.Net.Default(link)
			c.note("%+v", link)
			c.useSlowDisks()
			c.underLoad(func() {
				c.pause(3 * time.Second)
				for range 2 {
					oneOf(c.strictCluster, c.partitions, c.crash, c.crashInPartition, c.rollingRestart, c.crashAll)()
					c.note("heal")
					c.recover()
				}
			})
		})
	})
}

// The leader crashes or is cut off, and stays away. The other two decide every request, and allow
// most of the limit.
func TestAHealthyMajorityServesAStrictSlidingWindow(t *testing.T) {
	for name, lose := range map[string]func(*strictCluster, *sim.Machine){"crash": (*strictCluster).kill, "partition": (*strictCluster).isolate} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			playStrictSliding(t, 1, 3, func(c *slidingCluster) {
				const lasts = 16 * time.Second
				var from time.Duration
				c.watchPromise()
				c.sleep(promiseAfter)
				c.underLoad(func() {
					leader := c.roles()[0]
					c.outside = []*sim.Machine{leader}
					lose(c.strictCluster, leader)
					c.sleep(outageBefore)
					from = c.Now()
					c.sleep(lasts)
				})
				for name, l := range slidingLimits {
					share := float64(tokensBetween(c.allowed[strictBucket{name, "busy"}], from, from+lasts)) / float64(l.capacity*int64(lasts/l.window))
					c.t.Logf("%s: %.2f of the limit", name, share)
					if share < 0.8 {
						c.t.Errorf("%s: less than 0.8 of the limit was served", name)
					}
				}
				if c.promise.judged < 200 {
					c.t.Errorf("the promise covered only %d requests", c.promise.judged)
				}
			})
		})
	}
}

// slidingCluster records the takes of sliding windows apart from the other grants, which
// strictCluster.check would judge as quotas.
type slidingCluster struct {
	*strictCluster
	allowed map[strictBucket][]*grant // guarded by strictCluster.mu
}

// playStrictSliding is like playStrict, and also checks that no sliding window was exceeded.
func playStrictSliding(t *testing.T, seed uint64, nodes int, story func(c *slidingCluster)) {
	t.Helper()
	file, _, err := config.Parse("", []byte(strictSlidingYAML))
	must(t, err)
	base := &strictCluster{joins: map[string][]string{}, grants: map[strictBucket][]*grant{}, snapshots: seed%2 == 0}
	c := &slidingCluster{base, map[strictBucket][]*grant{}}
	play(t, sim.Config{Seed: seed, Limits: file.Limits, Tune: c.tune}, func(t *testing.T, cluster *sim.Cluster) {
		c.Cluster, c.t = cluster, t
		c.seed(seed, 0x511d)
		defer c.clients.Wait()
		for range nodes {
			c.Add("r")
		}
		must(t, c.Found(time.Minute))
		c.recover()
		story(c)
		c.clients.Wait()
		c.checkWindows()
		c.check(file.Limits)
	})
}

// underLoad runs a story while clients send 100 takes a second to the sliding windows.
func (c *slidingCluster) underLoad(story func()) {
	var clients sync.WaitGroup
	defer clients.Wait()
	done, random := make(chan struct{}), c.fork()
	defer close(done)
	clients.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(time.Duration(random.Int64N(int64(20 * time.Millisecond)))):
			}
			own := rand.New(rand.NewPCG(random.Uint64(), 0))
			clients.Go(func() { c.takeAtRandom(own) })
		}
	})
	story()
}

// takeAtRandom sends one take to a random node. One key is always overloaded. The others are new
// every two seconds and used for six, so that each fault meets a window that has just been filled.
func (c *slidingCluster) takeAtRandom(random *rand.Rand) {
	b := strictBucket{[]string{"short", "long"}[random.IntN(2)], "busy"}
	if random.IntN(2) == 0 {
		b.key = fmt.Sprint(int(c.Now()/(2*time.Second)) - random.IntN(3))
	}
	n, cost := c.anyNode(random), 1+random.Int64N(2)
	c.timed(func() {
		start := c.Now()
		d, err := n.Take(b.limit, b.key, cost)
		if err != nil {
			c.t.Error(err)
		}
		c.promise.judge(n, c.Now()-start, d.Undecided)
		if d.Allowed && !c.isKilled(n) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.allowed[b] = append(c.allowed[b], &grant{start: start, end: c.Now(), tokens: cost})
		}
	})
}

// crashAll crashes all nodes at once, so that the sliding windows' logs of recent takes must be
// restored from disk.
func (c *slidingCluster) crashAll() {
	all := c.roles()
	for _, m := range all {
		c.kill(m)
	}
	c.pause(time.Second)
	for _, m := range all {
		c.start(m)
	}
}

// checkWindows fails the test if the takes that were both sent and answered within some period of a
// window's length exceed its capacity. It also fails if no period has reached the capacity, because
// such a run proves nothing.
func (c *slidingCluster) checkWindows() {
	most := map[string]int64{}
	for b, grants := range c.allowed {
		l := slidingLimits[b.limit]
		slices.SortFunc(grants, func(a, b *grant) int { return cmp.Compare(a.start, b.start) })
		for i, first := range grants {
			tokens := tokensBetween(grants[i:], first.start, first.start+l.window)
			most[b.limit] = max(most[b.limit], tokens)
			if tokens > l.capacity {
				c.t.Errorf("exceeded: %s/%s: %d tokens in the %v from %v", b.limit, b.key, tokens, l.window, first.start)
				break
			}
		}
	}
	for name, l := range slidingLimits {
		if most[name] < l.capacity {
			c.t.Errorf("%s: no period has more than %d tokens", name, most[name])
		}
	}
}

// tokensBetween returns the tokens of the grants that both started and ended within the interval
// [from, to).
func tokensBetween(grants []*grant, from, to time.Duration) (tokens int64) {
	for _, g := range grants {
		if g.start >= from && g.end < to {
			tokens += g.tokens
		}
	}
	return tokens
}
