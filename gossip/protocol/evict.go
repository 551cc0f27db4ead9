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
// region name. Stored rosters have that form. The number is the start of the absence if 270fc67 or
// an earlier release wrote the entry. It is now 0, and 1 for an expired node, which every release
// takes for an absence that is too long.
const (
	evictedPrefix = "evicted "
	evictedRegion = evictedPrefix + "0"
	expiredRegion = evictedPrefix + "1"
)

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

// mayReturn reports whether e is a former member that has not been expired. That includes a
// forgotten one, which keeps its data if it restarts before it learns of its removal.
func (e Entry) mayReturn() bool { return e.State != Joined && e.Region != expiredRegion }

// Evict removes another member, which keeps its data and may join again.
func (n *Node) Evict(now time.Time, node string) error {
	return n.evict(now, node, n.byName[node] != nil, evictedRegion)
}

// Expire keeps a former member from joining again with its data.
func (n *Node) Expire(now time.Time, node string) error {
	return n.evict(now, node, n.roster[node].mayReturn() && node != n.cfg.Node, expiredRegion)
}

func (n *Node) evict(now time.Time, node string, applies bool, region string) error {
	n.now = now
	if !applies {
		return fmt.Errorf("%w: %q", ErrUnknown, node)
	}
	e, next := n.roster[node], n.roster.next()
	e.State, e.Counter = Forgotten, max(next, next+evictionLead)
	e.Region = region
	n.merge([]Entry{e})
	return nil
}

// evictsUs reports whether the roster es has a new eviction of this node. It returns false if es
// still lists a member that, according to this node's roster, is expired or an operator has
// forgotten.
func (n *Node) evictsUs(es []Entry) (evicted bool) {
	for _, e := range es {
		ours := n.roster[e.Node]
		isGone := ours.State == Forgotten && (!ours.isEvicted() || ours.Region == expiredRegion)
		if e.State == Joined && isGone && ours.compare(e) > 0 {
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
