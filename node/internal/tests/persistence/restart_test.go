package persistence

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestADowntimeRefillsAtTheFormerRate(t *testing.T) {
	seeds.SkipSlow(t)
	const limits = `limits:
  - {name: raised, key: org, capacity: 10000, refill_rate: %[1]s}
  - {name: lowered, key: org, capacity: 10000, refill_rate: %[2]s}
  - {name: strict, key: org, capacity: 10000, refill_rate: %[1]s, strict: %[3]t}`
	want := map[string]float64{"raised": 60, "lowered": 3600, "strict": 60}
	for _, count := range []int{1, 3} {
		for _, strict := range []bool{false, true} {
			harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
				_, ms := harness.Operators(t, net, count, fmt.Sprintf(limits, "1/m", "1/s", strict))
				defer harness.StopAll(ms...)
				time.Sleep(5 * time.Second)
				for limit := range want {
					ms[0].MustTake(limit, "ann", 10000)
				}
				harness.StopAll(ms...)
				time.Sleep(time.Hour)
				for _, m := range ms {
					m.Config = fixture.WithFile(t, m.Config, harness.AccountsFile(2, fmt.Sprintf(limits, "1/s", "1/m", strict)))
				}
				harness.StartAll(ms...)
				time.Sleep(10 * time.Second)
				for _, m := range ms {
					for limit, level := range want {
						m.ExpectLevel(fmt.Sprintf("%s of %d, strict=%t", m.Config.Node, count, strict), limit, "ann", level, 25) // the seconds for which the nodes ran
					}
				}
			})
		}
	}
}

func TestAPauseOutlastsARestartOfAllNodes(t *testing.T) {
	harness.Story(t, 1, "limits: [{name: api, key: org, capacity: 10, refill_rate: 1}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		o, queue := nodes[0], node.Request{Limit: "api", Key: "ann"}
		end := time.Now().Add(time.Minute)
		if _, err := o.Pause(queue, time.Minute); err != nil {
			o.T.Fatal(err)
		}
		o.Stop()
		time.Sleep(20 * time.Second)
		o.Start()
		if left, err := o.Pause(queue, time.Second); err != nil || (left-time.Until(end)).Abs() > time.Millisecond {
			o.T.Errorf("paused for %v, %v; want %v", left, err, time.Until(end))
		}
	})
}
