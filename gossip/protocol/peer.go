package protocol

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// peer is another member, and what is known about the link to it. When a node restarts, its new writer is a new peer, which
// has received nothing yet.
type peer struct {
	Entry
	index      int           // of its entry in the sorted roster
	interval   time.Duration // between two frames to it
	next       time.Time     // when to send the next one
	sentAt     time.Time     // of the last round in which it got one
	sentRoster uint64        // the hash of our roster then
	awaitsAck  bool          // since then, more than a heartbeat of it has arrived, or a frame was lost
	version    int           // that it announces
	more       bool          // the last packets had no room for everything: go on at the next tick

	// What its frames tell.
	received     acks           // which of them arrived
	newestAt     time.Time      // when the newest one arrived
	heardAt      time.Time      // when the last one arrived; zero: none from this writer yet
	steadySince  time.Time      // since when they have arrived without a break
	rosterHash   uint64         // of its roster
	founders     founders       // the clusters whose state it has; 0: its first sync is not done
	hears        map[*peer]bool // the peers whose frames it receives; nil: not known yet
	hearsBits    bitset         // from which hears was made
	hearsRoster  uint64         // the hash of the roster then
	syncing      bool           // it asks us for everything
	syncID       uint64         // of its newest sync request; 0: it never made one
	syncSince    time.Time      // when it made that request
	syncDue      bool           // see syncFromAll
	missedSync   bool           // we did not hear it when our sync ended, nor since
	refusedItems bool           // since our last audit it sent items that we could not take yet

	provenAt time.Time // send time of our newest frame that it received
	rtt      time.Duration
	skew     time.Duration // its wall clock minus ours
	measured bool          // rtt and skew are known

	// What we are to send it.
	fresh        queue            // changes since the last round, and those that were lost on the way
	backlog      queue            // what it missed while it was silent, or asked for
	large        queue            // items that do not fit into a packet
	relayPending map[*peer]*queue // changes from others, until we know whether it receives them directly
	scanSince    time.Time        // all items from the cursor on are to be sent, since this time; zero: they are not
	scanCursor   uint64           // of State.Scan
	seq          uint64           // of our newest frame to it
	inFlight     []sentFrame      // frames that it has not acknowledged yet
	losses       int              // losses in a row
	pausedUntil  time.Time        // it gets no items until then
	syncRequest  uint64           // we ask it for everything, by this id; 0: we do not
}

// bitset is a set of members, by their index in the roster: bit i%8 of byte i/8.
type bitset []byte

func (b bitset) has(i int) bool { return i/8 < len(b) && b[i/8]>>(i%8)&1 == 1 }
func (b bitset) set(i int)      { b[i/8] |= 1 << (i % 8) }

// newPeer spreads the first frames to all peers over a round. It continues the sequence numbers of all frames sent so far, as its writer may
// have been a peer before.
func (n *Node) newPeer(e Entry) *peer {
	interval := n.cfg.RoundWAN
	if e.Region == n.cfg.Region {
		interval = n.cfg.RoundRegion
	}
	offset := time.Duration(uint64(hashName(e.Node)) * uint64(interval) >> 32)
	return &peer{Entry: e, version: n.cfg.Announced(e), interval: interval, next: n.now.Add(offset), seq: n.seq, relayPending: make(map[*peer]*queue)}
}

// commonVersion is what both this node and p understand.
func (p *peer) commonVersion() int { return min(p.version, Version) }

func (p *peer) mayVote() bool { return !isNonVoter(p.Node, p.Writer) }

// queueAll queues all items for p.
func (p *peer) queueAll(now time.Time) {
	if since := p.waitingSince(); !since.IsZero() {
		now = since
	}
	p.fresh, p.backlog, p.large = queue{}, queue{}, queue{}
	p.scanSince, p.scanCursor = now, 0
}

// queued is how many items are listed for p.
func (p *peer) queued() int { return len(p.fresh.ids) + len(p.backlog.ids) + len(p.large.ids) }

// relaysFrom returns the peers whose changes are pending, always in the same order.
func (p *peer) relaysFrom() []*peer {
	return slices.SortedFunc(maps.Keys(p.relayPending), func(a, b *peer) int { return cmp.Compare(a.Writer, b.Writer) })
}

// syncServed reports whether p has acknowledged everything that it asked for.
func (p *peer) syncServed() bool {
	return p.syncing && p.scanSince.IsZero() && len(p.backlog.ids)+len(p.large.ids) == 0 &&
		!slices.ContainsFunc(p.inFlight, func(s sentFrame) bool { return len(s.ids) > 0 && s.queue != &p.fresh })
}

// streams is how many streams it has not acknowledged.
func (p *peer) streams() (n int) {
	for i := range p.inFlight {
		if p.inFlight[i].stream {
			n++
		}
	}
	return n
}

// waitingSince is the time of the oldest change that p has not acknowledged; zero: there is none.
func (p *peer) waitingSince() (oldest time.Time) {
	waiting := []time.Time{p.scanSince, p.fresh.since, p.backlog.since, p.large.since}
	for i := range p.inFlight {
		waiting = append(waiting, p.inFlight[i].since)
	}
	for _, t := range waiting {
		if !t.IsZero() && (oldest.IsZero() || t.Before(oldest)) {
			oldest = t
		}
	}
	return oldest
}
