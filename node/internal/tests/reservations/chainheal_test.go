package reservations

import (
	"testing"
	"time"

	records "github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// After a partition, a node can receive the settled first part of a chain reservation (the head)
// before the other parts (the links), while it still acts for their owner.
func TestAHeadWaitsForItsLinks(t *testing.T) {
	const limits = `limits:
- {name: trial, key: org, capacity: 10, window: lifetime, then: monthly}
- {name: monthly, key: org, capacity: 1000, window: lifetime}`
	harness.Story(t, 3, limits, func(net *memnet.Network, nodes []*harness.Operator) {
		away, owner := nodes[0], nodes[1]
		less, more := newID(owner, "POST /v1/reserve/trial/less?cost=410&ttl=10m"), newID(owner, "POST /v1/reserve/trial/more?cost=5&ttl=10m")
		time.Sleep(time.Second)
		harness.Partition(net, true, away.Machine, owner.Machine, nodes[2].Machine)
		owner.OK("POST /v1/settle/"+less+"?used=110", "POST /v1/settle/"+more+"?used=110")
		time.Sleep(10 * time.Second)

		items := reserve.Keyed{R: owner.Reservations}.Items()
		places, _ := items.Scan(0, nil, 100)
		owner.Reservations.Lock()
		batch, _ := items.Pack(nil, places, 1<<20)
		owner.Reservations.Unlock()
		var heads records.Packer
		if err := records.Each(batch, func(rec *records.Reservation) {
			if rec.Limit == "trial" {
				heads.Add(rec, 1<<20)
			}
		}); err != nil {
			t.Error(err)
		}
		if err := away.Reservations.Items().Join(heads.Take(nil), func(uint32) {}); err != nil {
			t.Error(err)
		}
		time.Sleep(2 * time.Second)
		away.ExpectLevel("the link may be on its way", "monthly", "less", 600, 0)
		away.ExpectLevel("the link may be on its way", "monthly", "more", 1000, 0)
		time.Sleep(5 * time.Second)
		away.ExpectLevel("the link is lost", "monthly", "less", 900, 0)
		away.ExpectLevel("the link is lost", "monthly", "more", 900, 0)
	})
}

// Each side of a partition divides the rest of the estimate by the balances that it knows.
func TestRenewalsWithDifferentSharesAreBilledOnce(t *testing.T) {
	const limits = `limits:
- {name: plan, key: org, capacity: 100, window: minute, on_partition: open, then: credits}
- {name: credits, key: org, capacity: 1000, window: lifetime, on_partition: open}`
	for _, busy := range []int{0, 1} {
		harness.Story(t, 3, limits, func(net *memnet.Network, nodes []*harness.Operator) {
			renew := "POST /v1/renew/" + newID(nodes[1], "POST /v1/reserve/plan/ann?cost=80&ttl=10m") + "?used=10"
			time.Sleep(time.Minute)
			harness.Partition(net, true, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
			nodes[busy].OK("POST /v1/take/plan/ann?cost=90", renew)
			id := newID(nodes[1-busy], renew)
			harness.Partition(net, false, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
			time.Sleep(10 * time.Second)
			nodes[2].OK("POST /v1/settle/" + id + "?used=5")
			time.Sleep(10 * time.Second)
			nodes[0].ExpectLevel("settled", "plan", "ann", 5, 0)
			nodes[0].ExpectLevel("settled", "credits", "ann", 1000, 0)
		})
	}
}
