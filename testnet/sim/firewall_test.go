package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/sim"
)

// cut breaks the link from one address to another.
type cut func(n *memnet.Network, from, to string)

var (
	cutUDP cut = (*memnet.Network).CutUDP
	cutTCP cut = (*memnet.Network).CutTCP
)

// firewall drops one protocol at one voter.
type firewall struct {
	cut               cut
	inbound, outbound bool
}

func TestReadyNodesDecideWhileAVoterLosesOneProtocol(t *testing.T) {
	firewalls := map[string]firewall{
		"UDP in": {cutUDP, true, false}, "UDP out": {cutUDP, false, true}, "UDP": {cutUDP, true, true},
		"TCP in": {cutTCP, true, false}, "TCP out": {cutTCP, false, true}, "TCP": {cutTCP, true, true},
	}
	for name, f := range firewalls {
		for role, at := range []string{"the leader", "a follower"} {
			t.Run(name+" at "+at, func(t *testing.T) {
				t.Parallel()
				playStrict(t, 1, 3, startsYAML, func(c *strictCluster) { c.decideBehind(f, c.roles()[role]) })
			})
		}
	}
}

// decideBehind adds a non-voter, puts a voter behind a firewall, and checks every node that is
// still ready.
func (c *strictCluster) decideBehind(f firewall, victim *sim.Machine) {
	c.retune = func(cfg *config.Config) { cfg.NoVote = true }
	c.start(c.AddNamed("app", "r"))
	c.recover()
	c.loaded = true
	c.sleep(time.Second)

	drop := func(from, to string) { f.cut(c.Net, from, to) }
	if f.inbound {
		c.CutWith(drop, c.Machines, []*sim.Machine{victim})
	}
	if f.outbound {
		c.CutWith(drop, []*sim.Machine{victim}, c.Machines)
	}
	c.sleep(promiseAfter)
	c.loaded = false
	for round := range 3 {
		for _, m := range c.Machines {
			state, why := m.Node.State()
			if state == api.Ready {
				c.wantEveryKindDecided(m, fmt.Sprint(m.Name, "-", round))
			} else if m != victim {
				c.t.Errorf("%s is not ready: %s", m.Name, why)
			}
		}
	}
	c.recover()
}

// wantEveryKindDecided uses each kind of strict limit through one node, with an unused key.
func (c *strictCluster) wantEveryKindDecided(m *sim.Machine, key string) {
	n := m.Node
	_, err := n.TopUp("prepaid", key, "order", 100)
	if err != nil {
		c.t.Errorf("%s rejects a top-up: %v", m.Name, err)
	}
	paid, err := n.Take("prepaid", key, 100)
	must(c.t, err)
	allowed := []bool{paid.Allowed, c.take(n, "offer", key, 1).Allowed, c.take(n, "rate", key, 4).Allowed}
	for range 2 { // the second round needs the first reservation to expire, and the bucket to refill
		r, err := n.Reserve("pool", key, 3, time.Second)
		allowed = append(allowed, err == nil && r.ID != "")
		c.sleep(4 * time.Second)
		allowed = append(allowed, c.take(n, "rate", key, 4).Allowed)
	}
	if slices.Contains(allowed, false) {
		c.t.Errorf("at %v, %s is ready, but allows only %v", c.Now(), m.Name, allowed)
	}
}
