package election

import "slices"

// Way says how a request reaches the coordinator.
type Way uint8

// The ways.
const (
	Wait    Way = iota // a coordinator may be ready soon
	Fail               // no majority is reachable
	Local              // this node is the coordinator
	Direct             // send it to the coordinator
	Relayed            // send it to a peer that reaches the coordinator
)

// Route is where a request goes.
type Route struct {
	Way  Way
	Term Term
	To   Member // for Direct and Relayed
}

// Route returns where a request goes now.
func (n *Node) Route() Route {
	s := &n.status
	route := Route{Term: s.Term}
	via, relayed := n.relay()
	switch {
	case n.Decides():
		route.Way = Local
	case s.Relays && n.reachable(s.Term.Node).Serving:
		route.Way = Direct
		route.To, _ = n.member(s.Term.Node)
	case s.Relays || s.Working:
	case relayed:
		route.Way, route.To = Relayed, via
	case n.cluster.Blocked, n.now.Sub(n.startedAt) >= Silence && !isMajority(s.Voters, n.stores) && !isMajority(n.clusterVoters(), n.stores):
		route.Way = Fail
	}
	return route
}

// relay returns a peer that reaches the coordinator.
func (n *Node) relay() (Member, bool) {
	if n.status.Term.Node == n.self.ID {
		return Member{}, false
	}
	for _, m := range n.cluster.Members {
		if s := n.reachable(m.ID); s != nil && s.Term == n.status.Term && s.Relays && n.agrees(s) {
			return m, true
		}
	}
	return Member{}, false
}

// Decides tells whether this node may make decisions.
func (n *Node) Decides() bool { return n.status.Serving && n.status.Working }

// Confirms tells whether a decision of a term is confirmed, given the informed nodes that have stored it in that term. The coordinator is
// one of its holders only while it has accepted no higher term.
func (n *Node) Confirms(t Term, stored []ID) bool {
	return t == n.status.Term && isMajority(n.status.Voters, func(id ID) bool { return slices.Contains(stored, id) })
}

// Replicas returns the peers that should store a decision.
func (n *Node) Replicas() (all []Member) {
	for _, m := range n.cluster.Members {
		if m.ID != n.self.ID && slices.Contains(n.status.Voters, m.ID) && n.reaches(m.ID) {
			all = append(all, m)
		}
	}
	return all
}
