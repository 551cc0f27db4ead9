package reservations

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// Both sides of a partition refund the reservations that expire during it. Afterwards each refund
// must count once.
func TestDoubleRefundsAreCorrectedDespiteAnOlderSurplus(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.Story(t, 3, fixture.DailyPlans, func(net *memnet.Network, nodes []*harness.Operator) {
		a, b, c := nodes[0], nodes[1], nodes[2]
		a.OK("POST /v1/take/quota/ann?cost=100")
		time.Sleep(2 * time.Second)
		a.OK("POST /v1/credit/quota/ann?tokens=100")
		b.OK("POST /v1/credit/quota/ann?tokens=100") // creates the surplus: the two credits give back more than was used
		time.Sleep(2 * time.Second)
		a.OK("POST /v1/take/quota/ann?cost=20", "POST /v1/reserve/quota/ann?cost=20&ttl=20s", "POST /v1/reserve/quota/ann?cost=20&ttl=20s")
		time.Sleep(2 * time.Second)
		harness.Partition(net, true, a.Machine, b.Machine, c.Machine)
		time.Sleep(time.Minute)
		a.WantUsage("org=ann", 20, 0)
		b.WantUsage("org=ann", 20, 0)
		harness.Partition(net, false, a.Machine, b.Machine, c.Machine)
		time.Sleep(20 * time.Second)
		for _, o := range nodes {
			o.WantUsage("org=ann", 20, 0)
		}
	})
}

func TestADoubleRefundThatCreditedNothingCostsNothing(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.Story(t, 3, "limits: [{name: calls, key: org, capacity: 100, refill_rate: 1}]", func(net *memnet.Network, nodes []*harness.Operator) {
		a, b, c := nodes[0], nodes[1], nodes[2]
		a.OK("POST /v1/reserve/calls/ann?cost=60&ttl=80s")
		time.Sleep(65 * time.Second) // the bucket is full again
		harness.Partition(net, true, a.Machine, b.Machine, c.Machine)
		time.Sleep(30 * time.Second)
		harness.Partition(net, false, a.Machine, b.Machine, c.Machine)
		time.Sleep(20 * time.Second)
		for _, o := range nodes {
			o.WantUsage("org=ann", 0, 0)
		}
	})
}

func TestADoubleRefundIsCorrectedInEachLimitOfAGroupWithAPlan(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.Story(t, 3, `limits:
  - {name: tokens, key: org, capacity: 100, window: day, counts: tokens}
  - {name: money, key: org, capacity: 100, refill_rate: 1/d, counts: usd}
groups: {chat: [tokens, money]}
plans: {pro: {tokens: 5000, money: {capacity: 5000, refill_rate: 1/d}}}`, func(net *memnet.Network, nodes []*harness.Operator) {
		a, b, c := nodes[0], nodes[1], nodes[2]
		a.OK("PUT /-/plans/org=ann?plan=pro", "POST /v1/take/chat/ann?tokens=300&usd=700", "POST /v1/reserve/chat/ann?tokens=2000&usd=500&ttl=20s")
		time.Sleep(2 * time.Second)
		harness.Partition(net, true, a.Machine, b.Machine, c.Machine)
		time.Sleep(time.Minute)
		const refundedOnce = `"limit":"money".*"used":(700|699\.9\d*),"reserved":0,.*"limit":"tokens".*"used":300,"reserved":0,`
		a.Want("GET /v1/usage?org=ann", refundedOnce)
		b.Want("GET /v1/usage?org=ann", refundedOnce)
		harness.Partition(net, false, a.Machine, b.Machine, c.Machine)
		time.Sleep(20 * time.Second)
		for _, o := range nodes {
			o.Want("GET /v1/usage?org=ann", refundedOnce)
		}
	})
}
