package reservations

import (
	"testing"
	"time"

	records "github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/reserve"
	"github.com/openclaw/edge/testnet/memnet"
)

// After a partition, a node can get a settled head before its links, while it still stands in for their owner.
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
