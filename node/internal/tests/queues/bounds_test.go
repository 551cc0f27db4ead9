package queues

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestWaitersAreBounded(t *testing.T) {
	seeds.SkipSlow(t)
	play(t, func(c *cluster) {
		_, a, _ := c.roles("slots")
		running := start(a, "reserve/slots/acme", "Wait: 1s").want("^200")
		var calls []*call
		for i := range 4096 {
			if calls = append(calls, start(a, "reserve/slots/acme", "Wait: 1m", fmt.Sprint("Tenant: ", i/1000))); i%999 == 0 {
				time.Sleep(time.Second)
			}
			if i == 999 {
				start(a, "reserve/slots/acme", "Wait: 1m", "Tenant: 0").want("^429 1 ").after(0, 0.1)
			}
		}
		start(a, "reserve/slots/acme", "Wait: 1m", "Tenant: new").want("^429 1 .*rate_limited").after(0, 0)
		time.Sleep(10 * time.Second)
		a.Want("GET /v1/stats", `"waiters":4096`)
		a.OK("POST /v1/settle/" + running.id())
		calls[0].want("^200")
		for _, one := range calls {
			one.cancel()
		}
		time.Sleep(time.Second)
		stacks := make([]byte, 1<<22)
		if stacks = stacks[:runtime.Stack(stacks, true)]; bytes.Count(stacks, []byte("waiting.(*Service)")) != len(c.nodes) {
			c.Errorf("without waiters, only Run should be left:\n%s", stacks)
		}
	})
}

func TestPausesAreBounded(t *testing.T) {
	harness.Story(t, 1, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		for i := range 10_000 {
			if left, err := nodes[0].Pause(node.Request{Limit: "slots", Key: fmt.Sprint(i)}, time.Second); err != nil || left != time.Second {
				nodes[0].T.Fatal(left, err)
			}
		}
		start(nodes[0], "pause/slots/new", "Wait: 1s").want("^429 1 ")
		start(nodes[0], "pause/slots/0", "Wait: 5s").want("^200")
		time.Sleep(time.Second)
		start(nodes[0], "pause/slots/new", "Wait: 1s").want("^200")
		start(nodes[0], "pause/slots/0", "Wait: 1s").want(`:4000}`)
	})
}
