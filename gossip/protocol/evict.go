package protocol

import (
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"
)

// An evicted member was removed automatically, not by an operator. If it returns, it joins again
// with its data and without its vote.
//
// Its entry has the state Forgotten, and "evicted UNIX_SECONDS" as its region, which is not a valid
// region name. Stored rosters have that form.
const evictedPrefix = "evicted "

// evictionLead is how far the counter of an eviction entry is above all other counters. The evicted
// member may restart behind a partition, which raises its own counter. If its new entry won over
// the eviction, the member would return with its old vote.
const evictionLead = 1 << 10

// evicted reports whether e is an eviction, and since when the member has been absent, if the entry
// says so.
func (e Entry) evicted() (since time.Time, ok bool) {
	text, marked := strings.CutPrefix(e.Region, evictedPrefix)
	if e.State != Forgotten || !marked {
		return time.Time{}, false
	}
	if seconds, err := strconv.ParseUint(text, 10, 40); err == nil && seconds > 0 {
		since = time.Unix(int64(seconds), 0)
	}
	return since, true
}

func (e Entry) isEvicted() bool {
	_, ok := e.evicted()
	return ok
}

// Evict removes another member, which keeps its data and may join again. When it does, absentSince
// is passed to its Config.Rejoin. absentSince may be zero.
func (n *Node) Evict(now time.Time, node string, absentSince time.Time) error {
	n.now = now
	p := n.byName[node]
	if p == nil {
		return fmt.Errorf("%w: %q", ErrUnknown, node)
	}
	e, next := p.Entry, n.roster.next()
	e.State, e.Counter = Forgotten, max(next, next+evictionLead)
	e.Region = evictedPrefix + strconv.FormatInt(max(0, absentSince.Unix()), 10)
	n.merge([]Entry{e})
	return nil
}

// evictsUs reports whether the roster es has a new eviction of this node. It returns false if es
// still lists a member that, according to this node's roster, an operator has forgotten.
func (n *Node) evictsUs(es []Entry) (evicted bool) {
	for _, e := range es {
		ours := n.roster[e.Node]
		if e.State == Joined && ours.State == Forgotten && !ours.isEvicted() && ours.compare(e) > 0 {
			return false
		}
		evicted = evicted || e.Node == n.cfg.Node && e.isEvicted() && e.compare(ours) > 0
	}
	return evicted
}

// acceptEviction prepares this node to join again after the eviction e, and reports whether it may.
func (n *Node) acceptEviction(e Entry) bool {
	since, _ := e.evicted()
	if e.Writer != n.cfg.Writer && !n.wasListed { // the evicted process had this node's name, but another data directory
		if n.phase == Joining {
			return true
		}
		since = time.Time{}
	}
	if n.cfg.Rejoin != nil && !n.cfg.Rejoin(since) {
		return false
	}
	n.log(slog.LevelWarn, "joining again with all data: the cluster removed this node while it was unreachable")
	n.rejoins++
	n.syncFromAll()
	return true
}

// syncFromAll fetches the state of each peer that may vote, one at a time. It is called after an
// eviction, for which the peers have dropped the changes that they had queued for this node. Asking
// one peer is not enough, because that peer may have been cut off too, and lack the same changes.
func (n *Node) syncFromAll() {
	for _, p := range n.peers {
		p.syncDue = p.mayVote()
	}
}
