package client

import (
	"maps"
	"slices"
	"time"
)

// A probe is a wait of 1 ms. It gets a job that a node would grant at once past the waits that are open for other keys. Because it passes through the
// node's queue, it overtakes nobody there. All methods in this file are part of the scheduler.

// recheckEvery is the average time between two probes of a client that are repeated in the hope that tokens have been freed.
const recheckEvery = 20 * time.Millisecond

// bucket holds the lines with the same limit or group, keys and queue limit. Only the first job of its first line is probed, so that a probe overtakes
// nobody in memory either.
type bucket struct {
	entry entry[*bucket]      // in scheduler.probes while a probe is due
	lines minHeap[*line]      // those with held jobs, in the order in which a node would serve them
	open  minHeap[*queuedJob] // the jobs with an open wait, by priority and cost
	probe *queuedJob          // the job that is being probed, or nil; it keeps its position in its line
}

// postpone ends a probe that a node has denied. The denial also ends the overdue jobs behind the probed one.
func (s *scheduler) postpone(j *queuedJob, now time.Time, denial outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, b := j.line, j.line.bucket
	s.vacate(j)
	j.denial = denial
	j.probeAt = now.Add(l.shorten(s.probeDelay(j, denial.retryAfter()), now))
	j.forecast = denial.retryAfter()

	behind := slices.Collect(maps.Keys(s.overdue[b]))
	if b.lines.first() != l || l.held.first() != j { // a job has arrived ahead of j
		behind = nil
	}
	isCheaper := func(other *queuedJob) bool { return other.cost < j.cost }
	// A settlement may yet free tokens for a job that its forecast rules out, so it leaves early only to let a cheaper one try.
	left := j.deadline.Sub(now)
	leaves := left <= 0 || j.forecast-left > earlyDenial && slices.ContainsFunc(behind, isCheaper)
	for _, other := range behind {
		if !leaves || !isCheaper(other) {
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

// denyOverdue ends all overdue jobs after a probe has reached no node, because their own probes could take a timeout each.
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

// probeDelay returns the time until the next probe of a job. Retry-After is only a forecast: a settlement can free tokens sooner, and other callers
// can take them first. So it is followed only while it keeps shrinking. Otherwise the delay grows with the number of buckets, which bounds the rate of
// probes.
func (s *scheduler) probeDelay(j *queuedJob, retryAfter time.Duration) time.Duration {
	delay := max(min(retryAfter, longestHold), time.Duration(len(s.buckets))*recheckEvery)
	if retryAfter < j.forecast/2 {
		return min(delay, retryAfter)
	}
	return delay
}

// fileProbe puts a bucket into scheduler.probes if a probe is due. Within a priority, first probes precede repeated ones, and then the earliest deadline
// goes first.
func (s *scheduler) fileProbe(b *bucket) {
	b.entry.remove()
	l := b.lines.first()
	if l == nil || b.probe != nil {
		return
	}
	j := l.held.first()
	switch {
	case len(s.overdue[b]) > 0:
		b.entry.order = 0
	case l.open > 0, l.denied != nil, !j.probeAt.IsZero(), b.hasWaitAhead(j):
		return
	default:
		b.entry.order = float64(j.deadline.UnixMilli())
	}
	b.entry.rank, b.entry.arrival = 2*l.id.tenant.rank, j.entry.arrival
	if j.denial.Decision != nil {
		b.entry.rank++
	}
	s.probes.add(&b.entry)
}

// hasWaitAhead reports whether an open wait shows that j would not be granted now: it has a higher priority, or the same one and no higher cost.
func (b *bucket) hasWaitAhead(j *queuedJob) bool {
	open := b.open.first()
	if open == nil {
		return false
	}
	theirs, ours := open.id.tenant.rank, j.id.tenant.rank
	return theirs < ours || theirs == ours && open.cost <= j.cost
}

func (s *scheduler) startProbe(b *bucket) {
	l := b.lines.first()
	b.probe = l.held.first()
	s.probing++
	s.setState(b.probe, jobProbing)
	s.file(l)
}
