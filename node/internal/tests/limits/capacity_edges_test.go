package limits

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestNoRefundIsAwaitedForACapacityOfZero(t *testing.T) {
	harness.Story(t, 1, limitA("capacity: 10, refill_rate: 1/h"), func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/reserve/a/ann?cost=8&ttl=10m", `PUT /-/plans/org=ann {"overrides":{"a":{"capacity":0}}}`)
		nodes[0].Want("GET /v1/buckets/a/ann", `"retry_after_ms":2147483647`)
	})
}

func TestAChargeRefillsAnOverflowBucketAtTheHighestRate(t *testing.T) {
	harness.Story(t, 1, limitA("capacity: 10, refill_rate: 1/s, sized_by: caller, max_buckets: 1"), func(_ *memnet.Network, nodes []*harness.Operator) {
		const slow = "?capacity=10&refill_rate=1/h&cost="
		nodes[0].OK("POST /v1/take/a/ann"+slow+"10", "POST /v1/take/a/bob"+slow+"10")
		time.Sleep(8 * time.Second)
		nodes[0].OK("POST /v1/charge/a/bob"+slow+"1", "POST /v1/take/a/bob"+slow+"6")
	})
}
