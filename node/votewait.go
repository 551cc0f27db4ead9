package node

import (
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

// voteWait keeps a starting node from being ready until it counts for the majorities of the refill clock and of strict limits. An orchestrator
// stops an old node as soon as a new one is ready, so the new one must have taken its place by then. A node waits only once.
type voteWait struct {
	over    atomic.Bool
	blocked atomic.Bool // there is no majority, so the node is not ready anyway; the wait continues when there is one

	// Only Node.tick uses the following fields.
	began      time.Time // the start of the wait; zero until it starts, and set again when blocked is cleared
	possibleAt time.Time // the last time at which this node could still get a vote
}

// followVoteWait ends the wait once this node has its votes, or cannot get them.
func (n *Node) followVoteWait(now time.Time) {
	w, a := &n.voteWait, n.refill.State.Load()
	if w.over.Load() || !n.CaughtUp() {
		return
	}
	if w.blocked.Load() && n.lacksMajority() {
		return
	}
	if w.blocked.Swap(false) || w.began.IsZero() {
		w.began, w.possibleAt = now, now
	}
	votes := a.Majority && a.HasVote(n.cfg.Node)
	// A dead member's vote can be taken over only if its gossip version is known, and only a peer can report that version. After three leases without a
	// report, stop waiting for one.
	versionKnown := func(m gossip.Member) bool { return now.Sub(w.began) > 3*n.cfg.Lease || n.gossip.VersionKnown(m) }
	if votes && n.strict.CanGetVote() || !votes && a.CanGrantVotes(versionKnown) {
		w.possibleAt = now
	}
	grace := max(2*time.Second, 10*n.cfg.RoundWAN) // the time needed to learn who the voters are, or to elect a coordinator
	most := 30*time.Second + 10*n.cfg.Lease        // the time needed to copy the strict state and to replace several dead voters
	switch {
	case n.cfg.NoVote && a.Majority:
		w.over.Store(true)
	case votes && (!n.HasStrict() || n.strict.Counts()):
		w.over.Store(true)
	case now.Sub(w.possibleAt) > grace && n.lacksMajority():
		w.blocked.Store(true)
	case now.Sub(w.possibleAt) > grace:
		w.over.Store(true)
	case now.Sub(w.began) > most:
		n.log.Warn("reporting ready without a vote; check the disks of the voters and the links to them before you stop another node", "waited", most)
		w.over.Store(true)
	}
}

// lacksMajority reports whether the node has quorum limits that have stopped refilling because it has no majority.
func (n *Node) lacksMajority() bool {
	return n.refill.RefillStopped(crdt.Quorum) && n.Uses(crdt.Quorum)
}
