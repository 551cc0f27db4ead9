package reservations

import (
	"fmt"
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestSettlementWithoutEstimateCountsAtMaxBuckets(t *testing.T) {
	const limits = `limits: [{name: a, key: org, capacity: 5, window: month, counts: usd, max_buckets: 1}]
plans: {pro: {a: 50}}`
	harness.Story(t, 1, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		n.OK("POST /v1/charge/a/first?usd=3") // this bucket has too much usage to be evicted

		id := fixture.IDOf(n.Do("POST /v1/reserve/a/ann?usd=0", ""))
		n.OK(`PUT /-/plans/org=ann?confirm=none {"plan":"pro"}`, "POST /v1/settle/"+id+"?usd=4")
		wantUsed(nodes, "a/ann", 4)

		id = fixture.IDOf(n.Do("POST /v1/reserve/a/bob?usd=0", ""))
		n.OK("POST /v1/settle/" + id + "?usd=5") // uses up the overflow bucket
		n.Want("POST /v1/reserve/a/bob?usd=0", `"allowed":false`)
	})
}

// crowded is a cluster whose limit a has no room for the bucket of ann, until she gets the plan pro.
type crowded struct {
	*testing.T
	net   *memnet.Network
	nodes []*harness.Operator
}

// withCrowded runs a test on three nodes. kind is the window or the refill rate of a, and more may
// define a limit b, which forms the group g with a. Ann's overflow bucket starts with a usage of
// 10, which shows any refund that is too large.
func withCrowded(t *testing.T, kind, more string, play func(c crowded)) {
	limits := fmt.Sprintf("limits: [{name: a, key: org, capacity: 100, counts: usd, max_buckets: 1, %s}, %s]\nplans: {pro: {a: 100}}", kind, more)
	if more != "" {
		limits += "\ngroups: {g: [a, b]}"
	}
	harness.Story(t, 3, limits, func(net *memnet.Network, nodes []*harness.Operator) {
		c := crowded{nodes[0].T, net, nodes}
		nodes[0].OK("POST /v1/take/a/first?usd=90") // this bucket has too much usage to be evicted
		time.Sleep(time.Second)
		nodes[0].OK("POST /v1/take/a/ann?usd=10")
		c.want("a", 10, 0)
		play(c)
	})
}

// want checks on all nodes how much is used of ann's overflow bucket, and of her own bucket.
func (c crowded) want(name string, overflow, own float64) {
	c.Helper()
	time.Sleep(2 * time.Second)
	for _, n := range c.nodes {
		used := func(key string) float64 {
			return math.Round(float64(n.Limiter.LookAt(n.Limiter.Find(name), key).Used) / 1000)
		}
		if used(limit.OverflowKey("ann")) != overflow || used("ann") != own {
			c.Errorf("%s: %s has %v used in the overflow bucket and %v in ann's, want %v and %v",
				n.Config.Node, name, used(limit.OverflowKey("ann")), used("ann"), overflow, own)
		}
	}
}

func (c crowded) reserve(target string, usd int, ttl string) (id string) {
	id = fixture.IDOf(c.nodes[0].Do("POST /v1/reserve/"+target+"/ann?ttl="+ttl+"&usd="+strconv.Itoa(usd), ""))
	time.Sleep(time.Second)
	return id
}

// admit gives ann a bucket of her own, with a usage of 20.
func (c crowded) admit() {
	c.nodes[0].OK(`PUT /-/plans/org=ann?confirm=none {"plan":"pro"}`, "POST /v1/take/a/ann?usd=20")
	time.Sleep(time.Second)
}

func (c crowded) isolateOwner(cut bool) {
	harness.Partition(c.net, cut, c.nodes[0].Machine, c.nodes[1].Machine, c.nodes[2].Machine)
	time.Sleep(15 * time.Second)
}

