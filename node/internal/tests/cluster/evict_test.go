package cluster_test

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

const evictingYAML = `
limits:
  - {name: quota, key: org, capacity: 1000, window: 3650d, on_partition: open}
  - {name: offer, key: user, capacity: 1, window: lifetime, strict: true}
plans: {pro: {quota: {capacity: 2000}}}
`

// evicting runs a test on nodes that remove a member after 10 s of silence.
func evicting(t *testing.T, count int, story func(*memnet.Network, []*harness.Operator)) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		machines := harness.StartCluster(t, net, count, func(c *config.Config) {
			*c = fixture.WithFile(t, *c, harness.AccountsFile(1, evictingYAML))
			c.ForgetAfter = 10 * time.Second
		})
		defer harness.StopAll(machines...)
		var nodes []*harness.Operator
		for _, m := range machines {
			nodes = append(nodes, harness.NewOperator(m))
		}
		time.Sleep(5 * time.Second)
		story(net, nodes)
	})
}

func split(net *memnet.Network, cut bool, side, others []*harness.Operator) {
	for _, a := range side {
		for _, b := range others {
			harness.Partition(net, cut, a.Machine, b.Machine)
		}
	}
}

// sell writes each kind of customer data, for a customer that is named after the node.
func sell(o *harness.Operator) {
	org := o.Config.Node
	o.OK("PUT /-/plans/org="+org+"?plan=pro&confirm=none", "POST /v1/take/quota/"+org+"?cost=300",
		"POST /v1/topup/quota/"+org+"?tokens=500&confirm=none", "PUT /-/plans/org=bad-"+org+"?blocked=abuse&confirm=none")
}

func wantMembers(o *harness.Operator, want int) {
	o.T.Helper()
	if c := o.Cluster(); len(c.Members) != want || !c.Ready {
		o.T.Errorf("%s is %s with %d members, want %d", c.Node, c.State, len(c.Members), want)
	}
}

// The settings are those of the Helm chart, with a second release whose pods never vote.
func TestAPartitionEvictsNoVoter(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		machines := harness.StartCluster(t, net, 4, func(c *config.Config) {
			*c = fixture.WithFile(t, *c, harness.AccountsFile(1, evictingYAML))
			c.Join = []string{"10.0.0.1:7946", "10.0.0.2:7946", "10.0.0.3:7946"}
			c.ForgetAfter = 10 * time.Second
			c.Voters = 3
			c.NoVote = c.Node == "edge-3"
		})
		defer harness.StopAll(machines...)
		var nodes []*harness.Operator
		for _, m := range machines {
			nodes = append(nodes, harness.NewOperator(m))
		}
		time.Sleep(20 * time.Second)
		split(net, true, nodes[:1], nodes[1:])
		nodes[0].OK("POST /v1/take/quota/ann?cost=300")
		time.Sleep(time.Minute)
		wantMembers(nodes[1], 4)
		split(net, false, nodes[:1], nodes[1:])
		time.Sleep(30 * time.Second)
		nodes[1].WantUsage("org=ann", 300, 0)
	})
}

func TestAnEvictedNodeRejoinsWithItsData(t *testing.T) {
	tier.Full(t)
	seeds.SkipSlow(t)
	for _, how := range []string{"runs", "is down", "is down for 40 days", "has stopped", "restarts", "runs, with another", "is down, with another", "restarts, with another"} {
		t.Run(how, func(t *testing.T) {
			lost := 1 + strings.Count(how, "another")
			evicting(t, 2*lost+1, func(net *memnet.Network, nodes []*harness.Operator) {
				away, rest, first := nodes[:lost], nodes[lost:], nodes[0]
				split(net, true, away, rest)
				time.Sleep(20 * time.Second)
				wantMembers(rest[0], len(rest))
				for _, o := range nodes {
					sell(o)
				}
				rest[0].OK("POST /v1/take/offer/ann")
				time.Sleep(15 * time.Second)
				down := !strings.HasPrefix(how, "runs")
				if how == "has stopped" {
					first.Stop()
				} else if down {
					harness.Kill(first.Machine)
				}
				if strings.HasPrefix(how, "restarts") {
					split(net, true, away, rest)
					first.Launch()
					time.Sleep(20 * time.Second)
					down = false
				}
				if strings.Contains(how, "40 days") {
					first.Config.WallAhead = days40
				}
				split(net, false, away, rest)
				if down {
					first.Launch()
				}
				time.Sleep(8 * time.Second)
				for _, o := range nodes {
					wantMembers(o, len(nodes))
					wantSales(o, nodes)
					o.Want("POST /v1/take/offer/ann", "^429 ")
					o.OK("POST /v1/take/offer/" + o.Config.Node)
				}
			})
		})
	}
}

// wantSales checks that o has all the data that sell has written on each of the sellers.
func wantSales(o *harness.Operator, sellers []*harness.Operator) {
	for _, seller := range sellers {
		org := seller.Config.Node
		o.WantUsage("org="+org, 300, 500)
		o.Want("GET /-/plans", `"org=`+org+`","plan":"pro"`)
		o.Want("POST /v1/take/quota/bad-"+org, "^403 ")
	}
}

func TestDataIsSetAsideAfterForget(t *testing.T) {
	seeds.SkipSlow(t)
	for _, how := range []string{"forget", "forget after the eviction"} {
		t.Run(how, func(t *testing.T) {
			evicting(t, 3, func(net *memnet.Network, nodes []*harness.Operator) {
				away, stays := nodes[2], nodes[0]
				split(net, true, nodes[2:], nodes[:2])
				sell(away)
				harness.Kill(away.Machine)
				time.Sleep(3 * time.Second)
				if how != "forget" {
					time.Sleep(20 * time.Second)
					wantMembers(stays, 2)
				}
				if err := stays.Forget(away.Config.Node, false); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Second)
				away.Launch()
				time.Sleep(5 * time.Second)
				if err := away.End(); err == nil || !strings.Contains(err.Error(), "moved aside") {
					t.Errorf("the node ended with %v", err)
				}
				away.Start()
				time.Sleep(5 * time.Second)
				wantMembers(stays, 3)
				stays.WantUsage("org="+away.Config.Node, 0, 0)
			})
		})
	}
}
