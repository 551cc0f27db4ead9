package limits

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const (
	crawledLimits = `limits:
  - {name: crawled, key: org, capacity: 100, window: lifetime, max_buckets: %d}
  - {name: billed, key: org, capacity: 100, window: lifetime}
plans: {pro: {crawled: {capacity: 100}}}
`
	unbounded = 1_000_000
	members   = 120  // keys of the crawled limit that may not be evicted
	customers = 8500 // of the billed limit; they take about 70% of a node
	settled   = 32 * time.Second
)

// crawl is three nodes, of which one limit is crawled again and again, with what callers were told.
type crawl struct {
	*testing.T
	random     *rand.Rand
	nodes      []*harness.Operator
	version    int
	maxBuckets int
	sent       int                // invented keys
	ledger     map[string]float64 // tokens by limit and key, for the keys that must stay exact
	closedAt   int                // the most keys that a node had after the first crawl without a bound
}

func (c *crawl) node() *harness.Operator { return c.nodes[c.random.IntN(len(c.nodes))] }

func (c *crawl) take(o *harness.Operator, name, key string, cost int64) {
	o.MustTake(name, key, cost)
	c.ledger[name+" "+key] += float64(cost)
}

func keysOf(o *harness.Operator, name string) (n int) {
	o.Limiter.Store().Keys(o.Find(name), 0, func(key string) bool {
		if !limit.IsOverflow(key) {
			n++
		}
		return true
	})
	return n
}

// signUp adds members of three kinds: with two tokens, with one on each of two nodes, and with a plan.
func (c *crawl) signUp() {
	for i := range members {
		key := fmt.Sprint("member-", i)
		switch i % 3 {
		case 0:
			c.take(c.node(), "crawled", key, 1)
		case 1:
			c.take(c.nodes[(i/3+1)%3], "crawled", key, 1)
		default:
			c.nodes[0].OK("PUT /-/plans/org=" + key + "?plan=pro")
		}
		c.take(c.nodes[i/3%3], "crawled", key, 1)
	}
	for i := range customers {
		c.nodes[0].MustTake("billed", junk(i), 5)
		if i%100 == 0 {
			time.Sleep(20 * time.Millisecond)
		}
	}
	time.Sleep(3 * time.Second)
}

func (c *crawl) flood(o *harness.Operator) {
	for i := range 2500 {
		c.sent++
		if _, err := o.Take("crawled", junk(c.sent), 1); err != nil {
			c.Fatal(err)
		}
		if i%20 == 0 {
			time.Sleep(20 * time.Millisecond)
		}
	}
}

func (c *crawl) edit(maxBuckets int) {
	c.version++
	c.maxBuckets = maxBuckets
	for _, o := range c.nodes {
		o.Reload(c.version, fmt.Sprintf(crawledLimits, maxBuckets))
	}
}

// step does one random thing, and says what.
func (c *crawl) step() string {
	o, kind := c.node(), c.random.IntN(5)
	switch kind {
	case 0:
		had := keysOf(o, "crawled")
		c.edit([]int{50, 400, 1000, unbounded}[c.random.IntN(4)])
		time.Sleep(settled)
		if has := keysOf(o, "crawled"); has < min(had, c.maxBuckets) {
			c.Errorf("max_buckets: %d has left only %d of %d keys", c.maxBuckets, has, had)
		}
		return fmt.Sprint("max_buckets: ", c.maxBuckets)
	case 1:
		o.Stop()
	case 2:
		harness.Kill(o.Machine)
	case 3:
		harness.RestartAfter(time.Minute, c.nodes[0].Machine, c.nodes[1].Machine, c.nodes[2].Machine)
		o.Stop()
	case 4:
		o.Stop()
		o.Config.DataDir = nodetest.Disk(c.T)
	}
	if other := c.node(); other != o {
		c.flood(other)
	}
	o.Start()
	c.flood(o)
	time.Sleep(settled)
	return []string{1: "a restart", "a crash", "a restart of all, and again", "an empty disk"}[kind] + " of " + o.Config.Node
}

func (c *crawl) check(after string) {
	for i, o := range c.nodes {
		c.take(o, "billed", fmt.Sprint("new-", i, "-", len(c.ledger)), 7)
	}
	time.Sleep(2 * time.Second)
	for _, o := range c.nodes {
		where := "after " + after + ", on " + o.Config.Node
		for id, used := range c.ledger {
			name, key, _ := strings.Cut(id, " ")
			o.ExpectLevel(where+", "+id, name, key, 100-used, 0)
		}
		if has := keysOf(o, "crawled"); has > max(c.maxBuckets, members) || has > c.closedAt*11/10 {
			c.Errorf("%s, the limit has %d keys; max_buckets is %d, and it was first closed at %d", where, has, c.maxBuckets, c.closedAt)
		}
		if c.maxBuckets <= 400 && strings.Contains(o.Send("GET /v1/cluster"), "crawled (") {
			c.Errorf("%s, the remedy has not ended the finding: %s", where, o.Send("GET /v1/cluster"))
		}
		if strings.Contains(o.Server().Page(), `closed_buckets{bucket="billed"}`) {
			c.Errorf("%s, the limit that was not crawled is closed", where)
		}
	}
}

