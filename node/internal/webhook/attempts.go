package webhook

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// maxTracked is the maximum number of buckets whose failed deliveries are remembered. The events of
// further buckets are retried as if they were new.
const maxTracked = 100_000

// These are the retry delays after an event's first, second and later failures. An event is retried
// after earlyRetry if few other retries are failing, and after backoff in any case. An outage of
// the receiver therefore causes few requests, and its end is noticed quickly.
var (
	earlyRetry = [...]time.Duration{time.Second, 5 * time.Second, 15 * time.Second}
	backoff    = [...]time.Duration{15 * time.Second, 2 * time.Minute, 10 * time.Minute}
)

// priority orders the events of a pass. The lowest value is sent first.
type priority int

const (
	untried priority = iota
	overdue
	early
	notNow
)

// attempt is the delivery state of an event that has been sent, but is not yet recorded in its
// bucket's marker.
type attempt struct {
	inFlight   bool
	done       bool // delivered, or permanently rejected with status 410
	failures   int
	failedAt   time.Time
	retryAfter time.Duration
}

func (a attempt) priority() priority {
	switch step, waited := min(a.failures, len(backoff))-1, time.Since(a.failedAt); {
	case a.inFlight || a.done:
		return notNow
	case a.failures == 0:
		return untried
	case waited < max(earlyRetry[step], a.retryAfter):
		return notNow
	case waited < backoff[step]:
		return early
	}
	return overdue
}

type epochEvent struct {
	epoch
	event
}

// attempts holds the delivery state of events. It is safe for concurrent use, even under a shard's
// lock. It is kept only in memory, because losing it merely causes events to be sent again.
type attempts struct {
	mu sync.Mutex
	of map[bucketID]map[epochEvent]attempt
}

func (t *attempts) get(id bucketID, e epochEvent) attempt {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.of[id][e]
}

func (t *attempts) set(id bucketID, e epochEvent, a attempt) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.of[id] == nil {
		t.of[id] = map[epochEvent]attempt{}
	}
	t.of[id][e] = a
}

// review returns the most urgent priority among the given events of a bucket, and reports whether
// the bucket is tracked. It drops the state of the bucket's other events, unless they are in flight.
func (t *attempts) review(id bucketID, in epoch, events []event) (best priority, tracked bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	known := t.of[id]
	if known == nil {
		return untried, false
	}
	maps.DeleteFunc(known, func(e epochEvent, a attempt) bool {
		return !a.inFlight && (e.epoch != in || !slices.Contains(events, e.event))
	})
	best = notNow
	for _, e := range events {
		best = min(best, known[epochEvent{in, e}].priority())
	}
	return best, true
}

// retain drops the state of all buckets that are not in keep, and of arbitrary others while there
// are more than maxTracked.
func (t *attempts) retain(keep map[bucketID]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id := range t.of {
		if !keep[id] || len(t.of) > maxTracked {
			delete(t.of, id)
		}
	}
}
