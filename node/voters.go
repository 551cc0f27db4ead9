package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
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

// reloadVoters applies gossip.voters if the file has changed it, and returns a warning if a flag prevents that. Caller holds mu.
func (r *reloader) reloadVoters(c *config.Config) (warnings []string) {
	changed := c.Voters != r.applied.Voters
	r.applied.Voters = c.Voters
	switch {
	case changed && !r.node.cfg.VotersFixed:
		r.node.setVoters(c.Voters)
	case r.node.cfg.VotersFixed && c.Voters != 0 && c.Voters != r.node.cfg.Voters:
		warnings = append(warnings, fmt.Sprintf("gossip.voters: %d has no effect, because --voters or OPENCLAW_VOTERS sets it to %d; restart the node without them",
			c.Voters, r.node.cfg.Voters))
	}
	return warnings
}

// reloadJoin applies gossip.join if the file has changed it, and returns a warning if the node does not follow the file. Caller holds mu.
func (r *reloader) reloadJoin(c *config.Config) (warnings []string) {
	switch {
	case slices.Equal(c.Join, r.applied.Join):
		return nil
	case r.node.isolated():
		return []string{"gossip.join has no effect, because this node runs without a gossip address"}
	case r.joinFixed:
		return []string{"gossip.join has no effect, because --join or OPENCLAW_JOIN overrides it"}
	}
	r.applied.Join = c.Join
	r.node.gossip.SetSeeds(c.Join)
	return nil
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
