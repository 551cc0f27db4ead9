package webhook

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/openclaw/edge/node/internal/support/delay"
)

const (
	maxInFlight = 16

	// hangsAfter is how long a new request waits for a free slot. After that, the requests in
	// flight are considered hung and no longer count toward maxInFlight, unless the receiver has
	// recently needed that long for a successful response.
	hangsAfter = 2 * time.Second
	slowFor    = time.Minute // how long a slow response is remembered

	minRate      = 1               // the lowest rate for an overloaded receiver, in requests per second
	doublesEvery = 5 * time.Second // the time in which a reduced rate doubles again
)

// throttle decides when the next request to one receiver may start.
type throttle struct {
	maxRate float64

	turn  chan struct{} // a lock that guards slots and last
	slots chan struct{}
	last  time.Time // when the last request was scheduled

	mu          sync.Mutex // guards the rest
	pausedUntil time.Time
	reducedAt   time.Time // when the rate was last reduced, or the end of the Retry-After pause that followed
	reducedTo   float64
	slowAt      time.Time
}

func newThrottle(maxRate float64) *throttle {
	return &throttle{maxRate: maxRate, reducedTo: maxRate, turn: make(chan struct{}, 1), slots: make(chan struct{}, maxInFlight)}
}

// acquire waits until a request may start, and returns the function that frees its slot. It returns
// nil if ctx ends first.
func (t *throttle) acquire(ctx context.Context) (release func()) {
	t.turn <- struct{}{}
	defer func() { <-t.turn }()
	if release = t.takeSlot(ctx); release == nil {
		return nil
	}
	for ctx.Err() == nil {
		now := time.Now()
		next := t.nextStart(now)
		if next.After(now) {
			delay.Sleep(ctx, next.Sub(now))
			continue
		}
		t.last = next
		if now.Sub(next) > 2*time.Millisecond { // a shorter delay is timer jitter, which must not lower a high rate
			t.last = now
		}
		return release
	}
	release()
	return nil
}

func (t *throttle) takeSlot(ctx context.Context) (release func()) {
	for {
		slots := t.slots
		select {
		case slots <- struct{}{}:
			return func() { <-slots }
		case <-ctx.Done():
			return nil
		case <-time.After(hangsAfter):
			if !t.isSlow() {
				t.slots = make(chan struct{}, maxInFlight)
			}
		}
	}
}

func (t *throttle) isSlow() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.slowAt) < slowFor
}

func (t *throttle) nextStart(now time.Time) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Before(t.pausedUntil) {
		return t.pausedUntil
	}
	return t.last.Add(time.Duration(float64(time.Second) / t.rate(now)))
}

// rate returns the requests per second. Caller holds mu.
func (t *throttle) rate(now time.Time) float64 {
	return min(t.maxRate, t.reducedTo*math.Exp2(float64(now.Sub(t.reducedAt))/float64(doublesEvery)))
}

// observe adapts the throttle to the result of a request. An overload response halves the rate, but
// only once for requests that were in flight together.
func (t *throttle) observe(started time.Time, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, rejected := time.Now(), rejectionOf(err)
	if err == nil && now.Sub(started) >= hangsAfter {
		t.slowAt = now
	}
	if !rejected.isOverload() {
		return
	}
	if !started.Before(t.reducedAt) {
		t.reducedTo = max(minRate, t.rate(now)/2)
	}
	if until := now.Add(rejected.retryAfter); until.After(t.pausedUntil) {
		t.pausedUntil, t.reducedAt = until, until
	}
}
