package group

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
)

var (
	errInactive = errors.New("strict: this node has no strict limits, or has not loaded its data yet")
	errNoMember = errors.New("strict: the node is not a member")
)

// peer is one run of another member. Group.mu guards it.
type peer struct {
	gossip.Member
	status *status // nil until a status has arrived; never changed in place
	serial uint64  // the serial number of status
	knows  uint64  // the serial number of this node's status that the peer has confirmed
	told   uint64  // the serial number of this node's status that was last sent to the peer

	calls        int // the number of calls in progress
	calledAt     time.Time
	waitingSince time.Time // when the oldest unanswered call started; zero if there is none
	respondedAt  time.Time
	heardAt      time.Time // when the peer's last request or response arrived
	polledAt     time.Time // when the peer last polled this node
}

// isReachable reports whether the peer has recently responded to a call, which shows that the link
// works in both directions.
func (p *peer) isReachable() bool { return p.status != nil && time.Since(p.respondedAt) < silence }

// isSilent reports whether the peer is unreachable although this node has called it.
func (p *peer) isSilent() bool {
	return !p.isReachable() && !p.waitingSince.IsZero() && time.Since(p.waitingSince) > silence-statusEvery
}

// isOverdue reports whether a response from the peer is late, in which case this node prepares for
// the peer's failure.
func (p *peer) isOverdue() bool {
	return !p.waitingSince.IsZero() && time.Since(p.waitingSince) > statusEvery+p.RTT
}

func (p *peer) isHeard() bool { return p.status != nil && time.Since(p.heardAt) < silence }

// hears reports whether any peer that has sent a message recently has a status that satisfies
// condition.
func (g *Group) hears(condition func(*status) bool) bool {
	for _, p := range g.peers {
		if p.isHeard() && condition(p.status) {
			return true
		}
	}
	return false
}

// updatePeers forgets the peers that have left or restarted.
func (g *Group) updatePeers() {
	for writer, p := range g.peers {
		p.Member, _ = g.memberNamed(p.Node)
		if p.Writer != writer {
			delete(g.peers, writer)
		}
	}
}

func (g *Group) peerOf(m gossip.Member) *peer {
	if g.peers[m.Writer] == nil {
		g.peers[m.Writer] = &peer{Member: m}
	}
	return g.peers[m.Writer]
}

// publish makes the changes of this node's status visible to its peers.
func (g *Group) publish() {
	next := g.peers[g.own.route.To]
	g.own.overdue = next != nil && next.isOverdue()
	encoded := g.own.encode()
	if !bytes.Equal(encoded, g.encoded) {
		g.encoded = encoded
		g.serial++
	}
}

// sendStatuses exchanges statuses periodically with the peers that this node watches. If this
// node's status has changed, it is sent immediately, both to those peers and to the peers that
// watch this node.
func (g *Group) sendStatuses(ctx context.Context) {
	settled := g.isSettled()
	for _, m := range g.cfg.Peers.View().Members {
		if m.Node == g.cfg.Node {
			continue
		}
		p := g.peerOf(m)
		watched := g.watches(p, settled)
		due := watched && time.Since(p.calledAt) >= statusEvery
		mayElect := due && !settled // an election should not have to connect first
		if g.saved.Runs() && !p.NonVoter && (mayElect || g.testsStream(p)) {
			g.streams.Send(p.Writer, nil) // opens the stream
		}
		interested := watched || time.Since(p.polledAt) < silence
		if due || interested && p.told != g.serial && p.calls < 2 {
			g.sendStatus(ctx, p, watched)
		}
	}
}

// watches reports whether this node polls a peer for its status. While the parameter settled is
// true (see isSettled), a node polls only the next node on its route to the leader. A node with a
// bad disk or stream polls everyone, so that all of them can report it.
func (g *Group) watches(p *peer, settled bool) bool {
	switch {
	case g.own.disk() != "", len(g.own.broken) > 0:
		return true
	case p.NonVoter:
		return !settled && !g.cfg.NonVoter && !g.own.route.isAvailable()
	case !settled, p.Writer == g.own.route.To:
		return true
	case time.Since(p.HeardAt) > silence: // the peer is down, and gossip will notice when it returns
		return false
	case g.own.route.Way == Local: // the leader polls silent peers, which may not know about the log
		return !p.isHeard()
	case g.cfg.NonVoter && g.own.route.To == g.own.route.Leader: // the peer may become a better relay than the leader
		return true
	}
	return p.status == nil // poll until the first status, because the peer may belong to another cluster
}

func (g *Group) sendStatus(ctx context.Context, p *peer, watched bool) {
	request, to := g.messageFor(p, watched), p.Member
	p.calls++
	if p.waitingSince.IsZero() || time.Since(p.calledAt) > silence { // the failure of much earlier calls says nothing about the link today
		p.waitingSince = time.Now()
	}
	p.calledAt = time.Now()
	g.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, max(silence/2, 4*to.RTT))
		defer cancel()
		response, err := g.cfg.Peers.Call(ctx, to, peerapi.MethodLogStatus, request)
		g.mu.Lock()
		defer g.mu.Unlock()
		p.calls--
		if err == nil {
			_, err = g.hear(response)
		}
		if err != nil {
			return
		}
		if !p.isReachable() || p.isOverdue() || p.told != g.serial {
			g.Wake()
		}
		p.respondedAt, p.waitingSince = time.Now(), time.Time{}
	})
}

func (g *Group) messageFor(p *peer, watched bool) []byte {
	m := message{from: g.cfg.Writer, serial: g.serial, knows: p.serial, watches: watched}
	if clock, running := g.cfg.Refill.SteadyClock().Now(); running {
		m.clock = clock
	}
	if p.knows != g.serial {
		m.status = g.encoded
	}
	p.told = g.serial
	return m.encode()
}

func (g *Group) answerStatus(request []byte) ([]byte, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, err := g.hear(request)
	if err != nil {
		return nil, err
	}
	if !g.active {
		return nil, errInactive
	}
	return g.messageFor(p, false), nil
}

func (g *Group) hear(encoded []byte) (*peer, error) {
	m, err := decodeMessage(encoded)
	if err != nil {
		return nil, err
	}
	sender, ok := g.member(m.from)
	if !ok || sender.Node == g.cfg.Node {
		return nil, errNoMember
	}
	p := g.peerOf(sender)
	if m.serial > p.serial && len(m.status) > 0 {
		s, err := decodeStatus(m.status)
		if err != nil {
			return nil, err
		}
		if p.status == nil { // the peer has just started to answer, so call it without delay
			p.calledAt = time.Time{}
		}
		p.status, p.serial = s, m.serial
		g.Wake()
	}
	p.knows, p.heardAt = m.knows, time.Now()
	if m.watches {
		p.polledAt = p.heardAt
	}
	g.cfg.Refill.SteadyClock().Join(m.clock)
	return p, nil
}
