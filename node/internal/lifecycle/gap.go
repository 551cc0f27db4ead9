package lifecycle

import (
	"strings"

	"github.com/openclaw/edge/gossip/protocol"
)

// A Gap names the sources of data that a node has not read. While the Gap of its Status is not the
// zero value, exports fail, lockouts are provisional, and the finding data_incomplete is reported.
// Package completeness adds what only exports need.
//
// The Gap of a Status needs no record of its own, because it follows from facts that last. The
// snapshots of a node without a copy are no copy either, so it needs the same sources after a
// restart. And it offers no copy to its peers, so they need those sources too.
type Gap struct {
	Stores    string // the names of this node's unread stores
	PeerStore bool   // a store that only other members have in their config
	Members   bool   // members that it knows
	Unmet     bool   // nodes that it has never met. Empty nodes cannot tell a new cluster from one whose only copy is there

	// Only for exports.
	Damaged    string // the nodes that have lost stored data, which no other copy has replaced
	Strict     bool   // it reaches no leader of strict limits
	Lagging    string // the members with which it could not catch up
	IsMinority bool   // those are half of the voters, or more
	Evicted    bool   // the quota's window has usage that was evicted, or is in overflow buckets
}

// AllowsBackup reports whether a backup succeeds despite the gap. It matters most while a node is
// down, so it needs only a majority, and no leader.
func (g Gap) AllowsBackup() bool { return g == Gap{Lagging: g.Lagging, Strict: g.Strict} }

// Exists reports whether the node lacks any source.
func (g Gap) Exists() bool { return g != Gap{} }

// Explain returns what the node lacks, and the steps that end that. Both are "" if it lacks nothing.
func (g Gap) Explain() (cause, remedy string) {
	var causes, remedies []string
	add := func(applies bool, cause, remedy string) {
		if applies {
			causes, remedies = append(causes, cause), append(remedies, remedy)
		}
	}
	add(g.Stores != "", "has not read the snapshots in "+g.Stores,
		"repair "+g.Stores+"; to give up a store that is gone for good or was never used, remove it from persist in the config of every node, and restart them")
	add(g.PeerStore, "has its data from members that have not read their store",
		"run openclaw-edge status for the store that those members lack")
	add(g.Members, "has not received the data of the other members",
		"check that this node reaches them; if one is gone for good, run: openclaw-edge forget NAME")
	add(g.Unmet, "has not met all nodes in gossip.voters and gossip.join, which may have some",
		"start those nodes, restore a backup, or lower gossip.voters and correct gossip.join")
	add(g.Damaged != "", "lacks stored data that was damaged or missing on "+g.Damaged,
		"start a member that has a copy; if there is none, restore a backup if you have one, and then run there: openclaw-edge snapshot --accept-loss")
	add(g.Lagging != "", "could not get the latest changes of "+g.Lagging,
		"start or reconnect "+g.Lagging+"; if a member is gone for good, run: openclaw-edge forget NAME")
	add(g.Strict, "reaches no leader of strict limits", "run openclaw-edge status for the reason")
	add(g.Evicted, "lacks keys of that window, whose usage was evicted or counted in overflow buckets",
		"raise the limit's max_buckets or --max-memory, so that later windows are whole; for a lifetime quota, then run: openclaw-edge snapshot --accept-loss")
	if causes == nil {
		return "", ""
	}
	return "this node " + strings.Join(causes, ", and "), strings.Join(remedies, "; ")
}

// Gap returns what the node lacked at the last Machine.Load.
func (s Status) Gap() Gap { return s.gap }

// updateGap sets Status.gap. Status.data must be up to date.
func (s *Status) updateGap(stored Stored, p Others) {
	var g Gap
	isUnreachable := p.Source == protocol.Unreachable
	if s.data != HasData {
		g.Stores = stored.Unread
		g.PeerStore = p.Unread&^stored.Former != 0
		isArriving := p.Source != protocol.NotNeeded && p.Source != protocol.Delivered && !isUnreachable
		g.Members = isArriving || isUnreachable && !stored.HasValues && !p.ReachesAll
		g.Unmet = p.LacksVoters
	}
	// Even a complete copy lacks what happened while the node was away. A minority may lack that too.
	isCurrent := p.HasSynced && p.HasMajority
	s.wasCurrent = s.wasCurrent || isCurrent && !p.MissesSeeds
	g.Members = g.Members || p.AwaitsSync || !s.wasCurrent && !isCurrent
	g.Unmet = (g.Unmet || !s.wasCurrent && p.MissesSeeds) && !stored.standsIn()
	s.gap = g
}
