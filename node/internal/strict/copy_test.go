package strict

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/strict/election"
	"github.com/openclaw/edge/node/limiter"
)

// narrowLink delivers calls to one service. A response of more than most bytes never arrives.
type narrowLink struct {
	Peers
	to    *scripted
	most  int
	bytes atomic.Int64
}

func (l *narrowLink) Call(ctx context.Context, _ gossip.Member, method gossip.Method, request []byte) ([]byte, error) {
	response, err := l.to.Handlers()[method](request)
	if l.bytes.Add(int64(len(request) + len(response))); len(response) > l.most {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return response, err
}

// copyOver copies from a service, checks that both have the same state then, and returns the bytes that this took.
func (s *scripted) copyOver(from *scripted, version, most int) int64 {
	s.t.Helper()
	link := &narrowLink{Peers: s.Peers, to: from, most: most}
	s.Peers, link.View().Members[1].Version = link, version
	if err := (&copier{Service: s.Service, Copy: election.Copy{From: s.members[1]}}).run(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	if got, want := s.index(0).summary, from.index(0).summary; got != want {
		s.t.Errorf("the copy has %v, want %v", got, want)
	}
	return link.bytes.Load()
}

func (s *scripted) asks(key int) []limiter.Ask {
	return []limiter.Ask{{Key: fmt.Sprint("customer-", key), Decision: limiter.Decision{Limit: s.Limiter.Find("ten"), Cost: 1}}}
}

// withReservations returns a service that has so many buckets, each with a reservation.
func withReservations(t *testing.T, keys int) *scripted {
	s := newScripted(t)
	s.Limiter.Begin()
	for key := range keys {
		if out, _, err := s.Reservations.ReserveHere("", s.asks(key), time.Hour); err != nil || out.ID == "" {
			t.Fatal("no reservation: ", err)
		}
	}
	return s
}

func TestACopySendsOnlyDifferences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := withReservations(t, 5000), withReservations(t, 0)
		whole := to.copyOver(from, comparesSince-1, gossip.MaxCall)
		if sent := to.copyOver(from, comparesSince, gossip.MaxCall); sent > 100 {
			t.Errorf("%d bytes for equal states", sent)
		}
		from.Limiter.DrawHere(from.asks(1))
		from.Limiter.GiveBackHere(limiter.OpReset, from.asks(2))
		if sent := to.copyOver(from, comparesSince, gossip.MaxCall); sent > whole/50 {
			t.Errorf("%d of %d bytes for two changes", sent, whole)
		}
		for key, want := range []crdt.Milli{1, 2, 0} {
			if b, err := to.Limiter.Look("ten", to.asks(key)[0].Key); err != nil || b.Used != want*crdt.Token {
				t.Errorf("key %d has used %v, want %d tokens (%v)", key, b.Used, want, err)
			}
		}
	})
}

func TestACopyUsesSmallerPagesOnASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withReservations(t, 0).copyOver(withReservations(t, 8000), comparesSince, minPageSize+64)
	})
}

// refusingLink refuses what does not fit into a packet.
type refusingLink struct {
	narrowLink
	copies atomic.Int32
}

func (l *refusingLink) Call(_ context.Context, _ gossip.Member, method gossip.Method, request []byte) ([]byte, error) {
	if method != methodSummary {
		return nil, errors.New("connection refused")
	}
	l.copies.Add(1)
	return l.to.answerSummary(request)
}

func TestACopyThatKeepsFailingBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := withReservations(t, 0)
		link := &refusingLink{narrowLink: narrowLink{Peers: s.Peers, to: withReservations(t, 10)}}
		s.Peers, link.View().Members[1].Version = link, comparesSince
		for range time.Minute / tickEvery {
			s.mu.Lock()
			if !s.copying[s.members[1]] {
				s.startCopy(t.Context(), election.Copy{From: s.members[1]}, nil)
			}
			s.mu.Unlock()
			time.Sleep(tickEvery)
		}
		if copies := link.copies.Load(); copies < 10 || copies > 30 {
			t.Errorf("%d attempts in a minute", copies)
		}
	})
}
