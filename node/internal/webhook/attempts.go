package webhook

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// maxTracked bounds the buckets whose failures are remembered. Further ones are retried like new ones.
const maxTracked = 100_000

// The delays after an event's first, second and later failures. It is retried after earlyRetry if few other retries fail, and after
// backoff in any case. So an outage causes few requests, and its end is noticed soon.
var (
	earlyRetry = [...]time.Duration{time.Second, 5 * time.Second, 15 * time.Second}
	backoff    = [...]time.Duration{15 * time.Second, 2 * time.Minute, 10 * time.Minute}
)

// priority orders the events of a round. The lowest value is sent first.
type priority int

const (
	untried priority = iota
	overdue
	early
	notNow
)

// attempt is the state of an event that has been sent, and that no marker covers yet.
type attempt struct {
	inFlight   bool
	done       bool // delivered, or refused for good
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

// attempts is safe for concurrent use, also under a shard's lock. Losing it only repeats events.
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

// review returns the best priority among the events of a bucket, and whether it is tracked. It forgets the bucket's other events.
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

// retain forgets all other buckets.
func (t *attempts) retain(keep map[bucketID]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id := range t.of {
		if !keep[id] || len(t.of) > maxTracked {
			delete(t.of, id)
		}
	}
}
