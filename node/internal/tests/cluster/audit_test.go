package cluster

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/tier"
)

const auditedLimits = `limits:
  - {name: tokens, key: org, capacity: 100000, refill_rate: 1/m}
  - {name: held, key: org, capacity: 1000000, window: month}`

// longestAuditGap is the longest time between two audits that one node starts, and a little for the
// last one to end.
const longestAuditGap = 230 * time.Second

var reservationID = regexp.MustCompile(`"id":"([^"]+)"`)

// reserveSteadily makes 200 reservations a second, of keys that are mostly idle. Any node settles
// most of them within 20 s. The others expire.
func reserveSteadily(nodes []*harness.Operator, lasts time.Duration) {
	const gap = 5 * time.Millisecond
	random := rand.New(rand.NewPCG(1, 2))
	due := map[int][]string{}
	for step := range int(lasts / gap) {
		response := nodes[step%len(nodes)].Send(fmt.Sprintf("POST /v1/reserve/tokens/org-%d?cost=10&ttl=30s", random.IntN(5000)))
		id := reservationID.FindStringSubmatch(response)
		if id == nil {
			nodes[0].T.Fatal(response)
		}
		at := step + 200 + random.IntN(3800)
		if step%10 != 0 {
			due[at] = append(due[at], id[1])
		}
		for _, id := range due[step] {
			nodes[random.IntN(len(nodes))].Do("POST /v1/settle/"+id+"?used=7", "")
		}
		delete(due, step)
		time.Sleep(gap)
	}
}

func reservationsOf(o *harness.Operator) replica.Kind {
	kinds := o.Node.Replicated().Kinds
	return kinds[slices.IndexFunc(kinds, func(k replica.Kind) bool { return k.ID == account.ReservationsKind })]
}

// heldRecords returns a node's reservations of the limit held.
func heldRecords(o *harness.Operator) (records []*reservations.Reservation) {
	ids, _ := reservationsOf(o).Scan(0, nil, 1<<30)
	batch, _ := reservationsOf(o).Pack(nil, ids, 1<<30)
	err := reservations.Each(batch, func(r *reservations.Reservation) {
		if r.Limit == "held" {
			records = append(records, r)
		}
	})
	if err != nil {
		o.T.Fatal(err)
	}
	return records
}

// One node gets settlements and open reservations that it passes on to nobody. Audits under load
// must repair exactly those.
func TestAuditsOfBusyNodesRepairOnlyRealDifferences(t *testing.T) {
	tier.Integration(t) // it would take minutes with the race detector
	const planted = 100
	harness.Story(t, 3, auditedLimits, func(net *memnet.Network, nodes []*harness.Operator) {
		net.Default(memnet.Link{Delay: 75 * time.Millisecond})
		for i := range planted {
			nodes[0].Do(fmt.Sprintf("POST /v1/reserve/held/org-%d?cost=10&ttl=1h", i), "")
		}
		time.Sleep(20 * time.Second)
		var packer reservations.Packer
		for _, r := range heldRecords(nodes[1]) {
			open := *r
			open.ID[0]++
			packer.Add(&open, 1<<20)
			r.Settle(r.Cost)
			packer.Add(r, 1<<20)
		}
		if err := reservationsOf(nodes[1]).Join(packer.Take(nil), func(uint32) {}); err != nil {
			t.Fatal(err)
		}

		reserveSteadily(nodes, longestAuditGap)

		var repairs uint64
		for _, o := range nodes {
			repairs += o.Stats().Repairs
			records := heldRecords(o)
			settled := slices.DeleteFunc(slices.Clone(records), func(r *reservations.Reservation) bool {
				_, isSettled := r.Used()
				return !isSettled
			})
			if open := len(records) - len(settled); len(settled) != planted || open != planted {
				t.Errorf("%s has %d settled and %d open reservations, want %d each", o.Config.Node, len(settled), open, planted)
			}
		}
		if repairs != 2*planted { // the node that is repaired first sends them to the third
			t.Errorf("%d repairs of %d differences", repairs, 2*planted)
		}
	})
}