// After any restart, a limit stays above max_buckets only by buckets that may not be evicted, a
// flood gets no more room, and no other limit is closed.
func TestRestartsAndEditsKeepAFloodBounded(t *testing.T) {
	seeds.SkipSlow(t)
	seeds.Run(t, 2, func(t *testing.T, seed uint64) {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			c := &crawl{T: t, random: rand.New(rand.NewPCG(seed, 0)), version: 1, maxBuckets: unbounded, ledger: map[string]float64{}}
			machines := harness.StartCluster(t, net, 3, func(cfg *config.Config) {
				*cfg = fixture.WithFile(t, *cfg, harness.AccountsFile(1, fmt.Sprintf(crawledLimits, unbounded)))
				cfg.MaxMemory = smallMemory
			})
			defer harness.StopAll(machines...)
			machines[0].Config.Join = []string{machines[1].Addr, machines[2].Addr}
			time.Sleep(5 * time.Second)
			for _, m := range machines {
				c.nodes = append(c.nodes, harness.NewOperator(m))
			}
			c.signUp()
			for _, o := range c.nodes {
				c.flood(o)
				c.closedAt = max(c.closedAt, keysOf(o, "crawled"))
			}
			wantShortage(c.nodes[0], true)
			for i := 0; i < 7 && !t.Failed(); i++ {
				step := c.step()
				t.Log(step, ": ", keysOf(c.nodes[0], "crawled"), " keys")
				c.check(step)
			}
		})
	})
}