var overflowStories = map[string]func(c crowded){
	"settlement": func(c crowded) {
		id := c.reserve("a", 60, "1m")
		c.admit()
		c.want("a", 70, 20)
		for _, n := range c.nodes {
			n.Want("POST /v1/settle/"+id+"?usd=15", `"key":"ann"`)
		}
		c.want("a", 25, 20)
	},
	"excess": func(c crowded) {
		first, second := c.reserve("a", 30, "1m"), c.reserve("a", 30, "1m")
		c.nodes[1].OK("POST /v1/settle/" + first + "?usd=500")
		c.want("a", 100, 0)
		c.admit()
		c.nodes[1].OK("POST /v1/settle/" + second + "?usd=35")
		c.want("a", 100, 25)
	},
	"expiry and late settlement": func(c crowded) {
		id := c.reserve("a", 60, "5s")
		c.admit()
		time.Sleep(5 * time.Second)
		c.want("a", 10, 20)
		c.nodes[2].OK("POST /v1/settle/" + id + "?usd=15")
		c.want("a", 25, 20)
	},
	"renewal of a full bucket": func(c crowded) {
		id := c.reserve("a", 90, "1m")
		c.admit()
		id = fixture.IDOf(c.nodes[1].Do("POST /v1/renew/"+id+"?usd=15&ttl=1m", ""))
		c.want("a", 100, 20)
		c.nodes[2].OK("POST /v1/settle/" + id + "?usd=5")
		c.want("a", 30, 20)
	},
	"renewal on two nodes": func(c crowded) {
		id := c.reserve("a", 90, "1m")
		c.admit()
		c.nodes[1].OK("POST /v1/renew/" + id + "?usd=15&ttl=1m")
		id = fixture.IDOf(c.nodes[2].Do("POST /v1/renew/"+id+"?usd=15&ttl=1m", ""))
		c.want("a", 100, 20)
		c.nodes[2].OK("POST /v1/settle/" + id + "?usd=5")
		c.want("a", 30, 20)
	},
	"renewal after expiry": func(c crowded) {
		id := c.reserve("a", 60, "1s")
		c.want("a", 10, 0)
		c.nodes[0].OK("POST /v1/take/a/ann?usd=70")
		id = fixture.IDOf(c.nodes[0].Do("POST /v1/renew/"+id+"?usd=0&ttl=1m", ""))
		c.want("a", 100, 0)
		c.nodes[2].OK("POST /v1/settle/" + id + "?usd=0")
		c.want("a", 80, 0)
	},
	"refund of a retried take": func(c crowded) {
		for _, n := range c.nodes[:2] {
			n.OK("POST /v1/take/a/ann?usd=30&idempotency_key=k")
		}
		c.want("a", 40, 0)
		c.admit()
		for _, n := range c.nodes {
			n.OK("POST /v1/refund/a/ann?usd=30&idempotency_key=k")
		}
		c.want("a", 10, 20)
	},
	"restart": func(c crowded) {
		id := c.reserve("a", 60, "10m")
		c.admit()
		for _, settle := range []bool{true, false} {
			machines := []*harness.Machine{c.nodes[0].Machine, c.nodes[1].Machine, c.nodes[2].Machine}
			harness.StopAll(machines...)
			harness.StartAll(machines...)
			if settle {
				c.nodes[1].OK("POST /v1/settle/" + id + "?usd=15")
			}
			time.Sleep(10 * time.Second)
			c.want("a", 25, 20)
		}
	},
	"both sides of a partition": func(c crowded) {
		c.nodes[0].OK("POST /v1/take/a/ann?usd=50")
		id := c.reserve("a", 30, "10m")
		c.admit()
		c.isolateOwner(true)
		for _, n := range c.nodes[:2] {
			n.OK("POST /v1/settle/" + id + "?usd=5")
		}
		time.Sleep(2 * time.Second)
		c.isolateOwner(false)
		c.want("a", 65, 20)
	},
	"reset of the key": func(c crowded) {
		id := c.reserve("a", 60, "1m")
		c.admit()
		c.nodes[0].OK("POST /v1/reset/a/ann")
		c.want("a", 70, 0)
		c.nodes[0].OK("POST /v1/settle/" + id + "?usd=15")
		c.want("a", 25, 0)
	},
	"erasure": func(c crowded) {
		id := c.reserve("a", 60, "1m")
		c.nodes[0].OK("POST /-/erase/org=ann")
		time.Sleep(5 * time.Second)
		for _, n := range c.nodes {
			if held := n.Reservations.OfLimit("a"); held != 0 {
				c.Errorf("%s still has %d tokens of reservation %s", n.Config.Node, held, id)
			}
		}
	},
}

func TestUnusedTokensReturnToTheOverflowBucket(t *testing.T) {
	harness.LongStory(t)
	for _, kind := range []string{"window: month", "refill_rate: 1/h", "window: 12h, sliding: true"} {
		for name, story := range overflowStories {
			t.Run(kind+"/"+name, func(t *testing.T) { withCrowded(t, kind, "", story) })
		}
	}
}

// chargeTwice makes the same charge on both sides of a partition, and calls meanwhile before it
// heals. Attempts in the same second share a record.
func (c crowded) chargeTwice(usd int, apart time.Duration, meanwhile func()) {
	c.isolateOwner(true)
	for _, n := range c.nodes[:2] {
		n.OK("POST /v1/charge/a/ann?idempotency_key=k&ttl=10m&usd=" + strconv.Itoa(usd))
		time.Sleep(apart)
	}
	meanwhile()
	c.isolateOwner(false)
}

