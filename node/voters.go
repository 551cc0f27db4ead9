package node

import (
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/diagnostics/findings"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// A node cannot tell a restart from a scale-down, nor a first start from a partition. The setting gossip.voters tells it how large the cluster is
// meant to be. See "A cluster of a known size" in refill/DESIGN.md.

// voters returns gossip.voters, or 0 if it is not set or does not apply to this node.
func (n *Node) voters() int { return int(n.refill.Voters.Load()) }

func (n *Node) setVoters(count int) {
	if !n.cfg.NoVote && !n.isolated() {
		n.refill.Voters.Store(int64(count))
	}
}

// reachesOlder reports whether a reachable voter runs a release without gossip.voters. Dead members are never upgraded, so they do not count.
func (n *Node) reachesOlder() bool {
	a := n.refill.State.Load()
	return slices.ContainsFunc(n.members(), func(m gossip.Member) bool {
		return m.Version < peerapi.VotersSince && !m.NonVoter && a.Reaches(m.Node) && n.gossip.VersionKnown(m)
	})
}

// votersAdvice is the state of adviseVoters.
type votersAdvice struct {
	// delay is how long the advice must apply before it is logged. It is a minute after a restart, which may be part of an upgrade: the
	// setting cannot be added before that has ended.
	delay time.Duration
	since time.Time // when the advice last did not apply
	given bool
}

// adviseVoters warns once if strict limits run on several voters without gossip.voters.
func (n *Node) adviseVoters(now time.Time) {
	advice := &n.votersAdvice
	if advice.given {
		return
	}
	votes, _ := n.refill.State.Load().Votes()
	isUnset := n.voters() == 0 && !n.cfg.NoVote
	applies := isUnset && votes > 1 && n.HasStrict() && !n.reachesOlder()
	if !applies || advice.since.IsZero() {
		advice.since = now
	}
	if applies && now.Sub(advice.since) >= advice.delay {
		advice.given = true
		n.log.Warn("gossip.voters is not set, so each node that stops gives up its vote, and strict limits can come to depend on one disk; set it to the number of voting nodes in all regions")
	}
}

// firstStrictObstacle names the nodes for which the cluster's first strict limit will wait, or returns "".
func (n *Node) firstStrictObstacle() string {
	if !n.HasStrict() {
		return ""
	}
	s := n.memberFacts()
	s.Outage = outageFacts(n.strict.FirstLogWaitsFor())
	return findings.StrictUnavailable(s)
}
