package limits

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestTheFirstShortWindowAfterARefillRateEndsInFull(t *testing.T) {
	withEdits(t, "capacity: 100, refill_rate: 1/h", func(e *editor) {
		sleepUntilInto(45*time.Second, 25*time.Second)
		e.OK("POST /v1/take/a/ann?cost=100")
		e.edit("capacity: 100, window: 45s")
		sleepUntilInto(45*time.Second, time.Second)
		e.wantLeft("ann", 100)
	})
}

func TestACrashAfterAnEvictionChargesNoRefilledUsage(t *testing.T) {
	seeds.SkipSlow(t)
	const limits = `limits: [{name: a, key: org, capacity: 20, refill_rate: 1/s, max_buckets: 1}, {name: b, key: org, capacity: 9, window: day, strict: true}]
groups: {both: [a, b]}`
	for idle := 16 * time.Second; idle < 32*time.Second; idle += time.Second { // the sweep and the snapshot come in either order
		harness.Story(t, 1, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
			n := nodes[0]
			n.OK("POST /v1/take/a/ann?cost=15")
			time.Sleep(idle)
			n.OK("POST /v1/take/both?org=ann")
			n.Crash()
			n.Start()
			n.OK("POST /v1/take/a/ann?cost=17")
		})
	}
}
