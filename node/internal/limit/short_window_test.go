package limit

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
)

var noon = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

// runTo advances the clock to the wall-clock time noon+offset, with the refill clock reading
// offset+lead. It returns the step in seconds.
func (c *stepClock) runTo(offset, lead time.Duration) int64 {
	c.refill.Store(int64(offset + lead))
	c.advance(noon.Add(offset))
	return c.shown.Load() / int64(time.Second)
}

func TestJitterSkipsNoWindow(t *testing.T) {
	c := &stepClock{window: crdt.IntervalOf(time.Second), refill: new(atomic.Int64)}
	last := c.runTo(0, time.Hour+time.Millisecond)
	for i := 1; i < 10; i++ {
		jitter := time.Duration(1-i%2*2) * time.Millisecond
		if step := c.runTo(time.Duration(i)*time.Second, time.Hour+jitter); step != last+1 {
			t.Fatalf("window %d: step %d follows %d", i, step, last)
		}
		last++
	}
}

func TestAStoppedRefillClockStopsTheWindows(t *testing.T) {
	c := &stepClock{window: crdt.IntervalOf(time.Second), refill: new(atomic.Int64)}
	first := c.runTo(0, time.Hour)
	for offset := time.Second; offset < time.Minute; offset += time.Second {
		if step := c.runTo(offset, time.Hour-offset); step > first+1 {
			t.Fatalf("after %v, the clock has moved %d steps", offset, step-first)
		}
	}
}

func TestANodeThatRoundsLowerCatchesUpWithItsPeers(t *testing.T) {
	ahead := &stepClock{window: crdt.IntervalOf(time.Second), refill: new(atomic.Int64)}
	behind := &stepClock{window: crdt.IntervalOf(time.Second), refill: new(atomic.Int64)}
	const lead = time.Hour + 40*time.Millisecond
	if ahead.runTo(0, lead) == behind.runTo(0, lead-80*time.Millisecond) {
		t.Fatal("both round alike")
	}
	behind.mergeAt(ahead.shown.Load())
	for offset := 100 * time.Millisecond; offset < 5*time.Second; offset += 100 * time.Millisecond {
		if a, b := ahead.runTo(offset, lead), behind.runTo(offset, lead-80*time.Millisecond); a != b {
			t.Fatalf("after %v: steps %d and %d", offset, a, b)
		}
	}
	held := behind.shown.Load()
	ahead.runTo(5*time.Second, lead)
	behind.mergeAt(ahead.shown.Load())
	if behind.shown.Load() != held {
		t.Error("a peer that started the next window a moment earlier has moved the clock")
	}
}
