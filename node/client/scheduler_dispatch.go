package client

// This part of the scheduler orders the lines, and gives them the permits that are free.

// update must be called after a line of jobs has changed.
func (s *scheduler) update(changed *line) {
	s.file(changed)
	s.dispatch()
}

// dispatch hands out the free permits: to waits in order of priority, then as spare ones, and then
// to probes.
func (s *scheduler) dispatch() {
	for s.firstOpen+s.furtherOpen+s.probing < s.permits {
		mayWait := s.firstOpen+s.furtherOpen < s.permits-1 // the last permit is for probes
		next, doubt := s.nextLine(), s.doubts.first()
		switch {
		case mayWait && next != nil:
			s.issuePermit(next)
		case mayWait && doubt != nil && s.sparesOpen < s.sparesFor(doubt.lines.first().held.first()):
			s.sparesOpen++
			doubt.lines.first().spare = true
			s.issuePermit(doubt.lines.first())
		case s.probes.first() != nil:
			s.startProbe(s.probes.first())
		default:
			return
		}
	}
}

// sparesFor returns the number of spare permits in use at which a job gets none. Half are kept for
// doubtful jobs.
func (s *scheduler) sparesFor(j *queuedJob) int {
	if j.doubtful {
		return s.spares
	}
	return s.spares / 2
}

// file puts l, a queue of jobs, into the heap from which it will be served next: tenant.holdingBack
// if it is backing off after a denial, tier.first if it has no wait (a request that waits for
// tokens) open on a node, or tier.further if it may open another one. A line that has no job left
// to send, is being probed, or may open no more waits, is in none of them. A line with neither jobs
// nor open waits is deleted.
func (s *scheduler) file(l *line) {
	defer s.fileProbe(l.bucket)
	l.entry.remove()
	l.turn.remove()
	j, t := l.held.first(), &s.tiers[l.id.tenant.rank]
	if j == nil {
		l.tenant.counter -= l.charged
		l.tagged, l.charged = false, 0
		if l.open == 0 {
			s.drop(l)
		}
		return
	}
	t.assignTag(l)
	l.turn.rank = l.id.tenant.rank
	l.turn.order = l.served + l.pending + j.cost
	l.turn.arrival = j.entry.arrival
	if l.denied != nil { // it would not be in the node's queue either, so it blocks nobody and saves up no turns
		l.turn.rank += priorities
		l.served = l.bucket.clocks[l.id.tenant.rank]
	}
	l.bucket.lines.add(&l.turn)

	l.entry.order, l.entry.arrival = l.tag, j.entry.arrival
	switch {
	case l.denied != nil:
		l.entry.order = 0
		l.tenant.holdingBack.add(&l.entry)
		j.wake()
	case l.bucket.probe != nil && l.bucket.probe.line == l:
	case l.open == 0:
		t.first.add(&l.entry)
	case float64(l.open+1) <= l.window:
		t.further.add(&l.entry)
	}
}

// assignTag gives the next job of a line its virtual start time, as in start-time fair queueing. A
// job's cost delays the tenant's later jobs, but it is counted only on the job's first attempt.
func (t *tier) assignTag(l *line) {
	if l.tagged {
		return
	}
	l.tagged, l.tag = true, max(l.tenant.counter, t.clock)
	if j := l.held.first(); !j.sent {
		l.charged = j.cost
	}
	l.tenant.counter = l.tag + l.charged
}

// takeTurn uses up a line's tag.
func (s *scheduler) takeTurn(l *line) {
	t := &s.tiers[l.id.tenant.rank]
	t.clock = max(t.clock, l.tag)
	l.tagged, l.charged = false, 0
}

// nextLine returns the line of jobs that may open the next wait on a node, or nil. No line gets an
// additional wait while another line of its priority has none, because a busy line could otherwise
// starve the others.
func (s *scheduler) nextLine() *line {
	for rank := range s.tiers {
		t := &s.tiers[rank]
		first, further := t.first.first(), t.further.first()
		// Each priority may have a few first waits beyond its bound, but not to overtake a more
		// urgent job in memory.
		exempt := first != nil && t.firstOpen < s.spares/2 && first.bucket.lines.first().turn.rank == rank
		switch {
		case first != nil && (s.firstOpen-s.sparesOpen < t.maxFirst || exempt):
			return first
		case first == nil && further != nil && s.furtherOpen < t.maxFurther:
			return further
		}
	}
	return nil
}

func (s *scheduler) issuePermit(l *line) {
	j := l.held.first()
	j.entry.remove()
	j.entry.rank, j.entry.order = l.turn.rank, l.turn.order
	l.bucket.open.add(&j.entry)
	l.pending += j.cost
	j.sent, j.doubtful = true, false
	s.setState(j, jobPermitted)
	s.takeTurn(l)
	if l.open == 0 {
		s.firstOpen++
		s.tiers[l.id.tenant.rank].firstOpen++
	} else {
		s.furtherOpen++
	}
	l.open++
	s.file(l)
}

// vacate frees a job's permit, if it has one, and holds the job at its original position in its line.
func (s *scheduler) vacate(j *queuedJob) {
	l := j.line
	switch j.state {
	case jobProbing:
		l.bucket.probe = nil
		s.probing--
	case jobPermitted:
		j.entry.remove()
		j.entry.rank, j.entry.order = 0, 0
		l.held.add(&j.entry)
		l.pending -= j.cost
		if l.spare && l.open == 1 {
			l.spare = false
			s.sparesOpen--
		}
		l.open--
		if l.open == 0 {
			s.firstOpen--
			s.tiers[l.id.tenant.rank].firstOpen--
		} else {
			s.furtherOpen--
		}
	case jobHeld, jobEnded:
	}
	j.state = jobHeld
}
