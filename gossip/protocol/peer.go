package protocol

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// peer is another member, and what is known about the link to it. When a node restarts, its new
// writer is a new peer, which has received nothing yet.
type peer struct {
	Entry
	index      int           // position of the peer's entry in the sorted roster
	interval   time.Duration // time between two frames to the peer
	next       time.Time     // when the next frame is due
	sentAt     time.Time     // time of the last round in which the peer was sent a frame
	sentRoster uint64        // hash of our roster at sentAt
	awaitsAck  bool          // since sentAt, the peer has sent more than a heartbeat, or one of its frames was lost
	version    int           // the Version that the peer announces; 0 if that is not known yet
	more       bool          // the last packets could not hold all queued items, so sending continues at the next tick

	// State learned from the peer's frames.
	received     acks           // which frames have arrived
	newestAt     time.Time      // when the frame with the highest sequence number arrived
	heardAt      time.Time      // when any frame last arrived; zero if none has come from this writer
	steadySince  time.Time      // since when frames have arrived without a break
	rosterHash   uint64         // hash of the peer's roster
	founders     founders       // the clusters whose state the peer has; 0 until its first sync is done
	hears        map[*peer]bool // the peers whose frames it receives; nil: not known yet
	hearsBits    bitset         // the bitset that hears was decoded from
	hearsRoster  uint64         // hash of our roster when hears was decoded
	syncing      bool           // the peer is requesting a full sync from us
	syncID       uint64         // ID of the peer's latest sync request; 0 if it never made one
	syncSince    time.Time      // when that request first arrived
	syncDue      bool           // see syncFromAll
	missedSync   bool           // the peer was unreachable when our sync ended, and has been since
	refusedItems bool           // since our last audit, the peer has sent items that we could not accept yet
	earlyAudit   *auditMessage  // its checksums, if they came before hears was known
	auditID      uint64         // ID of its audit whose digests we have sent, or 0
	report       report         // from its newest packet
	stores       *storeReport   // from the same packet as report; nil if it has a copy
	holdsSince   time.Time      // when report.holds last changed
	fetched      uint64         // the most items that a sync from it has delivered since the last one that finished

	catchUp catchUp

	provenAt time.Time // send time of our newest frame that the peer has acknowledged
	rtt      time.Duration
	minRTT   time.Duration
	skew     time.Duration // the peer's wall clock minus ours
	measured bool          // rtt and skew are known

	// Data to send to the peer.
	fresh        queue            // changes since the last round, and those that were lost on the way
	backlog      queue            // items that the peer missed while it was silent, or requested in a sync
	large        queue            // items that do not fit into a packet
	relayPending map[*peer]*queue // changes by sender, held until we know whether the peer receives them directly
	scanSince    time.Time        // when a scan began that queues all items from scanCursor on; zero if none is running
	scanCursor   uint64           // cursor for State.Scan
	serving      serving
	droppedSince time.Time // the oldest change that was dropped during the peer's sync, after which all items are queued again; or zero
	mayLackMore  bool      // when the peer appeared, a scan for another one was running, whose changes it could not inherit
	window       window
	seq          uint64      // sequence number of our newest frame to the peer
	inFlight     []sentFrame // frames that the peer has not acknowledged yet
	losses       int         // losses in a row
	pausedUntil  time.Time   // after repeated losses, no items are sent before this time
	syncRequest  uint64      // ID of the full sync that we are requesting from the peer, or 0
}

// bitset is a set of members, by their index in the roster: bit i%8 of byte i/8.
type bitset []byte

func (b bitset) has(i int) bool { return i/8 < len(b) && b[i/8]>>(i%8)&1 == 1 }
func (b bitset) set(i int)      { b[i/8] |= 1 << (i % 8) }

// newPeer returns the peer for a roster entry. Its first frame is delayed by an offset derived from
// its name, to spread frames over a round. Its sequence numbers start above all those used so far,
// because the same writer may have been a peer before.
func (n *Node) newPeer(e Entry) *peer {
	interval := n.cfg.RoundWAN
	if e.Region == n.cfg.Region {
		interval = n.cfg.RoundRegion
	}
	offset := time.Duration(uint64(hashName(e.Node)) * uint64(interval) >> 32)
	version, _ := n.cfg.Announced(e.Node, e.Writer)
	return &peer{Entry: e, version: version, interval: interval, next: n.now.Add(offset), seq: n.seq,
		window: firstWindow, relayPending: make(map[*peer]*queue)}
}

func (p *peer) mayVote() bool { return !isNonVoter(p.Node, p.Writer) }

// queueAll queues all items for p.
func (p *peer) queueAll(now time.Time) {
	if since := p.waitingSince(); !since.IsZero() {
		now = since
	}
	p.fresh = queue{}
	p.backlog = queue{}
	p.large = queue{}
	p.scanSince, p.scanCursor = now, 0
	p.serving = serving{since: now, advancedAt: now}
	underWay := p.owed() // the sync waits for these items too
	p.serving.scanned, p.serving.total = underWay, underWay
	p.droppedSince, p.mayLackMore = time.Time{}, false
}

// queued returns the number of items in p's queues.
func (p *peer) queued() int { return len(p.fresh.ids) + len(p.backlog.ids) + len(p.large.ids) }

// relaysFrom returns the peers whose changes are pending, always in the same order.
func (p *peer) relaysFrom() []*peer {
	return slices.SortedFunc(maps.Keys(p.relayPending), func(a, b *peer) int { return cmp.Compare(a.Writer, b.Writer) })
}

// streams returns the number of streams that p has not acknowledged.
func (p *peer) streams() (n int) {
	for i := range p.inFlight {
		if p.inFlight[i].stream {
			n++
		}
	}
	return n
}

// waitingSince returns the time of the oldest change that p has not acknowledged, or the zero time
// if there is none.
func (p *peer) waitingSince() (oldest time.Time) {
	waiting := []time.Time{p.scanSince, p.droppedSince, p.fresh.since, p.backlog.since, p.large.since}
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
