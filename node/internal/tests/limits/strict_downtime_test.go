package limits

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestBesideAStrictLimitADowntimeRefillsNoLaterTake(t *testing.T) {
	const limits = "limits: [{name: a, key: org, capacity: 100, refill_rate: 10/s}, {name: b, key: org, capacity: 9, window: day, strict: true}]"
	harness.Story(t, 1, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		time.Sleep(5 * time.Second)
		n.Stop()
		time.Sleep(time.Minute)
		n.Start()
		n.OK("POST /v1/take/a/ann?cost=100")
		time.Sleep(5 * time.Second)
		n.ExpectLevel("after 5 s", "a", "ann", 50, 3)
	})
}