// A key with one token on each side of a partition gains at most one.
func TestOnlyTheMajorityComesDownToMaxBuckets(t *testing.T) {
	seeds.SkipSlow(t)
	limits := strings.Replace(crawledLimits, "lifetime", "lifetime, on_partition: open", 1) // its clock runs on both sides
	harness.Story(t, 3, fmt.Sprintf(limits, unbounded), func(net *memnet.Network, nodes []*harness.Operator) {
		t := nodes[0].T
		harness.Partition(net, true, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
		time.Sleep(10 * time.Second)
		for i := range 200 {
			nodes[0].MustTake("crawled", fmt.Sprint("both-", i), 1)
			nodes[2].MustTake("crawled", fmt.Sprint("both-", i), 1)
		}
		for _, o := range nodes {
			o.Reload(2, fmt.Sprintf(limits, 50))
		}
		time.Sleep(settled)
		if major, minor := keysOf(nodes[0], "crawled"), keysOf(nodes[2], "crawled"); major != 50 || minor != 200 {
			t.Errorf("the majority has %d keys, and the minority %d", major, minor)
		}
		if log := nodes[0].Log.String(); !strings.Contains(log, "max_buckets=50 with_usage=150") {
			t.Errorf("the evictions are not logged:\n%s", log)
		}
		if page := nodes[0].Server().Page(); !strings.Contains(page, `evicted_total{bucket="crawled",reason="memory"} 150`) {
			t.Error("the evictions are not counted")
		}
		harness.Partition(net, false, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
		time.Sleep(settled)
		if has := keysOf(nodes[2], "crawled"); has >= 200 {
			t.Errorf("after the partition, the minority has %d keys", has)
		}
	})
}

// Usage that one node has evicted or never seen reaches it, also if nothing there can make room.
func TestUsageFromPeersLoadsAboveMaxBuckets(t *testing.T) {
	seeds.SkipSlow(t)
	for _, isCut := range []bool{true, false} {
		harness.Story(t, 3, fmt.Sprintf(crawledLimits, unbounded), func(net *memnet.Network, nodes []*harness.Operator) {
			for i := range 200 {
				nodes[2].MustTake("crawled", fmt.Sprint("key-", i), 1)
			}
			time.Sleep(5 * time.Second)
			harness.Partition(net, isCut, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
			time.Sleep(10 * time.Second)
			nodes[0].Reload(2, fmt.Sprintf(crawledLimits, 50))
			time.Sleep(settled)
			var kept []string
			nodes[2].Limiter.Store().Keys(nodes[2].Find("crawled"), 0, func(key string) bool {
				if key != limit.LossKey {
					kept = append(kept, strings.Clone(key))
				}
				return true
			})
			for _, key := range kept {
				nodes[2].MustTake("crawled", key, 40)
			}
			harness.Partition(net, false, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
			time.Sleep(settled)
			for _, o := range nodes {
				for _, key := range kept {
					wantOwn(o, "crawled", key, 59)
				}
				if has := keysOf(o, "crawled"); has != len(kept) || has < 50 {
					o.T.Errorf("%s has %d keys, of which %d may not be evicted", o.Config.Node, has, len(kept))
				}
			}
		})
	}
}

func TestALowerMaxBucketsSparesOpenReservations(t *testing.T) {
	harness.Story(t, 1, fmt.Sprintf(crawledLimits, unbounded), func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		var ids []string
		for i := range 100 {
			o.MustTake("crawled", junk(i), 1)
			_, reserved, _ := strings.Cut(o.Want(fmt.Sprint("POST /v1/reserve/crawled/key-", i, "?cost=1&ttl=10m"), "^200"), "{")
			ids = append(ids, fixture.IDOf(reserved))
		}
		o.Reload(2, fmt.Sprintf(crawledLimits, 10))
		time.Sleep(settled)
		for i, id := range ids {
			o.OK("POST /v1/settle/" + id + "?used=50")
			wantOwn(o, "crawled", fmt.Sprint("key-", i), 50)
		}
		if has := keysOf(o, "crawled"); has != len(ids) {
			o.T.Errorf("the limit has %d keys", has)
		}
	})
}

func TestCustomersWhoCannotBeEvictedNeedMemory(t *testing.T) {
	for _, name := range []string{"daily", "sliding"} {
		withMemory(t, []int64{smallMemory}, func(nodes []*harness.Operator) {
			o := nodes[0]
			growUntilWarned(o, name, 2)
			for range 2 {
				if status := o.Want("GET /v1/cluster", `"memory_filling".*give each node`); strings.Contains(status, "its max_buckets") {
					o.T.Error(status)
				}
				o.Reload(2, strings.Replace(memoryLimits, "name: "+name+",", "name: "+name+", max_buckets: 1000,", 1))
				time.Sleep(settled)
			}
		})
	}
}

func TestUnusedBucketsGoFirstAndThePreviousWindowComesDownToo(t *testing.T) {
	const limits = "limits: [{name: daily, key: org, capacity: 9, window: day, max_buckets: %d}]\n"
	harness.Story(t, 1, fmt.Sprintf(limits, unbounded), func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		for i := range 300 {
			o.MustTake("daily", fmt.Sprint("yesterday-", i), 1)
		}
		harness.RestartAfter(24*time.Hour, o.Machine)
		for i := range 200 {
			o.MustTake("daily", fmt.Sprint("today-", i), 1)
			if i >= 100 {
				o.OK(fmt.Sprint("POST /v1/credit/daily/today-", i, "?tokens=1"))
			}
		}
		time.Sleep(5 * time.Second)
		o.Reload(2, fmt.Sprintf(limits, 100))
		time.Sleep(time.Second)
		if l := o.Find("daily"); l.Held.Load() != 100 || l.Previous().Held.Load() != 101 { // one marks the loss of usage
			o.T.Errorf("the windows have %d and %d buckets", l.Held.Load(), l.Previous().Held.Load())
		}
		for i := range 100 {
			wantOwn(o, "daily", fmt.Sprint("today-", i), 8)
		}
	})
}

func growUntilWarned(o *harness.Operator, name string, cost int64) {
	for i := 0; !strings.Contains(o.Server().Page(), "\nopenclaw_memory_advised_bytes"); i += 200 {
		if i > floodKeys {
			o.T.Fatal("there is no warning")
		}
		for j := range 200 {
			o.MustTake(name, junk(i+j), cost)
		}
		time.Sleep(time.Second)
	}
}

func TestAWarningComesBeforeALimitClosesAndItsRemedyEndsIt(t *testing.T) {
	withMemory(t, []int64{smallMemory}, func(nodes []*harness.Operator) {
		o := nodes[0]
		growUntilWarned(o, "daily", 1)
		wantShortage(o, false)
		var advised int
		_, action, _ := strings.Cut(o.Want("GET /v1/cluster", `"memory_filling".*limit daily.*give each node 96 MiB`), "set its max_buckets to ")
		if _, err := fmt.Sscanf(action, "%d", &advised); err != nil {
			o.T.Fatal(err)
		}
		if !strings.Contains(o.Server().Page(), fmt.Sprintf("advised_max_buckets{bucket=\"daily\"} %d\n", advised)) {
			o.T.Errorf("the metric does not advise %d", advised)
		}
		o.Reload(2, strings.Replace(memoryLimits, "window: day", fmt.Sprint("window: day, max_buckets: ", advised), 1))
		time.Sleep(settled)
		if status := o.Send("GET /v1/cluster"); strings.Contains(status, `"memory_f`) || keysOf(o, "daily") != advised {
			o.T.Errorf("with %d keys: %s", keysOf(o, "daily"), status)
		}
	})
}

func TestASlidingWindowIsChargedForNoMoreCellsThanItsCapacity(t *testing.T) {
	const limits = `limits:
  - {name: one, key: org, capacity: 1, window: hour, sliding: true}
  - {name: five, key: org, capacity: 5, window: hour, sliding: true}
  - {name: many, key: org, capacity: 100, window: hour, sliding: true}
`
	harness.Story(t, 1, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		later := func() int64 { return o.Limiter.Store().Measure(true).Later }
		for name, want := range map[string]int64{"one": 0, "five": 146, "many": 426} {
			before := later()
			o.MustTake(name, "ann", 1)
			if got := later() - before; got != want {
				o.T.Errorf("%s: %d bytes are counted in advance, want %d", name, got, want)
			}
		}
	})
}
