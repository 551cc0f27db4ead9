package core

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/findings"
)

// Cluster returns the members and the refill state as this node sees them, like GET /v1/cluster.
func (n *Node) Cluster() api.Cluster {
	s := n.facts()
	speeds := n.refill.Speeds()
	c := api.Cluster{
		Node: n.cfg.Node, Region: n.cfg.Region, TimeMS: float64(time.Now().Add(n.cfg.WallAhead).UnixMicro()) / 1000, LeaseMS: n.cfg.Lease.Milliseconds(),
		ExpectedMembers: len(s.Members), ReachableMembers: n.refill.State.Load().Reachable, WantedVoters: s.WantedVoters,
		Policies: make(map[string]api.PolicyState), RefillPaused: s.RefillPaused,
		State: s.WaitsFor.State(), Ready: s.WaitsFor.State() == api.Ready, Store: n.storeState(), Stores: s.Stores,
		Coordinator: n.strict.Coordinator(), StrictUnavailable: findings.StrictUnavailable(s), Findings: n.findings.Findings(time.Now(), s),
		Members: make([]api.Member, len(s.Members)),
	}
	if _, spare, ok := findings.Voters(s); ok {
		c.SpareVoters = &spare
	}
	for p := range crdt.Policies {
		name := crdt.Policy(p).String()
		clock := milliseconds(time.Duration(n.refill.Reading(crdt.Policy(p))))
		c.Policies[name] = api.PolicyState{Speed: speeds[p], ClockMS: clock, OwnMS: clock / float64(max(1, len(s.Members)))}
	}
	for i := range s.Members {
		c.Members[i] = s.Members[i].Member
	}
	return c
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// SetRefillPaused stops the refill daemon of this node, or lets it go on: the readings that
// takes see stand still, while its clocks go on.
func (n *Node) SetRefillPaused(paused bool) {
	n.refill.Paused.Store(paused)
	n.log.Warn("refill daemon state changed", "paused", paused)
}

// Forget removes an unreachable member from the cluster, like POST /-/forget. Without a majority it needs force, because the other side
// of a partition may do the same. For a node that is not a member but has left values in the stores, it deletes those. Errors are of type *api.Refusal.
func (n *Node) Forget(node string, force bool) error { return n.membership.Forget(node, force) }

// gossipAddr is the address that gossip is bound to; "": none.
func (n *Node) gossipAddr() string {
	if n.cfg.Gossip == "" {
		return ""
	}
	return n.gossip.Addr()
}
