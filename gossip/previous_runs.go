package gossip

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/openclaw/edge/gossip/protocol"
)

// A run is the life of one node process. A node that restarts under a new name finds its earlier
// run in the saved roster, the list of members. If that run was the only voter, no majority is left
// to remove it, so the node removes it itself. The node does not adopt the old name, because two
// clones of a disk would then share a vote.

// ownRuns returns the writer IDs of the earlier node processes (runs) that used this data directory.
func (r *runner) ownRuns(saved savedRoster) []uint64 {
	if len(saved.runs) > 0 {
		return saved.runs
	}
	// Rosters from before d343fc4 have no runs, so infer the previous run. A node saves the versions
	// of all members except itself, so the only member without a saved version is that run. If no
	// versions were saved at all, the member must also have the newest entry in the roster.
	var joined, unannounced []protocol.Entry
	var top uint64
	hasVersions := false
	for _, e := range saved.entries {
		_, announced := r.versions.get(e.Node)
		top, hasVersions = max(top, e.Counter), hasVersions || announced
		if e.State != Joined {
			continue
		}
		joined = append(joined, e)
		if !announced {
			unannounced = append(unannounced, e)
		}
	}
	if len(unannounced) == 1 && (hasVersions || len(joined) == 1 && joined[0].Counter == top) {
		return []uint64{unannounced[0].Writer}
	}
	return nil
}

// predecessors returns the other members that may vote, provided that all of them are earlier
// processes that used this data directory, and that this node has heard from none of them. Caller
// holds mu.
func (r *runner) predecessors(v *View) (all []Member) {
	for _, m := range v.Members {
		if m.Node == v.Self || m.NonVoter {
			continue
		}
		if !slices.Contains(r.earlierRuns, m.Writer) || !m.HeardAt.IsZero() {
			return nil
		}
		all = append(all, m)
	}
	return all
}

// succeed removes the members that are earlier processes of this node under another name, if they
// are gone and the join list names no other node. It is called repeatedly, because DNS and the
// other members can take a while to notice a crash.
func (j *joiner) succeed(ctx context.Context) {
	var old []Member
	j.step(func(n *protocol.Node, _ time.Time) {
		if len(j.earlierRuns) > 0 {
			old = j.predecessors(n.View())
		}
	})
	responds := func(m Member) bool {
		a, err := netip.ParseAddrPort(m.Addr)
		return err == nil && !j.isOurs(m.Addr) && j.responds(ctx, memberName(m.Node, m.Writer), a)
	}
	if len(old) == 0 || slices.ContainsFunc(old, responds) {
		j.endSuccession()
		return
	}
	othersReach := func(m Member) bool {
		_, live := j.liveNode(m.Node, m.Writer)
		return live && !j.isOurs(m.Addr)
	}
	cfg := &j.g.cfg
	nonVoter := cfg.Writer == NonVoterWriter(cfg.Node, uint32(cfg.Writer))
	if nonVoter || slices.ContainsFunc(old, othersReach) || !j.joinsOnlyItself(ctx) || ctx.Err() != nil {
		return
	}
	j.step(func(n *protocol.Node, now time.Time) {
		old = j.predecessors(n.View())
		for _, m := range old {
			_ = n.Evict(now, m.Node) // cannot fail, because m is a member
		}
	})
	for _, m := range old {
		cfg.Logger.Info("taking over from the only voter, which used this data directory under another name", "previous", m.Node)
	}
}

// endSuccession stops this node from removing the earlier processes that used its data directory.
// They count as ordinary members from now on, even after a restart.
func (r *runner) endSuccession() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.earlierRuns) > 0 {
		r.earlierRuns, r.unsaved = nil, r.roster != nil
		r.wakeSaver()
	}
}

// joinsOnlyItself reports whether every entry of the join list leads to this node.
func (j *joiner) joinsOnlyItself(ctx context.Context) bool {
	replies := map[netip.AddrPort]reply{}
	for _, e := range j.g.resolveSeeds(ctx, j.seeds()) {
		for _, a := range e.addrs {
			if j.isOurs(a.String()) || j.responds(ctx, memberName(j.g.cfg.Node, j.g.cfg.Writer), a) {
				replies[a] = fromSelf
			}
		}
		if addrs, own := bestFamily(e.addrs, func(a netip.AddrPort) reply { return replies[a] }); own == 0 || own < len(addrs) {
			return false
		}
	}
	return true
}

// responds is ping with a second attempt, as a packet may be lost.
func (r *runner) responds(ctx context.Context, name string, a netip.AddrPort) bool {
	for range 2 {
		if r.ping(ctx, name, a) {
			return true
		}
	}
	return false
}
