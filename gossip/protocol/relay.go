package protocol

import (
	"errors"
	"log/slog"
	"slices"
	"time"
)

// Which peers a change is sent to: rule 1 (send) and rule 3 (relay) of the package comment.

const (
	maxRecent    = 1 << 20 // limit on the items in Node.changes, which are kept for rule 3
	missedRounds = 4       // rounds without a frame, after which a peer counts as not heard
)

// change is a set of items that changed in this node's state at the same time.
type change struct {
	at   time.Time
	ids  []uint32
	from *peer // the peer that sent the change; nil for a local change or an audit repair
	sync bool  // the change arrived as part of a full sync that we requested
}

// drain collects the changes that were made on this node.
func (n *Node) drain(isRound bool) {
	if s, ok := n.cfg.State.(TimedState); ok {
		n.ids = s.DrainAt(n.ids[:0], n.now, isRound)
	} else {
		n.ids = n.cfg.State.Drain(n.ids[:0])
	}
	n.changed(n.ids, nil)
}

// changed records items that changed here. They are queued for peers at the next tick.
func (n *Node) changed(ids []uint32, from *peer) {
	if len(ids) > 0 {
		n.changes = append(n.changes, change{n.now, slices.Clone(ids), from, from != nil && from.syncRequest != 0})
	}
}

// queueChanges queues the changes since the last tick for all peers (rule 1). If any node has
// stopped hearing another one, it also queues again the changes that peers sent us during the last
// lease (rule 3).
func (n *Node) queueChanges() {
	linkLost := n.updateHeard()
	first := n.relayed
	if linkLost {
		first = 0
	}
	for _, p := range n.peers {
		for _, from := range p.relaysFrom() {
			if !n.reachUnknown(from, p) {
				q := p.relayPending[from]
				delete(p.relayPending, from)
				n.queueChange(p, change{at: q.since, ids: q.ids, from: from})
			}
		}
		for i, c := range n.changes[first:] {
			if first+i >= n.relayed || c.from != nil {
				n.queueChange(p, c)
			}
		}
		n.limitQueues(p)
	}
	items, keep := 0, len(n.changes)
	for keep > 0 && items <= maxRecent && (n.phase == Joining || n.now.Sub(n.changes[keep-1].at) <= n.cfg.Lease) {
		keep--
		items += len(n.changes[keep].ids)
	}
	clear(n.changes[:keep])
	n.changes = n.changes[keep:]
	n.relayed = len(n.changes)
}

// queueChange queues c for p, unless the peer that sent it to us sends it to p as well.
func (n *Node) queueChange(p *peer, c change) {
	switch from := c.from; {
	case from == p:
		return
	case from == nil || c.sync && p.syncID != 0: // always send: the change is local, or is from our sync and p may have synced without it
	case n.reachUnknown(from, p):
		if p.relayPending[from] == nil {
			p.relayPending[from] = &queue{}
		}
		p.relayPending[from].add(c.ids, c.at)
		return
	case p.hears[from] && from.hears[p]:
		return
	}
	if n.silent(p) {
		p.backlog.add(c.ids, c.at)
	} else {
		p.fresh.add(c.ids, c.at)
	}
}

// reachUnknown reports whether we have yet to learn whether p and the sender of a change (the
// parameter from) hear each other. It returns false if we no longer hear the sender. The sender may
// then have been cut off before its change reached p, and there is no information to wait for.
func (n *Node) reachUnknown(from, p *peer) bool {
	return n.hearsNow(from) && (from.hears == nil || p.hears == nil)
}

// limitQueues keeps the queues of p within maxQueued. If too many relayed changes are pending, they
// are dropped, because their senders most likely deliver them to p directly. If they do not, an
// audit repairs the difference.
func (n *Node) limitQueues(p *peer) {
	pending := 0
	for _, q := range p.relayPending {
		pending += len(q.ids)
	}
	if pending > maxQueued {
		n.drop(DropBacklog)
		clear(p.relayPending)
	}
	if p.queued() > maxQueued {
		n.drop(DropBacklog)
		p.droppedSince = p.waitingSince()
		p.fresh = queue{}
	}
	// A sync finishes first. If each overflow restarted it, a busy node would never get to the end.
	if !p.droppedSince.IsZero() && (!p.syncing || p.queued() > maxQueued) {
		p.queueAll(n.now)
	}
}

// updateHeard notes which peers we hear. It reports whether any node has stopped hearing another
// one since the last tick.
func (n *Node) updateHeard() bool {
	n.hears = make(bitset, (len(n.entries)+7)/8)
	for _, p := range n.peers {
		if n.hearsNow(p) {
			n.hears.set(p.index)
			n.noteHeard(p)
		} else if p.hears != nil {
			p.hears, n.linkLost = nil, true // we no longer know which members p hears
		}
	}
	linkLost := n.linkLost
	n.linkLost = false
	return linkLost
}

// hearsNow reports whether a frame of p arrived in the last rounds.
func (n *Node) hearsNow(p *peer) bool {
	return n.now.Sub(p.heardAt) <= min(missedRounds*n.heartbeatEvery(p)+p.rtt+n.cfg.RoundRegion, n.cfg.Lease/2)
}

// updateHears records which members p hears. It ignores the report for half a lease after a
// silence, because p needs time to hear all members again.
func (n *Node) updateHears(p *peer, members bitset) {
	if n.now.Sub(p.steadySince) < n.cfg.Lease/2 {
		return
	}
	if p.hears != nil && p.hearsRoster == n.rosterHash && slices.Equal(p.hearsBits, members) {
		return
	}
	p.hearsBits, p.hearsRoster = append(p.hearsBits[:0], members...), n.rosterHash
	hears := make(map[*peer]bool, len(n.peers))
	for _, q := range n.peers {
		if members.has(q.index) {
			hears[q] = true
		}
	}
	for q := range p.hears {
		n.linkLost = n.linkLost || !hears[q]
	}
	n.linkLost = n.linkLost || p.hears == nil
	p.hears = hears
}

// unpack merges items into the state, and returns the IDs of those that changed. After ErrNotYet,
// the peer must resend the items. After any other error they count as received, because they would
// only be rejected again.
func (n *Node) unpack(items []byte) (changed []uint32, err error) {
	if len(items) == 0 {
		return nil, nil
	}
	n.ids, err = n.cfg.State.Unpack(items, n.ids[:0])
	switch {
	case errors.Is(err, ErrNotYet):
		n.drop(DropNotYet)
	case err != nil:
		n.drop(DropRefused)
		n.log(slog.LevelWarn, "payload rejected", "err", err)
	}
	return n.ids, err
}
