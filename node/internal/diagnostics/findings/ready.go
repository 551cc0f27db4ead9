package findings

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/lifecycle"
)

// NotReady says why a node is not ready, and what to do.
func NotReady(s *State) string {
	f := s.notReady()
	return f.String()
}

// waits has the words for the reasons that come without State.Detail.
var waits = map[lifecycle.Reason]string{
	lifecycle.Exit:          "leaving the cluster",
	lifecycle.Peers:         "looking for other nodes",
	lifecycle.RefillClock:   "waiting for the refill clock",
	lifecycle.JWTKeys:       "fetching the keys of the JWT issuer",
	lifecycle.Voters:        "looking for the members that vote",
	lifecycle.FirstMajority: "waiting for a majority",
	lifecycle.StrictState:   "copying the state of strict limits",
	lifecycle.Vote:          "waiting for a vote",
}

func (s *State) notReady() finding {
	f := finding{id: "not_ready", severity: info, problem: cmp.Or(s.Detail, waits[s.WaitsFor]), nodes: []string{s.Node}, isLogged: true}
	if state := s.WaitsFor.State(); state == api.Joining || state == api.Syncing {
		f.problem = string(state) + ": " + f.problem
	}
	isLoading := s.WaitsFor == lifecycle.Stores || s.WaitsFor == lifecycle.PeerData && (s.IsReceiving || s.IsStalled)
	if isLoading {
		return s.loading(f)
	}
	switch s.WaitsFor {
	case lifecycle.Majority:
		if s.isResuming() {
			return s.resuming()
		}
		return s.noMajority()
	case lifecycle.Limits:
		f.severity = critical
		f.action = "it keeps enforcing its previous limits; if it runs an older release than the other nodes, upgrade it"
	case lifecycle.Admission: // gossip has said what to do
		f.severity = warning
	case lifecycle.JWTKeys:
		f.action = "if this lasts, check that this node reaches the issuer in the jwt section of its config"
	case lifecycle.Vote:
		f.problem += fmt.Sprintf(", and taking over that of an unreachable member takes about %v", 3*s.Lease)
		s.adviseOnGossip(&f)
	case lifecycle.Peers, lifecycle.PeerData, lifecycle.RefillClock, lifecycle.Voters, lifecycle.FirstMajority, lifecycle.StrictState:
		s.adviseOnGossip(&f)
	}
	return f
}

// loading completes the finding of a node that reads its stores, or the data of a peer.
func (s *State) loading(f finding) finding {
	if !s.IsStalled {
		f.action, f.isLogged = "wait until this node is ready before you stop another one", false
		return f
	}
	stalled := finding{
		id: "load_stalled", severity: critical, alert: "OpenClawLoadStalled", nodes: f.nodes,
		problem: f.problem + ", and nothing more arrives, so this node decides without all its data",
		action:  "keep the other nodes running; check that they can open TCP connections to this node's gossip port, and that it can apply their limits",
	}
	if s.WaitsFor == lifecycle.Stores {
		stalled.action = "keep the other nodes running; check this node's disk"
	}
	return stalled
}

// adviseOnGossip completes the finding of a starting node that waits for its peers.
func (s *State) adviseOnGossip(f *finding) {
	unreached := s.where(func(m *Member) bool { return !m.isAlive() && !m.NeverVotes && (m.Linked || !m.Replaced) })
	unreached = slices.DeleteFunc(unreached, func(node string) bool { return node == s.Node }) // it is listed before its first tick
	if len(unreached) > 0 {
		f.problem += "; this node has not reached " + s.describe(unreached)
	}
	f.action = "a start takes a few seconds; if this lasts, " + s.checkAddresses(unreached) +
		"check that its --join, gossip key and cluster name match those of the other nodes, " +
		"and that the network carries UDP and TCP to them, with packets of 1,280 bytes"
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
		f.action = "either they are down or this node is cut off; " + s.recoverMissing(f.nodes)
		if region := s.inRegions([]string{s.Node}); region != "" {
			f.action = "either they are down or this node" + region + " is cut off, so send traffic to another region; " + s.recoverMissing(f.nodes)
		}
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
