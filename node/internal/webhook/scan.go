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
	denied     bool   // it stands for the denials of the bucket, which have an event of their own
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

// scan finds up to size candidates of this node.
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

// due is the undelivered events of a bucket at one moment.
type due struct {
	window    *limit.Limit
	epoch     epoch
	events    []event
	usage     usage
	remaining int64 // tokens; for a denial, those of the whole chain
}

// inspect reads a bucket's events from its usage without estimates.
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
	case l.IsPresent() && l.Strict && l.WarnBelow > 0 && !hasCoordinator: // this node may have missed a purchase, and would sell another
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

// markAfter returns the marker's value once event i is delivered. The last warn_at event of a lifetime quota covers all usage so far. Otherwise
// each purchase would move a threshold into that usage, and cause the next warning.
func (d *due) markAfter(i int) int64 {
	e := d.events[i]
	if isLast := i+1 == len(d.events) || d.events[i+1].percent == 0; isLast && e.percent > 0 && d.window.Window == crdt.Lifetime {
		return max(e.mark, min(int64(d.usage.Used), crdt.MaxMark))
	}
	return e.mark
}
