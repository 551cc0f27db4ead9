package strict

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/strict/election"
)

// A node without data cannot tell "nothing was used" from "I have not seen the data". So it coordinates only once it is established: it has
// copied from an established node, or has made sure that there is no such node and nothing in its stores. A cluster without strict limits does
// this too, so that a limit that is added years later does not depend on a join list that was right at the first start.

// establishedSince is the gossip version from which nodes answer methodEstablished. Older ones count as established.
const establishedSince = 4

// establishment is what this node has found out since it started. Service.mu guards it.
type establishment struct {
	checked bool            // whether the member list survived the restart
	isNew   map[uint64]bool // the answers of members, by writer
	asking  map[uint64]bool
	askedAt time.Time
}

var errStarting = errors.New("strict: this node has not loaded its data yet")

// answerEstablished responds with 1 if this node is established, and with 0 if it is new.
func (s *Service) answerEstablished([]byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.establishment.checked {
		return nil, errStarting
	}
	established := s.election.Status().Established
	return writer{}.flags(&established), nil
}

// establish takes the next step toward being established. It returns what this node waits for, or "". Only Run calls it.
func (s *Service) establish(ctx context.Context) (why string) {
	if !s.Limiter.CaughtUp() {
		return ""
	}
	own := s.status()
	if !s.establishment.checked {
		s.update(func(e *election.Node) {
			e.SetEstablished(own.Informed() || own.Established && !s.Peers.View().Founded)
			s.resume()
			s.establishment = establishment{checked: true, isNew: map[uint64]bool{}, asking: map[uint64]bool{}}
		})
		own = s.status()
	}
	if s.NonVoter { // it never coordinates
		return ""
	}
	if own.Established {
		if unread := s.Unread(true); len(unread) > 0 && !own.Informed() {
			return "it could not read the snapshots in its data directory; repair the disk"
		}
		return ""
	}
	if !s.Isolated {
		why = s.Peers.Searching() // before the view is read, which then has all nodes that were found
	}
	unanswered, source := s.askMembers(ctx)
	switch unread := s.Unread(false); {
	case source != nil:
		s.copyToEstablish(ctx, *source)
		return "it is copying the data from " + source.Node
	case why != "":
		return why
	case len(unread) > 0:
		return fmt.Sprintf("it has not read the store %s yet, which may have earlier usage; repair the store, or correct its settings and restart the node", strings.Join(unread, " and "))
	case len(unanswered) > 0:
		return fmt.Sprintf("it has no answer from %s, which may have earlier usage; %s", names(unanswered), s.startOrForget(unanswered))
	}
	s.update(func(e *election.Node) { e.SetEstablished(true) })
	return ""
}

// askMembers asks the members whether they are established. It returns those that have not answered as new, and a reachable one that is established.
func (s *Service) askMembers(ctx context.Context) (unanswered []string, source *gossip.Member) {
	v, a := s.Peers.View(), s.Refill.State.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	e := &s.establishment
	due := time.Since(e.askedAt) >= statusEvery
	if due {
		e.askedAt = time.Now()
		maps.DeleteFunc(e.isNew, func(writer uint64, _ bool) bool { _, ok := s.member(election.Member{Writer: writer}); return !ok })
	}
	for _, m := range a.Expected(v) {
		if m.Node == v.Self || m.NonVoter {
			continue
		}
		isNew, answered := e.isNew[m.Writer]
		if !isNew {
			unanswered = append(unanswered, m.Node)
		}
		if v.At.Sub(m.ProvenAt) > election.Silence {
			continue
		}
		if answered && !isNew || m.Version < establishedSince && s.Peers.VersionKnown(m) {
			source = &m
		} else if due && !e.asking[m.Writer] {
			e.asking[m.Writer] = s.spawn(func() { s.ask(ctx, m) })
		}
	}
	return unanswered, source
}

func (s *Service) ask(ctx context.Context, m gossip.Member) {
	ctx, cancel := context.WithTimeout(ctx, max(election.Silence, 3*m.RTT))
	defer cancel()
	response, err := s.Peers.Call(ctx, m, methodEstablished, nil)
	r, established := reader{b: response}, false
	r.flags(&established)
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.establishment.asking, m.Writer); err == nil && r.err == nil {
		if _, known := s.establishment.isNew[m.Writer]; !known || established {
			s.poke()
		}
		s.establishment.isNew[m.Writer] = !established
	}
}

// copyToEstablish copies the data of an established member, unless the copy from a coordinator is due anyway.
func (s *Service) copyToEstablish(ctx context.Context, from gossip.Member) {
	if !s.Limiter.HasStrict() { // gossip has brought what there is
		s.update(func(e *election.Node) { e.SetEstablished(true) })
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.copying) == 0 && s.route.Way != election.Direct && !s.election.Status().Failing {
		s.startCopy(ctx, election.Copy{From: election.Member{ID: idOf(from.Node), Writer: from.Writer}}, func(e *election.Node) { e.SetEstablished(true) })
	}
}
