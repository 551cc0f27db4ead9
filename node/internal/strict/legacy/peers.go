package legacy

import (
	"context"
	"maps"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
)

const (
	pollInterval = 200 * time.Millisecond
	silence      = time.Second // the time without a response after which a peer counts as unreachable
)

// peer is what this node knows of one run of a member.
type peer struct {
	status      status
	polling     bool
	polled      bool // at least one call to the peer has finished
	polledAt    time.Time
	respondedAt time.Time
}

func (b *Bridge) peer(writer uint64) *peer {
	if b.peers[writer] == nil {
		b.peers[writer] = new(peer)
	}
	return b.peers[writer]
}

// survey combines the member list with the statuses of the reachable members.
func (b *Bridge) survey() *survey {
	s := &survey{self: b.report(), hasLog: b.own.HasLog}
	current := map[uint64]bool{}
	for _, known := range b.cfg.Peers.View().Known {
		if known.State == gossip.Left {
			s.left = append(s.left, known.Node)
		}
		if known.State != gossip.Joined {
			continue
		}
		m := &member{Member: known, id: idOf(known.Node), waived: b.waived[known.Writer]}
		m.votes, m.replaced = b.own.Votes.HasVote(m.Node), b.own.Votes.IsReplaced(m.Node)
		m.older = !peerapi.Supports(known, peerapi.RaftLogSince, peerapi.AssumeNewer(b.cfg.Peers.VersionKnown))
		m.tooOld = m.older && !peerapi.Supports(known, peerapi.StrictUpgradesSince, peerapi.AssumeOlder)
		p := b.peers[m.Writer]
		switch {
		case m.id == b.id:
			m.status = &s.self
		case p != nil && time.Since(p.respondedAt) < silence:
			m.status = &p.status
		}
		current[m.Writer] = true
		s.members = append(s.members, m)
	}
	maps.DeleteFunc(b.peers, func(writer uint64, _ *peer) bool { return !current[writer] })
	return s
}

// waiveReplaced records the voters that have lost their vote while unreachable, so that a takeover
// does not wait for them. It is called only while no limit is strict. They then hold no strict
// decisions, and there is no coordinator that would remove them from the list of voters.
func (b *Bridge) waiveReplaced() {
	clear(b.waived)
	for _, m := range b.cfg.Peers.View().Members {
		if b.own.Votes.IsReplaced(m.Node) {
			b.waived[m.Writer] = true
		}
	}
}

// asks reports whether this node needs a member's status. Upgraded members matter only until the
// first log.
func (b *Bridge) asks(m *member) bool {
	if m.id == b.id || m.tooOld {
		return false
	}
	return m.older || b.saved.isElected() || b.own.Founder && !b.saved.exists()
}

func (b *Bridge) poll(ctx context.Context, s *survey) {
	for _, m := range s.members {
		if !b.asks(m) {
			continue
		}
		p := b.peer(m.Writer)
		interval := pollInterval
		if b.takeover.awaits(m) {
			interval /= 10
		}
		if p.polling || time.Since(p.polledAt) < interval {
			continue
		}
		p.polling, p.polledAt = true, time.Now()
		b.tasks.Go(func() { b.call(ctx, m, p) })
	}
}

// call exchanges statuses with an older node. An upgraded one gets an empty request, and responds
// with its report.
func (b *Bridge) call(ctx context.Context, m *member, p *peer) {
	var request []byte
	if m.older {
		b.mu.Lock()
		own := b.statusFor(&p.status)
		b.mu.Unlock()
		request = b.encode(own)
	}
	ctx, cancel := context.WithTimeout(ctx, max(silence/2, 3*m.RTT))
	defer cancel()
	var heard status
	response, err := b.cfg.Peers.Call(ctx, m.Member, peerapi.MethodElectionStatus, request)
	if err == nil {
		heard, err = b.decode(response)
	}

	defer b.cfg.Wake()
	b.mu.Lock()
	defer b.mu.Unlock()
	p.polling, p.polled = false, true
	if err == nil {
		p.respondedAt = time.Now()
		b.hear(p, heard, m.older)
	}
}

// encode sets the clock and the floor of a status, and encodes it. The caller must not hold mu.
func (b *Bridge) encode(s status) []byte {
	s.clock, s.floor = b.cfg.Clock.SteadyNow(), b.cfg.Floor()
	return s.encode()
}

// decode decodes a status, and advances the strict clock to the sender's reading. The caller must
// not hold mu.
func (b *Bridge) decode(message []byte) (status, error) {
	s, err := decodeStatus(message)
	if err == nil {
		b.cfg.Clock.SetSteady(s.clock)
	}
	return s, err
}

func (b *Bridge) hear(p *peer, s status, older bool) {
	if s.serial > p.status.serial {
		p.status = s
	}
	if s.term.compare(b.saved.term) > 0 {
		b.saved.term = s.term
	}
	for _, h := range s.histories() {
		if h.isElected() || !older { // an older node may only be echoing the voter list that a failed founder sent it
			b.saved.learn(h)
		}
	}
}

// findCoordinator returns the route that an older node would take.
func (b *Bridge) findCoordinator(s *survey) Advice {
	advice := Advice{Term: b.saved.term.number}
	var highest term
	for _, m := range s.reachableOlder() {
		if m.status.term.compare(highest) > 0 {
			highest = m.status.term
		}
	}
	for _, m := range s.reachableOlder() {
		peer := m.status
		advice.Electing = advice.Electing || peer.working || peer.relays || peer.fit
		direct := peer.serving && peer.working
		relayed := peer.relays && advice.Via == 0 && s.statusOf(highest.node) == nil
		if peer.term == highest && (direct || relayed) {
			advice.Coordinator = highest.writer
			advice.Via = m.Writer
			advice.Term = highest.number
		}
	}
	// An older node that reaches every voter claims that it can become the coordinator. Ignore that
	// claim, because it needs the upgraded voters to accept its term, which they never do.
	if advice.Coordinator == 0 && !s.olderCanElect() {
		advice.Electing = false
	}
	return advice
}
