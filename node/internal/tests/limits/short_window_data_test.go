package limits

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const shortWindowFile = "limits: [{name: a, key: org, capacity: 20, window: 45s}]"

// sleepIntoWindow waits for an offset into the next window of shortWindowFile.
func sleepIntoWindow(offset time.Duration) {
	const length = 45 * time.Second
	time.Sleep(length - time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC))%length + offset)
}

func TestShortWindowCountsUsageAfterErasure(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, shortWindowFile, func(_ *memnet.Network, nodes []*harness.Operator) {
		for _, offset := range []time.Duration{time.Second, 15 * time.Second, 25 * time.Second} {
			sleepIntoWindow(offset)
			nodes[0].OK("POST /v1/take/a/acme?cost=3", "POST /-/erase/org=acme")
			time.Sleep(time.Second)
			nodes[0].OK("POST /v1/take/a/acme?cost=5")
			time.Sleep(15 * time.Second)
			for _, n := range nodes {
				n.WantUsage("org=acme", 5, 0)
			}
		}
	})
}

func TestRestoreLeavesShortWindowsAlone(t *testing.T) {
	harness.Story(t, 1, shortWindowFile, func(_ *memnet.Network, nodes []*harness.Operator) {
		api := harness.NewOperator(nodes[0].Machine)
		for _, offset := range []time.Duration{time.Second, 20 * time.Second, 40 * time.Second} {
			sleepIntoWindow(offset)
			nodes[0].OK("POST /v1/take/a/acme?cost=20")
			api.Do("POST /-/restore?merge=true", api.Do("GET /-/backup", ""))
			nodes[0].WantUsage("org=acme", 20, 0)
		}
	})
}
