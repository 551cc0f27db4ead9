package reservations

import (
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestRequestOfAnUnlimitedReservationCountsWithoutALeader(t *testing.T) {
	const yaml = `limits:
  - {name: requests, key: org, capacity: unlimited, window: lifetime, strict: true}
  - {name: tokens, key: org, capacity: unlimited, window: lifetime, strict: true, counts: tokens}
groups: {chat: [requests, tokens]}`
	harness.Story(t, 3, yaml, func(net *memnet.Network, nodes []*harness.Operator) {
		harness.Partition(net, true, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
		time.Sleep(5 * time.Second)
		nodes[2].OK("POST /v1/reserve/chat?org=ann&tokens=100")
		net.HealAll()
		time.Sleep(15 * time.Second)
		nodes[0].Want("GET /v1/buckets/requests/ann", `"used":1\b`)
	})
}

func TestErasureReachesABucketThatStaysInTheWorkingCopy(t *testing.T) {
	harness.Story(t, 3, "limits: [{name: meter, key: org, capacity: 100000, window: lifetime, strict: true}]", func(net *memnet.Network, nodes []*harness.Operator) {
		net.Default(memnet.Link{Delay: 40 * time.Millisecond})
		nodes[0].MustTake("meter", "ann", 50000)
		var takes sync.WaitGroup
		for i := range 500 {
			takes.Go(func() {
				time.Sleep(time.Duration(i) * 10 * time.Millisecond)
				nodes[1].Take("meter", "ann", 1)
			})
		}
		time.Sleep(time.Second)
		nodes[0].OK("POST /-/erase/org=ann")
		takes.Wait()
		if left := nodes[1].Level("meter", "ann"); left < 99500 {
			t.Errorf("%v tokens are left, so the erased usage is back", left)
		}
	})
}
