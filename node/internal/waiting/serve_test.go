package waiting

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
)

// untimedService returns a Service that ticks only when the test calls tick, so that sleeping
// simulates a suspended process.
func untimedService(t *testing.T) *Service {
	clock, writer := refill.New(refill.Config{Lease: 3 * time.Second}), crdt.NewWriter("edge-1", 1)
	view := func() *gossip.View { return &gossip.View{Self: "edge-1"} }
	takes, err := limiter.New(limiter.Config{
		Node: "edge-1", Writer: writer, Refill: clock, View: view, Lease: clock.Lease, Logger: slog.New(slog.DiscardHandler),
		Limits: []crdt.Definition{{Name: "api", Capacity: 10 * crdt.Token, Window: crdt.Lifetime, MaxBuckets: 10}},
	})
	if err != nil {
		t.Fatal(err)
	}
	clock.State.Store(&refill.Authority{Members: 1, Reachable: 1, Speeds: [crdt.Policies]float64{1, 1, 1}})
	takes.Tick(true)
	takes.Begin()
	records := reserve.New(reserve.Config{Node: "edge-1", Writer: writer, Takes: takes, Refill: clock, View: view, Settled: takes.CaughtUp, Wall: time.Now})
	s := New(Config{Writer: uint64(writer), Decisions: &decision.Service{Limiter: takes, Reservations: records}, Refill: clock, View: view})
	s.hasStarted, s.ticking, s.ticked = true, true, time.Now()
	return s
}

func TestAResumedOwnerGrantsNothingToCallersThatHaveMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := untimedService(t)
		tickFor := func(d time.Duration) {
			for range d / tickEvery {
				time.Sleep(tickEvery)
				s.tick()
			}
		}
		wantUsed := func(when string, want int64) {
			t.Helper()
			if b := s.cfg.Decisions.Bucket(s.cfg.Decisions.Limiter.Find("api"), "ann"); b.Used.Whole() != want {
				t.Fatalf("%s: %d tokens are used, want %d", when, b.Used.Whole(), want)
			}
		}
		time.Sleep(2 * renewEvery)
		for id, cost := range []int64{1, 2} { // these messages have waited in the socket
			call := (&decision.Request{Op: decision.Take, Name: "api", Key: "ann", Cost: cost, HasCost: true}).Detach()
			s.onJoin(&envelope{From: s.cfg.Writer}, &message{ID: uint64(id), Serial: 1, Until: time.Minute, Request: &request{Call: call, Queue: bucket{"api", "ann"}}})
		}
		wantUsed("before the first tick", 0)
		tickFor(time.Second / 2)
		wantUsed("just after it", 0)
		s.onLeave(s.cfg.Writer, &message{Kind: kindMoved, ID: 0, Serial: 2})
		tickFor(time.Second)
		wantUsed("after the hold", 2)
	})
}