func TestDuplicateChargeReturnsToTheOverflowBucket(t *testing.T) {
	harness.LongStory(t)
	stories := map[string]func(c crowded, apart time.Duration){
		"fits": func(c crowded, apart time.Duration) {
			c.chargeTwice(20, apart, c.admit)
			c.want("a", 30, 20)
		},
		"fits in part": func(c crowded, apart time.Duration) {
			c.chargeTwice(500, apart, c.admit)
			c.want("a", 190, 20) // the duplicate stays (D50), and ann's own usage does not pay for it
		},
		"does not fit": func(c crowded, apart time.Duration) {
			c.nodes[0].OK("POST /v1/take/a/ann?usd=90")
			time.Sleep(time.Second)
			c.chargeTwice(5, apart, c.admit)
			c.want("a", 100, 20)
			c.nodes[2].Want("POST /v1/charge/a/ann?idempotency_key=k&ttl=10m&usd=5", `"cost":5,.*"again":true|"again":true.*"cost":5,`)
			c.want("a", 100, 20)
		},
	}
	for _, kind := range []string{"window: month", "refill_rate: 1/h", "window: 12h, sliding: true"} {
		for _, apart := range []time.Duration{0, 2 * time.Second} {
			for name, story := range stories {
				t.Run(fmt.Sprint(kind, "/", apart, "/", name), func(t *testing.T) {
					withCrowded(t, kind, "", func(c crowded) { story(c, apart) })
				})
			}
		}
	}
}

func TestDuplicateChargeOfChainReturnsWhereItPaid(t *testing.T) {
	const limits = `limits: [{name: a, key: org, capacity: 100, window: month, counts: usd, then: b},
  {name: b, key: org, capacity: 100, window: lifetime, counts: usd, max_buckets: 1}]`
	for _, apart := range []time.Duration{0, 2 * time.Second} {
		harness.Story(t, 3, limits, func(net *memnet.Network, nodes []*harness.Operator) {
			c := crowded{nodes[0].T, net, nodes}
			nodes[0].OK("POST /v1/take/b/first?usd=90", "POST /v1/take/b/ann?usd=10", "POST /v1/take/a/ann?usd=95")
			time.Sleep(time.Second)
			c.chargeTwice(25, apart, func() {})
			c.want("a", 0, 100)
			c.want("b", 30, 0)
		})
	}
}

func TestGroupRefundsEachLimitWhereItPaid(t *testing.T) {
	for _, strict := range []string{"false", "true"} {
		other := "{name: b, key: org, capacity: 100, window: month, counts: usd, strict: " + strict + "}"
		withCrowded(t, "window: month", other, func(c crowded) {
			for i, n := range c.nodes {
				id := fixture.IDOf(n.Do("POST /v1/reserve/g/ann?usd=60", ""))
				n.OK("POST /v1/settle/" + id + "?usd=5")
				c.want("a", float64(15+5*i), 0)
				c.want("b", 0, float64(5+5*i))
			}
		})
	}
}

func TestChainRefundsEachQuotaWhereItPaid(t *testing.T) {
	const credits = "{name: b, key: org, capacity: 100, window: lifetime, counts: usd, max_buckets: 1}"
	harness.Story(t, 3, "limits: [{name: a, key: org, capacity: 100, window: month, counts: usd, then: b}, "+credits+"]",
		func(net *memnet.Network, nodes []*harness.Operator) {
			c := crowded{nodes[0].T, net, nodes}
			nodes[0].OK("POST /v1/take/b/first?usd=90", "POST /v1/take/b/ann?usd=10", "POST /v1/take/a/ann?usd=80")
			id := c.reserve("a", 60, "1m")
			c.want("b", 50, 0)
			id = fixture.IDOf(nodes[1].Do("POST /v1/renew/"+id+"?usd=5&ttl=1m", ""))
			c.want("b", 50, 0)
			nodes[2].OK("POST /v1/settle/" + id + "?usd=20")
			c.want("a", 0, 100)
			c.want("b", 15, 0)

			nodes[0].OK("POST /v1/take/a/ann?usd=30&idempotency_key=k") // only the second quota pays
			c.want("b", 45, 0)
			nodes[1].OK("POST /v1/refund/a/ann?usd=30&idempotency_key=k")
			c.want("a", 0, 100)
			c.want("b", 15, 0)
		})
}
