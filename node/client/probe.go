package client

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"
)

// A probe is a wait of 1 ms. It gets a job that a node would grant at once past the waits that are
// open for other keys. Because it passes through the node's queue, it overtakes nobody there. All
// methods in this file are part of the scheduler.

// recheckEvery is the average time between two probes of a client that are repeated in the hope
// that tokens have been freed.
const recheckEvery = 20 * time.Millisecond

// bucket holds the lines with the same limit or group, keys and queue limit. Only the first job of
// its first line is probed, so that a probe overtakes nobody in memory either.
type bucket struct {
	entry  entry[*bucket]             // in scheduler.probes while a probe is due
	doubt  entry[*bucket]             // in scheduler.doubts
	shares map[string]*entry[*bucket] // in scheduler.sharing

	clocks [priorities]float64 // virtual time, as in a node's queue: the highest line.served
	lines  minHeap[*line]      // those with held jobs, in the order in which a node would serve them
	open   minHeap[*queuedJob] // the jobs with an open wait, in the same order
	probe  *queuedJob          // the job that is being probed, or nil; it keeps its position in its line
}

func newBucket(shares []string) *bucket {
	b := &bucket{shares: map[string]*entry[*bucket]{}}
	b.entry.value, b.doubt.value = b, b
	for _, share := range shares {
		b.shares[share] = &entry[*bucket]{value: b}
	}
	return b
}

// postpone ends a probe that a node has denied. The denial also ends the overdue jobs behind the
// probed one.
func (s *scheduler) postpone(j *queuedJob, now time.Time, denial outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, b := j.line, j.line.bucket
	s.vacate(j)
	j.denial = denial
	j.probeAt = now.Add(l.shorten(s.probeDelay(j, denial.retryAfter()), now))
	j.forecast = denial.retryAfter()
	left := j.deadline.Sub(now)
	j.doubtful = j.forecast > left // only a node knows whether a settlement could still help, and it tells only a real wait

	behind := slices.Collect(maps.Keys(s.overdue[b]))
	if b.lines.first() != l || l.held.first() != j { // a job has arrived ahead of j
		behind = nil
	}
	isCheaper := func(other *queuedJob) bool { return other.cost < j.cost }
	// A cheaper overdue job cannot wait for that answer.
	leaves := left <= 0 || j.forecast-left > earlyDenial && slices.ContainsFunc(behind, isCheaper)
	for _, other := range behind {
		switch {
		case other.hasKey && !isCheaper(other) && j.forecast > earlyDenial: // a node grants it only if it is a repeat, so it overtakes nobody
			s.isolate(other)
		case !leaves || !isCheaper(other):
			s.deny(other, denial)
		}
	}
	if leaves {
		s.deny(j, denial)
	} else {
		s.file(l)
	}
	s.dispatch()
}

// denyOverdue ends all overdue jobs after a probe has reached no node, because their own probes
// could take a timeout each.
func (s *scheduler) denyOverdue(denial outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, jobs := range s.overdue {
		for j := range jobs {
			s.deny(j, denial)
		}
	}
	s.dispatch()
}

// The callers of the remaining methods hold mu.

// probeDelay returns the time until the next probe of a job. Retry-After is only a forecast: a
// settlement can free tokens sooner, and other callers can take them first. So it is followed only
// while it keeps shrinking. Otherwise the delay grows with the number of buckets, which bounds the
// rate of probes.
func (s *scheduler) probeDelay(j *queuedJob, retryAfter time.Duration) time.Duration {
	delay := max(min(retryAfter, longestHold), time.Duration(len(s.buckets))*recheckEvery)
	if retryAfter < j.forecast/2 {
		return min(delay, retryAfter)
	}
	return delay
}

// isolate moves an overdue job to a bucket of its own, so that it gets its own probe.
func (s *scheduler) isolate(j *queuedJob) {
	s.end(j)
	s.hold(j, s.getOrCreate(lineID{j.id.tenant, strconv.FormatUint(s.arrivals, 10)}, nil))
}

// fileProbe puts a bucket into the heaps that the state of its first held job calls for. Within a
// priority, first probes precede repeated ones, and then the earliest deadline goes first.
func (s *scheduler) fileProbe(b *bucket) {
	b.entry.remove()
	b.doubt.remove()
	l := b.lines.first()
	isNext := l != nil && b.isNext(l)
	s.fileShares(b, isNext)
	if l == nil || b.probe != nil {
		return
	}
	j := l.held.first()
	b.entry.position = position{2 * l.id.tenant.rank, float64(j.deadline.UnixMilli()), j.entry.arrival}
	if j.denial.Decision != nil {
		b.entry.rank++
	}
	if isNext && (j.doubtful || j.forecast <= longestHold) { // a probe would lose the refill to any waiter on the node
		b.doubt.position = b.entry.position
		if !j.doubtful {
			b.doubt.rank += 2 * priorities
		}
		s.doubts.add(&b.doubt)
	}
	switch {
	case len(s.overdue[b]) > 0:
		b.entry.order = 0
		s.probes.add(&b.entry)
	case isNext && j.probeAt.IsZero():
		s.probes.add(&b.entry)
	}
}

// fileShares lists a bucket under each of its shares, by the priority and arrival of its first job,
// or else removes it from there.
func (s *scheduler) fileShares(b *bucket, listed bool) {
	for share, e := range b.shares {
		e.remove()
		h := cmp.Or(s.sharing[share], new(minHeap[*bucket]))
		if listed {
			turn := b.lines.first().turn
			e.position = position{rank: turn.rank, arrival: turn.arrival}
			h.add(e)
		}
		s.sharing[share] = h
		if h.first() == nil {
			delete(s.sharing, share)
		}
	}
}

// firstSharing returns the first line that is listed under each share.
func (s *scheduler) firstSharing(shares []string) (lines []*line) {
	for _, share := range shares {
		if h := s.sharing[share]; h != nil {
			lines = append(lines, h.first().lines.first())
		}
	}
	return lines
}

// isNext reports whether a node would serve the first held job of the bucket's first line before
// all of the bucket's open waits.
func (b *bucket) isNext(l *line) bool {
	if l.open > 0 || l.denied != nil {
		return false
	}
	open := b.open.first()
	return open == nil || l.turn.precedes(open.entry.position)
}

func (s *scheduler) startProbe(b *bucket) {
	l := b.lines.first()
	b.probe = l.held.first()
	s.probing++
	s.setState(b.probe, jobProbing)
	s.file(l)
}
