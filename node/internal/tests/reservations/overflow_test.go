package reservations

import (
	"testing"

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
		n.OK(`PUT /-/plans/org=ann {"plan":"pro"}`, "POST /v1/settle/"+id+"?usd=4")
		wantUsed(nodes, "a/ann", 4)

		id = fixture.IDOf(n.Do("POST /v1/reserve/a/bob?usd=0", ""))
		n.OK("POST /v1/settle/" + id + "?usd=5") // uses up the overflow bucket
		n.Want("POST /v1/reserve/a/bob?usd=0", `"allowed":false`)
	})
}
