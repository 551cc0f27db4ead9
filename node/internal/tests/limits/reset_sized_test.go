package limits

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestResetFindsCallersRatesAfterLimitWasRemoved(t *testing.T) {
	const file = "limits: [{name: a, key: org, capacity: 20, refill_rate: 1, sized_by: caller}]"
	harness.Story(t, 1, file, func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		n.OK("POST /v1/take/a/acme?cost=5&capacity=5&refill_rate=5/15m")
		n.Reload(2, "limits: [{name: b, key: org, capacity: 1, window: day}]")
		harness.RestartAfter(time.Second, n.Machine)
		n.Reload(3, file)
		n.OK("POST /v1/reset/a/acme", "POST /v1/take/a/acme?cost=5&capacity=5&refill_rate=5/15m")
	})
}

func TestResetFindsARateAmongMoreSizesThanAreRemembered(t *testing.T) {
	harness.Story(t, 1, "limits: [{name: a, key: org, capacity: 20000, refill_rate: 1, sized_by: caller}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		n.OK("POST /v1/take/a/acme?cost=5&capacity=5&refill_rate=5/15m")
		for capacity := range int64(10_001) {
			if _, err := n.Decide(node.Request{Limit: "a", Key: "other", Capacity: capacity + 1, RefillRate: "1"}); err != nil {
				t.Fatal(err)
			}
		}
		n.OK("POST /v1/reset/a/acme", "POST /v1/take/a/acme?cost=5&capacity=5&refill_rate=5/15m")
	})
}
