package crdt

import (
	"testing"
	"time"
)

// spent returns a bucket that has been charged n.
func spent(d *Definition, n Milli) Bucket {
	b := NewBucket(second)
	b.Gen = d.First
	b.Charge(d, second, n, SlotID{1, 1})
	return b
}

// A mistaken charge above the capacity is refunded on two nodes at once, as happens when a client
// retries. The refund counts once.
func TestADebtIsGivenBackOnce(t *testing.T) {
	d := &Definition{Capacity: 100 * Token, Rate: rate(t, "1/h")}
	a := spent(d, 5000*Token)
	b := a.Clone()
	if given := a.Refund(d, second, 4990*Token, SlotID{1, 1}); given != 4990*Token {
		t.Errorf("%v were given back", given.Tokens())
	}
	b.Refund(d, second, 4990*Token, SlotID{2, 1})
	a.Join(&b)
	b.Join(&a)
	if a.Used() != 10*Token || b.Used() != 10*Token {
		t.Errorf("%v and %v are used, want 10", a.Used().Tokens(), b.Used().Tokens())
	}
	if given := a.Refund(d, second, 1<<50, SlotID{1, 1}); given != 10*Token {
		t.Errorf("%v were given back, and 10 were used", given.Tokens())
	}
}

// A bucket with the largest debt that its limit allows passes the plausibility check of peers and
// stores, even in a cluster that has just started.
func TestWhatMayBeOwedIsPlausible(t *testing.T) {
	for name, d := range map[string]*Definition{
		"a limit that refills": {Capacity: Token, Rate: rate(t, "1")},
		"a quota":              {Capacity: Token, Window: Day, Present: Present{First: 640, Count: Generations}},
	} {
		b := spent(d, d.MostUsed())
		if !b.Plausible(d, second) {
			t.Errorf("%s: a bucket that owes %v is refused", name, (b.Used() - d.Capacity).Tokens())
		}
	}
	if owed := (&Definition{Capacity: 100 * Token, Rate: rate(t, "1"), Shadow: true}).MostUsed(); owed != 100*Token {
		t.Errorf("in shadow mode up to %v are used", owed.Tokens())
	}
}

// Two nodes move the same stored bucket to another key at different times. Its usage counts once,
// and it keeps refilling as before.
func TestAMovedBucketCountsOnce(t *testing.T) {
	d := &Definition{Capacity: 100 * Token, Rate: rate(t, "1")}
	old := spent(d, 50*Token)
	to := SlotID{99, 1}
	moved := func(at Instant) Bucket {
		b := old.Clone()
		b.Advance(d, at)
		return b.Moved(to)
	}
	a, b := moved(2*second), moved(12*second)
	a.Advance(d, 12*second)
	a.Join(&b)
	if used := a.Used(); used != 39*Token {
		t.Errorf("%v are used 11 s after 50 were, at 1/s", used.Tokens())
	}
}

// A take may spend the refill of the current clock tick in advance, but never a whole token.
func TestATakeNeedNotWaitForTheTick(t *testing.T) {
	d := &Definition{Capacity: Token, Rate: rate(t, "1"), Present: Present{Early: 40}}
	b := spent(d, Token)
	for _, c := range []struct {
		after time.Duration
		ok    bool
	}{{959 * time.Millisecond, false}, {960 * time.Millisecond, true}, {1959 * time.Millisecond, false}, {1960 * time.Millisecond, true}} {
		if _, ok := b.Take(d, second+Instant(c.after), Token, SlotID{1, 1}); ok != c.ok {
			t.Errorf("after %v: %v", c.after, ok)
		}
	}
}

// A charge is applied in full even if that makes the level negative.
func TestAChargeGoesIntoDebt(t *testing.T) {
	tr := terms(100*Token, rate(t, "10"))
	b := NewBucket(0)
	for i, want := range []Milli{20, -60, -140} {
		b.Charge(tr, 0, 80*Token, SlotID{7, 1})
		if b.Level(tr) != want*Token {
			t.Errorf("charge %d: level %d, want %d", i, b.Level(tr)/Token, want)
		}
	}
}
