package reservations

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// What does not fit into the overflow bucket of a chain's first quota is paid by the next quota, as
// it is for a key with its own bucket.
func TestAChainSpendsPastAnOverflowBucket(t *testing.T) {
	harness.LongStory(t)
	const limits = `limits: [{name: a, key: org, capacity: 50, window: month, counts: usd, max_buckets: 1, then: b},
  {name: b, key: org, capacity: 1000, window: lifetime, counts: usd, strict: %v}]`
	settle := func(estimate int) func(crowded, int) {
		return func(c crowded, i int) {
			id := fixture.IDOf(c.nodes[i].Do("POST /v1/reserve/a/ann?usd="+strconv.Itoa(estimate), ""))
			c.nodes[i].OK("POST /v1/settle/" + id + "?usd=40")
		}
	}
	spendForty := map[string]func(c crowded, node int){
		"take":       func(c crowded, i int) { c.nodes[i].OK("POST /v1/take/a/ann?usd=40") },
		"charge":     func(c crowded, i int) { c.nodes[i].OK("POST /v1/charge/a/ann?usd=40") },
		"keyed take": func(c crowded, i int) { c.nodes[i].OK("POST /v1/take/a/ann?usd=40&idempotency_key=" + strconv.Itoa(i)) },
		"keyed charge": func(c crowded, i int) {
			c.nodes[i].OK("POST /v1/charge/a/ann?usd=40&idempotency_key=" + strconv.Itoa(i))
		},
		"low estimate":   settle(5),
		"high estimate":  settle(70),
		"exact estimate": settle(40),
		"no estimate":    settle(0),
	}
	for _, strict := range []bool{false, true} {
		for name, spend := range spendForty {
			t.Run(fmt.Sprint(name, "/", strict), func(t *testing.T) {
				harness.Story(t, 3, fmt.Sprintf(limits, strict), func(net *memnet.Network, nodes []*harness.Operator) {
					c := crowded{nodes[0].T, net, nodes}
					nodes[0].OK("POST /v1/take/a/first?usd=20") // this bucket has too much usage to be evicted
					time.Sleep(time.Second)
					for i, total := range []float64{40, 80, 120} {
						spend(c, i)
						c.want("a", min(50, total), 0)
						c.want("b", 0, max(0, total-50))
					}
				})
			})
		}
	}
}

// The duplicate of a charge that exceeds the last quota's overflow bucket must not cancel usage in
// the key's own bucket.
func TestADuplicateOfAnOversizedChargeLeavesTheOwnBucketAlone(t *testing.T) {
	const limits = `limits: [{name: a, key: org, capacity: 10, window: month, counts: usd, then: b},
  {name: b, key: org, capacity: 100, window: lifetime, counts: usd, max_buckets: 1}]
plans: {pro: {b: 100}}`
	for _, apart := range []time.Duration{0, 2 * time.Second} {
		harness.Story(t, 3, limits, func(net *memnet.Network, nodes []*harness.Operator) {
			c := crowded{nodes[0].T, net, nodes}
			nodes[0].OK("POST /v1/take/b/first?usd=90")
			time.Sleep(time.Second)
			c.chargeTwice(500, apart, func() { nodes[0].OK(`PUT /-/plans/org=ann?confirm=none {"plan":"pro"}`, "POST /v1/take/b/ann?usd=20") })
			c.want("a", 0, 10)
			nodes[0].OK("POST /v1/take/b/ann?usd=5")
			time.Sleep(time.Second)
			wantUsed(nodes, "b/ann", 25)
		})
	}
}

// The second take of the batch reaches the overflow bucket only because the first has used up the
// quota before it.
func TestAnAtomicBatchSpendsPastAnOverflowBucket(t *testing.T) {
	const limits = `limits: [{name: first, key: org, capacity: 40, window: month, then: a},
  {name: a, key: org, capacity: 50, window: month, max_buckets: 1, then: b},
  {name: b, key: org, capacity: 1000, window: lifetime}]`
	const take = `{"limit":"first","key":"ann","cost":30}`
	harness.Story(t, 1, limits, func(net *memnet.Network, nodes []*harness.Operator) {
		c := crowded{nodes[0].T, net, nodes}
		nodes[0].OK("POST /v1/take/a/bob?cost=20", "POST /v1/take/a/ann?cost=45", `POST /v1/take {"atomic":true,"takes":[`+take+","+take+"]}")
		c.want("a", 50, 0)
		c.want("b", 0, 15)
	})
}
