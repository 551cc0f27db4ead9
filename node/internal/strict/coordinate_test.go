package strict

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/strict/election"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/refill"
	"github.com/openclaw/edge/node/reserve"
)

// scripted is a real service on the first of three nodes. The test plays the other two.
type scripted struct {
	*Service
	t       *testing.T
	members []election.Member
	serial  uint64
	stores  atomic.Bool // the peers confirm what they are sent
}

type scriptedPeers struct {
	Peers  // the tests need no other methods
	view   *gossip.View
	stores *atomic.Bool
}

func (p scriptedPeers) View() *gossip.View { return p.view }

func (p scriptedPeers) Call(context.Context, gossip.Member, gossip.Method, []byte) ([]byte, error) {
	if !p.stores.Load() {
		return nil, errors.New("lost")
	}
	return nil, nil
}

// newScripted returns the coordinator of a limit "ten", which has 10 tokens and does not refill within a test.
func newScripted(t *testing.T) *scripted {
	s, view := &scripted{t: t}, &gossip.View{Self: "a"}
	for _, name := range []string{"a", "b", "c"} {
		writer := uint64(crdt.NewWriter(name, 1))
		s.members = append(s.members, election.Member{ID: idOf(name), Writer: writer, Votes: true})
		view.Members = append(view.Members, gossip.Member{Node: name, Writer: writer})
	}
	s.Service = New(Config{Node: "a", Writer: s.members[0].Writer, Round: time.Millisecond, Log: slog.New(slog.DiscardHandler),
		Refill: refill.New(refill.Config{Lease: time.Second, MaxExtrapolation: time.Second}), Peers: scriptedPeers{view: view, stores: &s.stores}})
	s.Journal = durable.New(durable.Config{})
	rate, err := crdt.ParseRate("1/d")
	if err == nil {
		s.Limiter, err = limiter.New(limiter.Config{Node: "a", Writer: crdt.Writer(s.Writer), Refill: s.Refill, View: s.Peers.View, Logger: s.Log, Coordinator: s.Service,
			Limits: []crdt.Definition{{Name: "ten", Capacity: 10 * crdt.Token, Rate: rate, MaxBuckets: 10_000, Strict: true}}})
	}
	if err != nil {
		t.Fatal(err)
	}
	s.Reservations = reserve.New(reserve.Config{Cluster: "test", Node: "a", Writer: crdt.Writer(s.Writer), Takes: s.Limiter, Refill: s.Refill, View: s.Peers.View,
		Settled: func() bool { return true }, Wall: time.Now})
	s.Open(filepath.Join(t.TempDir(), "term"), true)
	t.Cleanup(s.stop)
	s.takeOver()
	return s
}

// takeOver makes the service the coordinator of a new term: the peers report that the last one has ended, and follow.
func (s *scripted) takeOver() {
	s.t.Helper()
	s.update(func(e *election.Node) {
		e.Tick(time.Now(), election.Cluster{Members: s.members, CaughtUp: true, Majority: true})
		for _, leaving := range []bool{true, false} {
			for _, m := range s.members[1:] {
				s.serial++
				e.Hear(time.Now(), m, election.Status{Saved: e.Status().Saved, Serial: s.serial, Leaving: leaving}, true)
			}
		}
		for _, c := range e.Copies() {
			e.Copied(time.Now(), c)
		}
	})
	if !s.Coordinates() {
		s.t.Fatalf("no takeover: %+v", s.status())
	}
}

// nextTerm returns a higher term, of the third node.
func (s *scripted) nextTerm() election.Term {
	return election.Term{Number: s.status().Term.Number + 1, Writer: s.members[2].Writer, Node: s.members[2].ID}
}

func (s *scripted) depose() {
	next := s.nextTerm()
	s.update(func(e *election.Node) { e.Accept(time.Now(), next) })
}

// take returns a batch of the second node.
func (s *scripted) take(id uint64, cost int64) *batch {
	op := &limiter.Operation{Asks: []limiter.Ask{{Key: "k", Decision: limiter.Decision{Limit: s.Limiter.Find("ten"), Cost: cost}}}}
	return &batch{origin: s.members[1], id: id, term: s.status().Term, canStore: true, operations: [][]byte{s.encodeOperation(op)}}
}

// releases tells whether the origin of a batch would allow its take.
func (s *scripted) releases(b *batch) bool {
	v, op := s.decide(s.t.Context(), b), &limiter.Operation{Asks: make([]limiter.Ask, 1)}
	return v.outcome >= outcomeStoreToConfirm && decodeResult(v.results[0], op) && op.Allowed
}

func (s *scripted) wantLeft(tokens int64) {
	s.t.Helper()
	if b, err := s.Limiter.Look("ten", "k"); err != nil || b.Level.Whole() != tokens {
		s.t.Errorf("the level is %v, want %d tokens (%v)", b.Level, tokens, err)
	}
}

