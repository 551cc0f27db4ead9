package limits

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestBusyQuotaIsCompactedWithoutLoss(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	const capacity, restarts, customers = 100000, 36, 6
	harness.Story(t, 3, "limits: [{name: quota, key: org, capacity: 100000, window: lifetime}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		used := 0
		takeEverywhere := func() {
			for _, n := range nodes {
				for customer := range customers {
					n.MustTake("quota", fmt.Sprint(customer), 1)
				}
				used++
			}
		}
		for range restarts {
			nodes[2].Restart()
			takeEverywhere()
		}
		for range 2000 {
			takeEverywhere()
			time.Sleep(20 * time.Millisecond)
		}
		time.Sleep(2 * time.Second)
		for _, n := range nodes {
			for customer := range customers {
				n.ExpectLevel(n.Config.Node, "quota", fmt.Sprint(customer), float64(capacity-used), 0)
				if b, _ := n.Look("quota", fmt.Sprint(customer)); len(b.Slots) >= restarts {
					t.Errorf("%s: the bucket still has %d slots", n.Config.Node, len(b.Slots))
				}
			}
		}
	})
}
