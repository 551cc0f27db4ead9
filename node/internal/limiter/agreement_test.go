package limiter

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/limit/agreement"
)

func setOf(t *testing.T, forced, version uint64, capacity int64) *crdt.Set {
	t.Helper()
	s, err := crdt.NewSet(forced, version, []crdt.Definition{{Name: "bench", Capacity: crdt.Milli(capacity) * crdt.Token, Rate: mustRate(t, "1"), MaxBuckets: 10}})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// A set that a peer sent once does not come back: a node that is alone may apply an older file, and others may then join.
func TestAnOldOfferIsNotTakenUpAgain(t *testing.T) {
	n := quietNode(t, 1, "1", 10)
	n.limits.View = func() *gossip.View { return &gossip.View{Self: "edge-1"} }
	n.Begin()
	go n.Run(t.Context())
	await := func(version uint64) {
		t.Helper()
		for range 6000 { // 30 s
			if _, now := n.Limits(); now == version {
				return
			}
			time.Sleep(5 * time.Millisecond)
		}
		_, now := n.Limits()
		t.Fatalf("version %d is in force, want %d", now, version)
	}
	n.hear(setOf(t, 0, 9, 9))
	await(9)
	if err := n.Replace(setOf(t, 0, 3, 3).Limits, 3); err != nil {
		t.Fatal(err)
	}
	await(3)
	n.hear(setOf(t, 0, 4, 4))
	await(4)
}

// Force holds against the newest limits, also where those cannot be obeyed.
func TestForceHoldsAgainstLimitsThatCannotBeObeyed(t *testing.T) {
	n := quietNode(t, 1, "1", 10)
	bad := setOf(t, 1, 9, 9)
	n.limits.Reject(&agreement.Rejected{Edition: bad.Edition, Set: bad, Why: errors.New("for a test")})
	if err := n.Force(setOf(t, 0, 3, 3).Limits, 3); err != nil {
		t.Fatal(err)
	}
	if err := n.CannotObey(); err != nil {
		t.Error(err)
	}
}

// drift counts the warnings of it in a log.
type drift struct{ atomic.Int32 }

func (d *drift) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("copy the newer file")) {
		d.Add(1)
	}
	return len(line), nil
}

// Several nodes often read one file, or get it one after the other: only one that stays behind is worth a warning.
func TestAFileThatIsNotCopiedIsWarnedOf(t *testing.T) {
	for _, copied := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			n, log := quietNode(t, 1, "1", 10), new(drift)
			n.limits.Log = slog.New(slog.NewTextHandler(log, nil))
			n.Begin()
			ctx, stop := context.WithCancel(t.Context())
			go n.Run(ctx)
			n.hear(setOf(t, 0, 9, 9))
			time.Sleep(agreement.CopyTime / 2)
			if copied {
				if err := n.Replace(setOf(t, 0, 9, 9).Limits, 9); err != nil {
					t.Error(err)
				}
			}
			synctest.Wait()
			if log.Load() > 0 {
				t.Error("a warning before anybody could copy it")
			}
			time.Sleep(2 * agreement.CopyTime)
			stop()
			synctest.Wait()
			if n := log.Load(); copied && n != 0 || !copied && n != 1 {
				t.Errorf("copied: %v, warnings: %d", copied, n)
			}
		})
	}
}
