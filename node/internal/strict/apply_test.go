package strict

import (
	"log/slog"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/strict/codec"
	"github.com/openclaw/edge/node/internal/strict/group"
)

func TestABatchIsRefusedOnlyByALaterTermOfItsLog(t *testing.T) {
	for name, c := range map[string]struct {
		event func(machine)
		want  outcome
	}{
		"later term":  {func(m machine) { m.Apply(group.Term{Log: 9, Number: 8}, nil) }, refused},
		"another log": {func(m machine) { m.Apply(group.Term{Log: 10, Number: 8}, nil) }, unknown},
		"copy":        {func(m machine) { m.Skipped(); m.Apply(group.Term{Log: 9, Number: 8}, nil) }, unknown},
	} {
		s := new(Service)
		s.applied.waiters = map[batchID][]*waiter{}
		w := s.applied.watch(&aBatch)
		machine{s}.Apply(aBatch.term, nil)
		if len(w.verdict) > 0 {
			t.Fatal("its own term has ended the batch")
		}
		c.event(machine{s})
		if got := (<-w.verdict).outcome; got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

// No operation makes the leader panic, or propose effects that cannot be applied.
func FuzzOperations(f *testing.F) {
	for kind := range uint64(limiter.OpRenew) + 1 {
		w := codec.Writer{}.Uint(kind).String("").Uint(uint64(time.Minute), 1).String("ten").String("k").Uint(3, 0, 0)
		f.Add([]byte(appendEffects(w, reserve.Effects{})))
		f.Add([]byte(appendEffects(w, reserve.Effects{}).String("twelve bytes")))
	}
	f.Fuzz(func(t *testing.T, operation []byte) {
		clock, view := refill.New(refill.Config{Lease: time.Second}), func() *gossip.View { return new(gossip.View) }
		rate, _ := crdt.ParseRate("1/h")
		l, err := limiter.New(limiter.Config{Writer: 2, Refill: clock, View: view, Logger: slog.New(slog.DiscardHandler),
			Limits: []crdt.Definition{{Name: "ten", Capacity: 10 * crdt.Token, Rate: rate, MaxBuckets: 10, Strict: true}}})
		if err != nil {
			t.Fatal(err)
		}
		r := reserve.New(reserve.Config{Node: "a", Writer: 2, Takes: l, Refill: clock, View: view, Settled: l.CaughtUp, Wall: time.Now})
		s := &Service{Data: Data{Limiter: l, Reservations: r}}
		operations, _ := s.decodeOperations(&batch{operations: [][]byte{operation}})
		s.mergeShared(operations)
		effects, _ := r.NewDraft().Edit(1, func(draft *reserve.Reservations) { execute(draft, operations) })
		if err := r.Apply(effects, time.Now(), false); err != nil {
			t.Error(err)
		}
	})
}

func TestARelayDoesNotRefuseWhatItHasCommitted(t *testing.T) {
	s := new(Service)
	s.recall(&aBatch, verdict{outcome: committed})
	if v := s.recall(&aBatch, verdict{outcome: refused}); v.outcome != committed {
		t.Errorf("a repeated call got the outcome %d", v.outcome)
	}
}
