package webhook

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// bucketID names a bucket across config edits and window changes.
type bucketID struct {
	limit, key string
	window     uint32 // identifies the bucket's window, by the first bucket generation number in it
	denied     bool   // the ID refers to the bucket's denials, which are tracked separately from its other events
}

// candidate is a bucket that appears to have undelivered events. inspect may find none, if the
// usage is only estimated by open reservations.
type candidate struct {
	bucketID
	events int
}

// scanResult is what one walk over all buckets has found.
type scanResult struct {
	batch  []candidate // the candidates that this node is responsible for, the most urgent first
	events int         // the number of this node's events, including those that did not fit into batch
	any    bool        // at least one bucket is a candidate, whichever node is responsible for it
}

// scan walks all quota buckets and denials, and returns up to size candidates that this node is
// responsible for.
func (s *Sender) scan(size int) (found scanResult) {
	queues, tracked := queues{}, map[bucketID]bool{}
	offer := func(id bucketID, in epoch, events []event) {
		p, known := s.attempts.review(id, in, events)
		if known {
			tracked[id] = true
		}
		found.events += len(events)
		queues.of(queueID{p, id.limit, events[0].marker}).offer(candidate{id, len(events)}, size)
	}
	s.eachDenial(func(id bucketID, d *due) { offer(id, d.epoch, d.events) })
	if present, closed := s.windows(); len(present) > 0 {
		var events []event
		s.cfg.Limiter.EachQuotaBucket(func(l *limit.Limit, key string, b *crdt.Bucket) {
			events = events[:0]
			switch {
			case present[l.Series]:
				events = s.appendThresholds(events, l, key, b, b.Used())
			case closed[l.Series] && !l.IsPresent():
				events = appendClosed(events, l, b)
			}
			if len(events) == 0 {
				return
			}
			found.any = true
			if s.owns(l.Name, key) {
				offer(bucketID{limit: l.Name, key: key, window: l.First}, epoch{b.EpochAt(), l.Erasure(key).At}, events)
			}
		})
	}
	s.attempts.retain(tracked)
	found.batch = queues.batch(size)
	return found
}

type queueID struct {
	priority priority
	limit    string
	marker   crdt.Marker
}

// queues keeps limits and event types apart, so that a flood of one kind does not hold up the others.
type queues map[queueID]*sample

func (q queues) of(id queueID) *sample {
	if q[id] == nil {
		q[id] = new(sample)
	}
	return q[id]
}

// batch returns up to size candidates by priority. Queues of the same priority take turns.
func (q queues) batch(size int) (batch []candidate) {
	for p := untried; p <= notNow; p++ {
		var lists [][]candidate
		for id, s := range q {
			if id.priority == p {
				lists = append(lists, s.shuffled())
			}
		}
		for i := 0; len(lists) > 0 && len(batch) < size; i++ {
			for _, list := range lists {
				batch = append(batch, list[i])
			}
			lists = slices.DeleteFunc(lists, func(list []candidate) bool { return len(list) == i+1 })
		}
	}
	return batch[:min(size, len(batch))]
}

// windows returns two sets of Limit.Series values, each of which identifies the buckets of one
// window. present has the current windows of limits that send events, and closed has the previous
// windows for which quota.closed may be sent now.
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

// These constants define how long quota.closed is delayed, so that usage from other nodes can still
// arrive.
const (
	closeAfter   = time.Minute      // wait after a window's end; this is the largest expected clock skew
	exchangeTime = 30 * time.Second // wait after an unreachable member has returned
	majorityWait = time.Hour        // wait for unreachable members and stores, if this node is in the majority
	minorityWait = 6 * time.Hour    // longer in a minority, because receivers keep the first event, and the majority's is more complete
)

// noteCompleteness sets completeAt to the current time if this node has reached all members for
// long enough to have all their usage.
func (s *Sender) noteCompleteness() {
	now := s.cfg.Limiter.Now()
	if s.activeSince.IsZero() {
		s.activeSince = now
	}
	if s.cfg.Limiter.ReachedAllFor() >= exchangeTime {
		s.completeAt = now
	}
}

// mayClose reports whether the usage of a window is complete, or this node has waited long enough
// for the rest.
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

// sample is a uniform random sample of bounded size (reservoir sampling). Candidates that reappear
// in every scan, as those with an open reservation do, therefore cannot crowd out the others.
type sample struct {
	kept    []candidate
	offered int
}

func (s *sample) offer(c candidate, size int) {
	s.offered++
	if len(s.kept) < size {
		s.kept = append(s.kept, c)
	} else if i := rand.N(s.offered); i < size {
		s.kept[i] = c
	}
}

func (s *sample) shuffled() []candidate {
	rand.Shuffle(len(s.kept), func(i, j int) { s.kept[i], s.kept[j] = s.kept[j], s.kept[i] })
	return s.kept
}

// due holds the undelivered events of a bucket at one moment.
type due struct {
	window    *limit.Limit
	epoch     epoch
	events    []event
	usage     usage
	remaining int64 // tokens; for a denial, those of the whole chain
}

// inspect returns a bucket's undelivered events. It counts only confirmed usage, and not the
// estimates of open reservations.
func (s *Sender) inspect(id bucketID) (d due) {
	if id.denied {
		return s.inspectDenial(id)
	}
	present := s.cfg.Limiter.Find(id.limit)
	if present == nil || !hasEvents(present) {
		return d
	}
	d.window = present
	if id.window != present.First {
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
	switch _, hasCoordinator := s.cfg.Limiter.Coordinates(); {
	// Without a coordinator, this node may have missed a top-up, and a warn_below event could
	// trigger a second purchase.
	case l.IsPresent() && l.Strict && l.WarnBelow > 0 && !hasCoordinator:
	case l.IsPresent():
		d.events = s.appendThresholds(nil, l, id.key, &b, min(used, b.Used())) // a reset may have come between the two reads
	case final:
		d.events = appendClosed(nil, l, &b)
	}
	d.usage, d.remaining = usageOf(present, l, id.key, used), (l.Effective() - used).Whole()
	return d
}

// describe returns the data of one event.
func (d *due) describe(e event) usage {
	u := d.usage
	switch {
	case e.percent > 0:
		u.Threshold = float64(e.percent) / 100
	case e.marker == crdt.MarkWarned:
		u.Below, u.Remaining = d.window.WarnBelow, &d.remaining
	case e.marker == unmarked:
		u.Remaining = &d.remaining
	}
	return u
}

// markAfter returns the value that the bucket's marker, its record of delivered events, gets after
// event i has been delivered. For the last warn_at event of a lifetime quota, that value covers all
// usage so far. Otherwise each purchase would raise the threshold to a value that the existing
// usage already exceeds, and cause another warning.
func (d *due) markAfter(i int) int64 {
	e := d.events[i]
	if isLast := i+1 == len(d.events) || d.events[i+1].percent == 0; isLast && e.percent > 0 && d.window.Window == crdt.Lifetime {
		return max(e.mark, min(int64(d.usage.Used), crdt.MaxMark))
	}
	return e.mark
}
