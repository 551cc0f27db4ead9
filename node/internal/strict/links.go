package strict

import (
	"context"
	"maps"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/strict/election"
)

// link is what this node has told one run of a peer. Service.mu guards it.
type link struct {
	told         election.Status // the last status that was news to it
	acknowledged bool            // it has responded to that status, or to a later one
}

// noteAlive tells the election when gossip last had a response from each peer.
func noteAlive(e *election.Node, now time.Time, v *gossip.View) {
	for i := range v.Members {
		m := &v.Members[i]
		at := m.ProvenAt.Add(m.RTT + statusEvery) // the acknowledgement may have waited for a round
		if at.After(m.HeardAt) {
			at = m.HeardAt
		}
		e.Alive(now, election.Member{ID: idOf(m.Node), Writer: m.Writer}, at)
	}
}

// sendStatuses sends this node's status to the peers for which it is news. With poll, it also goes to those that the election watches, that have
// not acknowledged it, or for which gossip has no recent sign of life.
func (s *Service) sendStatuses(ctx context.Context, poll bool) {
	own, v, now := s.ownStatus(), s.Peers.View(), time.Now()
	var encoded []byte
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range v.Members {
		m := &v.Members[i]
		if m.Node == v.Self {
			continue
		}
		id, l := idOf(m.Node), s.links[m.Writer]
		watched := s.election.Watches(id)
		if l == nil || own.IsNews(l.told, watched) {
			l = &link{told: own.Status}
			s.links[m.Writer] = l
		} else if !poll || !watched && l.acknowledged && !s.election.IsOverdue(now.Add(m.RTT), id) {
			continue
		}
		if encoded == nil {
			encoded = own.encode()
		}
		s.spawn(func() { s.sendStatus(ctx, *m, l, encoded) })
	}
	if len(s.links) >= len(v.Members) {
		maps.DeleteFunc(s.links, func(writer uint64, _ *link) bool { _, ok := s.member(election.Member{Writer: writer}); return !ok })
	}
}

func (s *Service) sendStatus(ctx context.Context, to gossip.Member, l *link, status []byte) {
	ctx, cancel := context.WithTimeout(ctx, max(election.Silence/2, 3*to.RTT))
	defer cancel()
	response, err := s.Peers.Call(ctx, to, methodStatus, status)
	if err != nil || s.hear(response, true) != nil { // a malformed status counts as silence
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l.acknowledged = true
}
