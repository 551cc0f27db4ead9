package findings

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/lifecycle"
)

// joinPatience is longer than a join takes, and than gossip remembers a single refused packet.
const joinPatience = 10 * time.Second

// The values of gossip.Obstacle.Cause, which package gossip describes.
const (
	causeSilent       = "silent"
	causeUnresolved   = "unresolved"
	causeOtherKey     = "other_key"
	causeOtherCluster = "other_cluster"
	causeNoUDP        = "no_udp"
	causeNoTCP        = "no_tcp"
	causePeerAddress  = "peer_address"
	causeOwnAddress   = "own_address"
)

// checkJoins reports the nodes that cannot join this one, or that it cannot join. Neither finding
// has an alert, because a healthy rollout may cause them.
func (d *diagnosis) checkJoins() {
	blocked := finding{id: "cannot_join", severity: warning, after: joinPatience}
	absent := finding{id: "not_joined", severity: warning, after: joinPatience + settling, isLogged: true}
	for _, group := range d.relevantObstacles() {
		f := &blocked
		if group[0].Cause == causeSilent || group[0].Cause == causeUnresolved {
			f = &absent
		}
		problem, action := d.explain(group)
		f.problem = strings.TrimPrefix(f.problem+"; "+problem, "; ")
		f.action = strings.TrimPrefix(f.action+"; "+action, "; ")
		for _, o := range group {
			if o.Node != "" && !slices.Contains(f.nodes, o.Node) {
				f.nodes = append(f.nodes, o.Node)
			}
		}
	}
	for _, f := range []finding{blocked, absent} {
		if f.problem != "" {
			d.add(f)
		}
	}
}

// relevantObstacles returns the obstacles that keep a node out, grouped by cause.
func (s *State) relevantObstacles() (groups [][]gossip.Obstacle) {
	isJoining := s.WaitsFor == lifecycle.Peers || s.WaitsFor == lifecycle.Admission
	isAlone := len(s.Members) == 1 && len(s.Join) > 0 && s.WantedVoters != 1
	expectsMore := isJoining || isAlone || len(s.where(func(m *Member) bool { return !m.NeverVotes })) < s.WantedVoters
	for _, o := range s.Obstacles {
		m := s.member(o.Node)
		switch {
		case m.Linked, s.isRepeated(o):
			continue
		case o.Cause == causeOtherKey:
			if s.Majority && !m.NeverVotes && slices.Contains(s.OtherKey, o.Node) { // see other_key
				continue
			}
		case o.Cause == causeOwnAddress && !s.Majority: // the members may all be listed, under addresses as private as this one
		case o.Node == "" && !expectsMore: // a spare address, or a second one of a member
			continue
		}
		i := slices.IndexFunc(groups, func(g []gossip.Obstacle) bool { return g[0].Cause == o.Cause })
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], o)
	}
	return groups
}

// isRepeated reports whether another obstacle says the same more exactly: with the port, or at the
// address in the join list.
func (s *State) isRepeated(o gossip.Obstacle) bool {
	return slices.ContainsFunc(s.Obstacles, func(other gossip.Obstacle) bool {
		host, _, _ := net.SplitHostPort(other.Addr)
		hasPort := o.Addr != "" && host == o.Addr && other.Cause == o.Cause
		isListed := o.Name == "" && other.Cause == causePeerAddress && other.Advertised == o.Addr
		return hasPort || isListed
	})
}

// explain returns the words for obstacles with the same cause.
func (s *State) explain(group []gossip.Obstacle) (problem, action string) {
	var places []string
	for _, o := range group {
		places = append(places, place(o))
	}
	first, where := group[0], list(places)
	switch first.Cause {
	case causeUnresolved:
		return "these names in the join list do not resolve: " + where, "correct gossip.join, or create the DNS records"
	case causeOtherKey:
		return "the gossip key differs between this node and " + where,
			"give the node that cannot join the gossip key of the cluster, then run openclaw-edge reload there"
	case causeOtherCluster:
		return fmt.Sprintf("the cluster name of %s is not %q, or that is not a gossip port", where, s.Cluster),
			"check the port in gossip.join; set the same cluster in all config files, and restart the node that cannot join"
	case causeNoUDP:
		problem = "UDP is blocked between this node and " + where + ", although TCP works"
		if !s.Majority && s.Advertise != "" { // responses to a ping go to the advertised address
			problem += ", or " + s.Advertise + " does not lead to this node"
		}
		return problem,
			fmt.Sprintf("open the gossip port for UDP in both directions; if it is open, check that %s leads to %s, or set --advertise there",
				cmp.Or(s.member(s.Node).Address, s.Advertise, "the address in its log"), s.Node)
	case causeNoTCP:
		return "TCP is blocked from this node to " + where + ", although UDP works", openTCP
	case causePeerAddress:
		return fmt.Sprintf("%s responds, but advertises %s, where this node does not reach it", places[0], first.Advertised),
			"set --advertise on " + first.Node + " to an IP address that all nodes reach; a name may resolve to a private address on its own machine"
	case causeOwnAddress:
		problem = s.Node + " advertises the private address " + first.Advertised
		if s.Advertise != "" && s.Advertise != first.Advertised {
			problem = s.Advertise + " resolves to the private address " + first.Advertised + " on its own machine"
		}
		return problem + ", and no response from " + where + " arrives there, although TCP works",
			"set --advertise on " + s.Node + " to an IP address that all nodes reach, and restart it; if they do reach this one, open the gossip port for UDP"
	default:
		return "a node is expected, but none responds at " + where,
			"start it, or wait until it has started; check that address and its --gossip, and open the gossip port for UDP and TCP; " +
				"if it is not needed, remove it from gossip.join and lower gossip.voters"
	}
}

// place names where an obstacle is, as the operator knows it.
func place(o gossip.Obstacle) string {
	name := cmp.Or(o.Node, o.Name)
	if name == "" || o.Addr == "" || name == o.Addr {
		return cmp.Or(name, o.Addr)
	}
	return name + " (" + o.Addr + ")"
}
