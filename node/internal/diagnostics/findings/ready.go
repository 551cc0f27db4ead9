package findings

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
)

// NotReady says why a node is not ready, and what to do.
func NotReady(s *State) string {
	f := s.notReady()
	return f.String()
}

func (s *State) notReady() finding {
	f := finding{id: "not_ready", severity: info, problem: s.WaitsFor, nodes: []string{s.Node}, isLogged: true}
	switch s.Readiness {
	case api.NoMajority:
		if s.isResuming() {
			return s.resuming()
		}
		return s.noMajority()
	case api.OtherLimits:
		f.severity = critical
		f.action = "it keeps enforcing its previous limits; if it runs an older release than the other nodes, upgrade it"
	case api.Joining, api.Syncing:
		f.problem = string(s.Readiness) + ": " + s.WaitsFor
		if strings.Contains(s.WaitsFor, "; ") { // gossip knows the cause, and has added what to do
			f.severity = warning
			break
		}
		unreached := s.where(func(m *Member) bool { return !m.isAlive() && !m.NeverVotes && (m.Linked || !m.Replaced) })
		unreached = slices.DeleteFunc(unreached, func(node string) bool { return node == s.Node }) // it is listed before its first tick
		if len(unreached) > 0 {
			f.problem += "; this node has not reached " + s.describe(unreached)
		}
		f.action = "a start takes a few seconds; if this lasts, " + s.checkAddresses(unreached) +
			"check that its --join, gossip key and cluster name match those of the other nodes, " +
			"and that the network carries UDP and TCP to them, with packets of 1,280 bytes"
	}
	return f
}

// isResuming reports whether the node seems to miss peers only because it was paused itself.
func (s *State) isResuming() bool {
	missesPeers := slices.ContainsFunc(s.Members, func(m Member) bool { return !m.isAlive() })
	return s.Paused > 0 && (missesPeers || !s.Majority || s.Outage != nil)
}

func (s *State) resuming() finding {
	return finding{
		id: "paused", severity: warning, nodes: []string{s.Node}, isBrief: true,
		problem: fmt.Sprintf("this node was paused for %v, and is reconnecting to its peers", s.Paused.Round(time.Second)),
		action:  "wait a few seconds; if it happens again, look for a suspended machine, swapping or a CPU limit",
	}
}

// noMajority names the members without which there is no majority.
func (s *State) noMajority() finding {
	f := finding{id: "no_majority", severity: critical, alert: "OpenClawClusterSplit"}
	votes := s.where(func(m *Member) bool { return m.Voter })
	missing := s.where(func(m *Member) bool { return m.Voter && !m.isAlive() })
	mayVote := s.where(func(m *Member) bool { return !m.NeverVotes && !m.Voter && !m.Replaced && !m.Linked })
	switch {
	case !slices.ContainsFunc(s.Members, func(m Member) bool { return !m.NeverVotes }):
		f.problem = "no majority: all members have gossip.vote: false"
		f.action = "start a node that votes, or check that --join and the gossip key match those of the other nodes"
	case len(missing) > 0:
		f.nodes = slices.Concat(missing, mayVote)
		f.problem = fmt.Sprintf("no majority: %d of %d votes are missing (%s)%s", len(missing), len(votes), list(missing), s.inRegions(missing))
		if len(mayVote) > 0 {
			f.problem += fmt.Sprintf(", as are members that may have a vote (%s)", list(mayVote))
		}
		f.action = fmt.Sprintf("either they are down or this node%s is cut off, so send traffic to another region; %s",
			s.inRegions([]string{s.Node}), s.recoverMissing(f.nodes))
	case len(mayVote) > 0: // after a clean stop, the node does not know which members vote
		f.nodes = mayVote
		f.problem = fmt.Sprintf("no majority: this node has not reached %s since it started", s.describe(mayVote))
		f.action = "check that --join and the gossip key match; " + s.recoverMissing(mayVote)
	default:
		f.problem = "no majority: this node has not reached any other node yet"
		f.action = "if this lasts more than a few seconds, check that its --join and gossip key match those of the other nodes"
	}
	if s.StopsRefill {
		f.problem += ", so quorum limits do not refill on this node"
	}
	if len(s.OtherKey) > 0 {
		f.action = s.OtherKey[0] + " uses a different gossip key: " + correctKeys
	}
	return f
}
