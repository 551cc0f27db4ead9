package queues

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const full = `^429 1 {"queue":"full",.*"reason":"rate_limited"`

func TestWaitersAreBounded(t *testing.T) {
	seeds.SkipSlow(t)
	play(t, func(c *cluster) {
		_, a, _ := c.roles("slots")
		running := start(a, "reserve/slots/acme", "Wait: 1s").want("^200")
		var calls []*call
		for i := range 4096 {
			calls = append(calls, start(a, "reserve/slots/acme", "Wait: 1m", fmt.Sprint("Tenant: ", i/1000)))
			if i%999 == 0 {
				time.Sleep(time.Second)
			}
			if i == 999 {
				start(a, "reserve/slots/acme", "Wait: 1m", "Tenant: 0").want(full).after(0, 0.1)
			}
		}
		start(a, "reserve/slots/acme", "Wait: 1m", "Tenant: new", "Priority: low").want(full).after(0, 0)
		start(a, "reserve/slots/idle", "Wait: 1m", "Priority: low").want("^200")
		calls = append(calls, start(a, "reserve/slots/acme", "Wait: 1m", "Tenant: new"))
		time.Sleep(10 * time.Second)
		displaced := 0
		for i, one := range calls {
			select {
			case <-one.done:
				displaced++
				one.want(full)
				if i%1000 != 999 {
					c.Errorf("call %d was displaced, which is not the last of its tenant", i)
				}
			default:
			}
		}
		if displaced != 1 {
			c.Errorf("%d calls were displaced, want 1", displaced)
		}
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

func TestTheMemoryOfWaitersIsBoundedWhateverTheirKeys(t *testing.T) {
	fixture.SkipIfShort(t)
	const yaml = "version: 1\nkeys: {secret: {header: X-Key, hash: true}}\nlimits: [{name: slots, capacity: 1, in_flight: true, key: secret}]"
	for _, size := range []int{10, 30_000} {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			machines := harness.StartCluster(t, net, 1, func(c *config.Config) { *c = fixture.WithFile(t, *c, yaml) })
			defer harness.StopAll(machines...)
			n, path := harness.NewOperator(machines[0]), "reserve/slots?secret="+strings.Repeat("x", size)
			start(n, path, "Wait: 1s").want("^200")
			before, waiting := liveMemory(), 0
			for i := range 4096 {
				one := start(n, path, "Wait: 1m", fmt.Sprint("Tenant: ", i/1000))
				defer one.cancel()
				if !one.ended.IsZero() {
					break
				}
				waiting++
			}
			used := liveMemory() - before
			t.Logf("%d waiters with keys of %d bytes use %d kB each", waiting, size, used/waiting/1000)
			if used > 128<<20 || size == 10 && waiting != 4096 {
				t.Errorf("%d waiters use %d MB", waiting, used>>20)
			}
		})
	}
}

func liveMemory() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc + stats.StackInuse)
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
