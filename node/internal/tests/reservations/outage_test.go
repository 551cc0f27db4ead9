package reservations

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const outageLimits = `limits:
  - {name: quota, key: org, capacity: 1000, window: lifetime}
  - {name: allowance, key: org, capacity: 100, window: lifetime, then: credits}
  - {name: credits, key: org, capacity: 1000, window: lifetime}`

// afterLongOutage stops three nodes with open reservations for an hour, and has restart start them
// again. Each estimate must come back once.
func afterLongOutage(t *testing.T, restart func(net *memnet.Network, ms []*harness.Machine)) {
	harness.Story(t, 3, outageLimits, func(net *memnet.Network, nodes []*harness.Operator) {
		var ms []*harness.Machine
		var customers []string
		for _, n := range nodes {
			ms = append(ms, n.Machine)
			for _, ttl := range []string{"15s", "30m"} {
				customer := n.Config.Node + "-" + ttl
				customers = append(customers, customer)
				n.MustTake("credits", customer, 25)
				for _, limit := range []string{"quota", "allowance"} {
					n.MustTake(limit, customer, 25)
					n.OK(fmt.Sprintf("POST /v1/reserve/%s/%s?cost=900&ttl=%s", limit, customer, ttl))
				}
			}
		}
		time.Sleep(time.Second)
		harness.StopAll(ms...)
		time.Sleep(time.Hour)
		for _, m := range ms {
			m.Config.Join = []string{ms[0].Addr, ms[1].Addr, ms[2].Addr}
		}

		restart(net, ms)
		isolateAll(net, ms, false)
		time.Sleep(time.Minute)
		for _, m := range ms {
			for _, customer := range customers {
				m.ExpectLevel(m.Config.Node, "quota", customer, 975, 0)
				m.ExpectLevel(m.Config.Node, "allowance", customer, 75, 0)
				m.ExpectLevel(m.Config.Node, "credits", customer, 975, 0)
			}
		}
	})
}

func isolateAll(net *memnet.Network, ms []*harness.Machine, cut bool) {
	for i, m := range ms {
		harness.Partition(net, cut, m, ms[i+1:]...)
	}
}

func TestEstimateComesBackOnceIfNodesStartApartAfterAnOutage(t *testing.T) {
	afterLongOutage(t, func(net *memnet.Network, ms []*harness.Machine) {
		isolateAll(net, ms, true)
		for _, m := range ms {
			m.Launch()
		}
		time.Sleep(30 * time.Second)
	})
}

func TestEstimateComesBackOnceInAnyOrderOfStarts(t *testing.T) {
	seeds.SkipSlow(t)
	seeds.Run(t, 20, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		afterLongOutage(t, func(net *memnet.Network, ms []*harness.Machine) {
			if random.IntN(3) == 0 {
				m := ms[random.IntN(3)]
				t.Log(m.Config.Node, "loses its disk")
				m.Config.DataDir = nodetest.Disk(t)
			}
			for _, i := range random.Perm(3) {
				m, isCut, restarts := ms[i], random.IntN(2) == 0, random.IntN(3) == 0
				wait := []time.Duration{0, time.Second, 30 * time.Second}[random.IntN(3)]
				t.Logf("%s starts: cut off %v, runs for %v, restarts %v", m.Config.Node, isCut, wait, restarts)
				harness.Partition(net, isCut, m, ms[(i+1)%3], ms[(i+2)%3])
				m.Launch()
				time.Sleep(wait)
				if restarts && wait > 0 {
					m.Stop()
					m.Launch()
				}
			}
		})
	})
}

func TestEstimateOfAStrictChainComesBackOnceIfItsOwnerReturnsAfterADay(t *testing.T) {
	const limits = `limits:
  - {name: allowance, key: org, capacity: 100, window: lifetime, then: credits}
  - {name: credits, key: org, capacity: 1000, window: lifetime, strict: true}`
	harness.Story(t, 3, limits, func(net *memnet.Network, nodes []*harness.Operator) {
		for _, n := range nodes {
			n.Config.Voters = 3 // a node that stops keeps its vote
			n.Config.Join = []string{nodes[0].Addr, nodes[1].Addr, nodes[2].Addr}
			n.Restart()
			time.Sleep(5 * time.Second)
		}
		owner := nodes[2]
		owner.OK("POST /v1/take/allowance/acme?cost=30", "POST /v1/reserve/allowance/acme?cost=20&ttl=10m")
		time.Sleep(time.Second)
		for _, n := range nodes {
			n.Stop()
		}
		time.Sleep(30 * time.Hour)
		nodes[0].Launch()
		nodes[1].Launch()
		time.Sleep(20 * time.Second)
		harness.Partition(net, true, owner.Machine, nodes[0].Machine, nodes[1].Machine) // so it acts before it has the horizon
		owner.Launch()
		time.Sleep(20 * time.Second)
		harness.Partition(net, false, owner.Machine, nodes[0].Machine, nodes[1].Machine)
		time.Sleep(20 * time.Second)
		for _, n := range nodes {
			n.ExpectLevel(n.Config.Node, "allowance", "acme", 70, 0)
		}
	})
}
