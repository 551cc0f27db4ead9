package protocol

import "time"

// A catch-up proves that this node has every change that a peer had made by some time. It is a sync
// request with an even ID, which the peer reports as done once the changes that it had queued for
// this node are acknowledged. An odd ID requests all items, and so does any ID for a peer of
// MinVersion.
//
// The queues hold only the changes of runs that are still there. So the first catch-up with a voter
// requests all items, and so does the next one after a run has vanished or an audit became due early.
//
// A run that stops cannot be asked later. It tells each peer that has acknowledged its last change
// so, in the section kindHandover.

const (
	handoverVersion = 15 // the first Version that sends kindHandover
	quietFrames     = 64 // a lost stream is repeated within this many frames
)

// catchUp is the state of this node's catch-ups with a peer.
type catchUp struct {
	CatchUp
	wantedAt time.Time // of the latest call of Node.CatchUp
	request  uint64    // ID of the request that is under way, or 0
	askedAt  time.Time // when that was made
	needsAll bool      // the peer may have changes that this node lacks, and that nobody has queued for it

	stoppingAt time.Time // see NoteStopping
	busyAt     time.Time // when the peer last sent more than a heartbeat, or one of its frames was lost
}

// CatchUp is how far this node is known to have the changes of a member's run.
type CatchUp struct {
	CaughtUpTo    time.Time // it has those from before this time
	AdvancedAt    time.Time // when a sync from the member, or the member's own load, last advanced
	HasHandedOver bool      // the run has stopped, and this node has all its changes
}

// CatchUp makes Member.CaughtUpTo reach now, if the run with this writer ID responds. With all, that
// also covers what the run has received from others.
func (n *Node) CatchUp(now time.Time, writer uint64, all bool) {
	for _, p := range n.peers {
		if p.Writer == writer {
			p.catchUp.wantedAt = now
			if all {
				p.doubt()
			}
		}
	}
}

// doubt makes the next catch-up with p request all items.
func (p *peer) doubt() {
	c := &p.catchUp
	c.needsAll = true
	if c.request%2 == 0 {
		c.request = 0
	}
}

// doubtAll leaves out non-voters, of which there can be hundreds.
func (n *Node) doubtAll() {
	for _, p := range n.peers {
		if p.mayVote() {
			p.doubt()
		}
	}
}

// tickCatchUp makes a request if one is wanted. Callers that come meanwhile share the next one,
// because a new request starts over.
func (n *Node) tickCatchUp(p *peer) {
	c := &p.catchUp
	isBusy := c.request != 0 || p.syncRequest != 0
	mayHaveMoreSoon := n.silent(p) || p.report.holds == holdsArriving
	if isBusy || mayHaveMoreSoon || !c.wantedAt.After(c.CaughtUpTo) {
		return
	}
	c.request, c.askedAt = uint64(n.now.UnixNano())&^3|2, n.now
	if c.needsAll || n.hasMore(p) {
		c.request |= 1
	}
	c.needsAll = false
	p.next = n.now
}

// abandonCatchUp makes way for another sync request.
func (p *peer) abandonCatchUp() {
	c := &p.catchUp
	c.needsAll = c.needsAll || c.request%2 == 1
	c.request = 0
}

// noteProgress compares the newest report of p with the one before it.
func (n *Node) noteProgress(p *peer, old report) {
	if p.report.items > old.items || p.report.progress > old.progress {
		p.catchUp.AdvancedAt = n.now
	}
}

// catchUpDone handles a frame that reports a sync as done. With another roster, p may know of a run
// that this node would not ask.
func (n *Node) catchUpDone(p *peer, f *frame) {
	if c := &p.catchUp; f.syncDone == c.request && f.rosterHash == n.rosterHash {
		c.request = 0
		c.CaughtUpTo, c.AdvancedAt = c.askedAt, n.now
	}
}

// serveSync answers a new sync request of p.
func (n *Node) serveSync(p *peer) {
	if p.syncID%2 == 1 || p.mayLackMore || !p.droppedSince.IsZero() {
		p.queueAll(n.now)
		return
	}
	n.drain(false)
	n.queueChanges()
	p.backlog.add(p.fresh.ids, p.fresh.since) // peer.owed counts the backlog, to which later changes are not added
	p.fresh = queue{}
	for i := range p.inFlight {
		if s := &p.inFlight[i]; s.queue == &p.fresh {
			s.queue = &p.backlog
		}
	}
	owed := p.owed()
	p.serving = serving{since: n.now, advancedAt: n.now, scanned: owed, total: owed, isCounted: true}
	if !p.droppedSince.IsZero() { // queueChanges has just overflowed
		p.queueAll(n.now)
	}
	p.next = n.now
}

// hasHandedOver reports whether this node is stopping, and p has acknowledged all its changes.
func (n *Node) hasHandedOver(p *peer) bool {
	if n.leaveAt.IsZero() || n.load.data == ReadingData {
		return false
	}
	since := p.waitingSince()
	hasBacklog := p.mayLackMore || !p.scanSince.IsZero() || p.owed() > 0 // a new peer's is older than its time says
	return !hasBacklog && (since.IsZero() || since.After(n.leaveAt))
}

// NoteStopping records that a run makes no more changes. One that does not send kindHandover has
// then handed over when it has seen all acknowledgements, and still sends only heartbeats.
func (n *Node) NoteStopping(now time.Time, writer uint64) {
	for _, p := range n.peers {
		if p.Writer == writer && p.commonVersion() < handoverVersion && p.catchUp.stoppingAt.IsZero() {
			p.catchUp.stoppingAt = now
		}
	}
}

// noteQuiet implements NoteStopping. It follows each frame of p.
func (n *Node) noteQuiet(p *peer, isHeartbeat bool) {
	c, missing := &p.catchUp, p.received.missing
	if !isHeartbeat {
		c.busyAt = n.now
	}
	if c.stoppingAt.IsZero() {
		return
	}
	hasGap := len(missing) > 0 && p.received.newest-missing[len(missing)-1] < quietFrames
	isQuiet := p.provenAt.After(c.stoppingAt) && p.provenAt.After(c.busyAt) && !hasGap
	if isQuiet && p.report.holds != holdsArriving {
		c.HasHandedOver = true
	}
}
