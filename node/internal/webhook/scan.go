package webhook

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
)

// bucketID names a bucket across config edits and window changes.
type bucketID struct {
	limit, key string
	window     uint32 // its first generation
}

// candidate is a bucket that has undelivered events, unless its usage is only estimated.
type candidate struct {
	bucketID
	events int
}

// scanResult is what one walk over all buckets has found.
type scanResult struct {
	batch  []candidate // of this node, the most urgent first
	events int         // of this node, including those for which the batch had no room
	any    bool        // some node has a candidate
}

// scan finds up to size candidates of this node. Buckets that failed before come last, so events that the receiver rejects do not hold up others.
func (s *Sender) scan(size int) (found scanResult) {
	present, closed := s.windows()
	if len(present) == 0 {
		clear(s.failed)
		return found
	}
	var thresholds, closings, retries sample
	var events []event
	stillFailed := map[bucketID]bool{}
	s.cfg.Limiter.EachQuotaBucket(func(l *limit.Limit, key string, b *crdt.Bucket) {
		class := &thresholds
		switch {
		case present[l.Series]:
			events = appendThresholds(events[:0], l, b, b.Used())
		case closed[l.Series] && !l.IsPresent():
			events, class = appendClosed(events[:0], l, b), &closings
		default:
			return
		}
		if len(events) == 0 {
			return
		}
		if found.any = true; !s.owns(l.Name, key) {
			return
		}
		c := candidate{bucketID{l.Name, key, l.First}, len(events)}
		if s.failed[c.bucketID] {
			stillFailed[c.bucketID], class = true, &retries
		}
		found.events += c.events
		class.offer(c, size)
	})
	s.failed = stillFailed
	found.batch = slices.Concat(thresholds.shuffled(), closings.shuffled(), retries.shuffled())
	found.batch = found.batch[:min(size, len(found.batch))]
	return found
}

// windows returns the series of the present windows that have events, and of the previous windows that may be closed now.
func (s *Sender) windows() (present, closed map[uint32]bool) {
	present, closed = map[uint32]bool{}, map[uint32]bool{}
	for _, l := range s.cfg.Limiter.InForce().All {
		if !hasEvents(l) {
			continue
		}
		present[l.Series] = true
		if previous := l.Previous(); previous != nil && s.mayClose(previous.End()) {
			closed[previous.Series] = true
		}
	}
	return present, closed
}

// How long quota.closed waits for usage that this node has not heard of.
const (
	closeAfter   = time.Minute      // after a window's end, which is as far as clocks may differ
	exchangeTime = 30 * time.Second // after a member has returned
	majorityWait = time.Hour        // for unreachable members and stores
	minorityWait = 6 * time.Hour    // longer, because receivers keep the first event, and the majority knows more
)

// noteCompleteness records whether this node has everything that the cluster knows.
func (s *Sender) noteCompleteness() {
	now := s.cfg.Limiter.Now()
	if s.activeSince.IsZero() {
		s.activeSince = now
	}
	if s.cfg.Limiter.ReachedAllFor() >= exchangeTime {
		s.completeAt = now
	}
}

// mayClose reports whether the usage of a window is complete, or this node has waited long enough for the rest.
func (s *Sender) mayClose(end time.Time) bool {
	now := s.cfg.Limiter.Now()
	waited, returning := min(now.Sub(end), now.Sub(s.activeSince)), s.cfg.Limiter.ReachedAllFor() > 0
	switch {
	case s.completeAt.Sub(end) >= closeAfter:
		return true
	case returning:
		return waited >= minorityWait+exchangeTime // a link that keeps failing must not delay it forever
	case s.cfg.Refill.State.Load().Majority:
		return waited >= majorityWait
	}
	return waited >= minorityWait
}

// sample is a uniform random sample of bounded size. Candidates that stay, as with an open reservation, therefore cannot crowd out the rest.
type sample struct {
	kept    []candidate
	offered int
}

func (s *sample) offer(c candidate, size int) {
	if s.offered++; len(s.kept) < size {
		s.kept = append(s.kept, c)
	} else if i := rand.N(s.offered); i < size {
		s.kept[i] = c
	}
}

func (s *sample) shuffled() []candidate {
	rand.Shuffle(len(s.kept), func(i, j int) { s.kept[i], s.kept[j] = s.kept[j], s.kept[i] })
	return s.kept
}

// due is the undelivered events of a bucket at one moment.
type due struct {
	window *limit.Limit
	epoch  epoch
	events []event
	usage  usage
}

// inspect reads a bucket's events from its usage without estimates.
func (s *Sender) inspect(id bucketID) (d due) {
	present := s.cfg.Limiter.Find(id.limit)
	if present == nil || !hasEvents(present) {
		return d
	}
	if d.window = present; id.window != present.First {
		d.window = present.Previous()
	}
	if d.window == nil || d.window.First != id.window {
		return d
	}
	d.epoch.erasedAt = present.Erasure(id.key).At
	l, b := s.cfg.Limiter.CopyBucket(d.window, id.key)
	if l == nil {
		return d
	}
	d.epoch.resetAt = b.EpochAt()
	used, final := s.cfg.Reservations.Confirmed(d.window, id.key)
	switch {
	case l.IsPresent():
		d.events = appendThresholds(nil, l, &b, min(used, b.Used())) // a reset may have come between the two reads
	case final:
		d.events = appendClosed(nil, l, &b)
	}
	d.usage = usageOf(present, l, id.key, used)
	return d
}

// confirm drops the events that an earlier inspection did not find as well.
func (d *due) confirm(earlier *due) {
	d.events = slices.DeleteFunc(d.events, func(e event) bool { return d.epoch != earlier.epoch || !slices.Contains(earlier.events, e) })
}