func TestARetransmissionIsDecidedOnce(t *testing.T) {
	s := newScripted(t)
	first, second := s.take(1, 3), s.take(2, 3)
	second.floor = 2
	original, repeated := s.releases(first), s.releases(first)
	if !original || !repeated || !s.releases(second) {
		t.Error("a take within the limit was denied")
	}
	if s.releases(first) {
		t.Error("a batch that its origin has finished was decided again")
	}
	s.wantLeft(4)
}

func TestADecisionIsNotConfirmedInALaterTerm(t *testing.T) {
	s := newScripted(t)
	b := s.take(1, 10)
	s.releases(b) // the response is lost, and the next coordinator may hand out the same tokens
	s.depose()
	if s.releases(b) {
		t.Error("confirmed in the term of another coordinator")
	}
	s.takeOver()
	if b.term = s.status().Term; s.releases(b) {
		t.Error("confirmed in a later term of the same coordinator")
	}
}

func TestTheFenceRejectsLowerTerms(t *testing.T) {
	s := newScripted(t)
	old := s.status().Term
	s.depose()
	if err := s.storeInTerm(t.Context(), old, state{}); !errors.Is(err, errFenced) {
		t.Errorf("storing for a lower term: %v", err)
	}
}

func TestATermIsSavedBeforeItIsConfirmed(t *testing.T) {
	s := newScripted(t)
	next := s.nextTerm()
	if err := s.storeInTerm(t.Context(), next, state{}); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(s.term.path)
	if saved, err := decodeSaved(text); err != nil || saved.Term != next {
		t.Errorf("the file has term %+v, want %+v (%v)", saved.Term, next, err)
	}
}

func TestTheDeadlineIncludesTheWaitForAnotherRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted(t)
		submit := func(began time.Time) {
			if s.submit(&limiter.Operation{}, s.take(1, 1).operations[0], began) != nil || time.Since(began) != Deadline {
				t.Errorf("a request without a confirmation ended after %v", time.Since(began))
			}
		}
		var all sync.WaitGroup
		for _, waited := range []time.Duration{0, 0, 2 * time.Second} { // the last two share a batch
			all.Go(func() { submit(time.Now().Add(-waited)) })
			synctest.Wait()
		}
		all.Wait()
	})
}

func (s *scripted) reserve(cost int64) string {
	s.t.Helper()
	s.stores.Store(true)
	r, err := s.Reservations.Reserve("ten", "k", cost, time.Minute)
	if err != nil || r.ID == "" {
		s.t.Fatalf("no reservation: %v", err)
	}
	return r.ID
}

func TestARenewalNeedsAConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted(t)
		id := s.reserve(4)
		for _, stores := range []bool{false, true} {
			s.stores.Store(stores)
			if _, err := s.Reservations.Renew(id, 10*time.Minute, func(*limiter.Limit) (int64, error) { return 0, nil }); (err == nil) != stores {
				t.Errorf("peers store: %v, error: %v", stores, err)
			}
		}
		s.wantLeft(6)
	})
}

func TestARefundWaitsUntilAMajorityHasItsReservation(t *testing.T) {
	for deposed, left := range map[bool]int64{false: 9, true: 2} {
		synctest.Test(t, func(t *testing.T) {
			s := newScripted(t)
			id := s.reserve(8)
			s.stores.Store(false)
			if out, err := s.Reservations.Settle(id, 1); err != nil || out.Applied {
				t.Fatalf("a settlement that no peer has stored: applied %v, %v", out.Applied, err)
			}
			s.wantLeft(2)
			if deposed { // the other coordinator may have refunded it
				s.depose()
				s.takeOver()
			}
			s.stores.Store(true)
			s.confirmPendingRefunds()
			synctest.Wait()
			s.wantLeft(left)
		})
	}
}

func TestADroppedBucketIsNotConfirmed(t *testing.T) {
	s := newScripted(t)
	l := s.Limiter.Find("ten")
	store := func(d crdt.Definition, of crdt.Edition, key string) error {
		var packer crdt.Packer
		packer.Reset(of)
		bucket := crdt.NewBucket(l.Reading())
		bucket.Take(&d, l.Reading(), crdt.Token, crdt.SlotID{Writer: crdt.Writer(s.members[1].Writer)})
		packer.Add(&d, key, &bucket, l.Reading(), 1000)
		return s.storeInTerm(t.Context(), s.status().Term, state{buckets: packer.Take(nil)})
	}
	unknown, later := l.Definition, s.Limiter.Edition()
	unknown.Name = "new"
	later.Number++
	if store(unknown, later, "k") == nil {
		t.Error("confirmed a bucket of a limit that is not known yet")
	}
	if err := store(l.Definition, s.Limiter.Edition(), "k"); err != nil {
		t.Error(err)
	}
	s.wantLeft(9)
	l.Held.Add(1 << 40)
	if store(l.Definition, s.Limiter.Edition(), "other") == nil {
		t.Error("confirmed a bucket for which there is no memory")
	}
}
