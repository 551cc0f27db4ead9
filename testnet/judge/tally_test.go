package judge

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
)

// endless returns an Observed that keeps running totals instead of the whole history.
func endless() *Observed {
	o := New([]crdt.Definition{limit("l")})
	o.Endless()
	return o
}

// The ideal buckets of a rate limit and of a quota admit a take together, or not at all. The quota
// resets at the start of each minute.
func TestRunningFiguresOfAQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // virtual time starts at midnight
		quota := limit("q")
		quota.Capacity, quota.Rate, quota.Window = 3*crdt.Token, crdt.Rate{}, crdt.Minute
		o := New([]crdt.Definition{limit("l"), quota})
		o.Endless()
		for _, minute := range []struct {
			at    time.Duration
			ideal int64 // the total so far
		}{{30 * second, 3}, {59 * second, 3}, {60 * second, 6}} {
			for range 4 {
				o.Note(Take{At: minute.at, Cost: 1, Admitted: true}, ID{"l", "k"}, ID{"q", "k"})
			}
			if l, q := o.Tallies["l"].Ideal, o.Tallies["q"].Ideal; l != minute.ideal || q != minute.ideal {
				t.Errorf("at %v: an ideal limit has admitted %d and its quota %d, want %d", minute.at, l, q, minute.ideal)
			}
		}
		if left := o.Left(ID{"q", "k"}, 60*second); left != -1 {
			t.Errorf("%v is left, want -1: four of three were taken since the minute began", left)
		}
	})
}

// Busiest lists the busiest keys first, and Left includes the refill up to the given time.
func TestTheBusiestKeys(t *testing.T) {
	o := endless()
	note(o, "idle", 5*second, 2, 2)
	note(o, "busy", 6*second, 8, 8)
	if ids := o.Busiest("l", 1); !slices.Equal(ids, []ID{{"l", "busy"}}) || len(o.Busiest("", 9)) != 2 || len(o.Busiest("other", 9)) != 0 {
		t.Errorf("%v", ids)
	}
	if left := o.Left(ID{"l", "busy"}, 7*second+second/2); left != 3.5 {
		t.Errorf("%v is left, want 3.5: eight of ten are taken, and one and a half have come", left)
	}
}

// Memory stays bounded under a flood of keys, samples and events. Keys that found no room are
// tracked again once other buckets are full.
func TestRunningFiguresAreBounded(t *testing.T) {
	o := endless()
	for i := range 100_000 {
		at := time.Duration(i) * 50 * time.Microsecond // five seconds in total
		o.Note(Take{At: at, Cost: 2, Admitted: true}, ID{"l", fmt.Sprint(i)})
		o.Signs(fmt.Sprint(i), Life{Number: i})
		o.Crash(Life{Number: i}, at)
		o.Sampled(Sample{At: at})
		o.Happened(Event{At: at, Kind: Start})
	}
	if s := o.Tallies["l"].Sum; s.Offered != 200_000 || s.Ideal != 200_000 || len(o.buckets) > mostBuckets {
		t.Errorf("%+v, %d keys kept", s, len(o.buckets))
	}
	if len(o.Samples) > 2000 || len(o.Events) > 2000 || len(o.Writers)+len(o.Crashed)+len(o.Takes) > 0 {
		t.Errorf("%d samples, %d events, %d writers, %d crashes kept", len(o.Samples), len(o.Events), len(o.Writers), len(o.Crashed))
	}
	later := ID{"l", "later"}
	o.Note(Take{At: 10 * second, Cost: 1, Admitted: true}, later)
	if n := len(o.buckets); n > 1000 {
		t.Errorf("%d keys kept, though all buckets have long been full", n)
	}
	smaller := limit("l")
	smaller.Capacity = 2 * crdt.Token
	o.Redefine([]crdt.Definition{smaller}, 11*second)
	before := o.Tallies["l"].Ideal
	note(o, "later", 11*second, 5, 5)
	if ideal, left := o.Tallies["l"].Ideal-before, o.Left(later, 11*second); ideal != 2 || left != -3 {
		t.Errorf("an ideal bucket admits %d, and %v is left: two tokens is the capacity now", ideal, left)
	}
}
