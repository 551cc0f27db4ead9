package client

import (
	"math"
	"sync"
	"time"
)

// The scheduler decides which queued jobs may have a wait open on a node. It has no clock, timer or I/O: each job's goroutine calls check,
// and sleeps until the time that it returns or until it is woken. DESIGN.md has the rules, which all three clients share.

const (
	defaultMaxWaits = 96
	priorities      = 3

	unsentGrace    = time.Second           // for which a job that was never sent is held, even beyond its deadline
	earlyDenial    = time.Second           // a job ends at once if its line holds back this much longer than the job can wait
	longestHold    = 5 * time.Second       // then a line asks again, because a config edit or a reset may have made room
	settlementLag  = time.Second           // that a settlement may need to reach the queue's owner
	quickestRetry  = 20 * time.Millisecond // during that time
	grantsPerPlace = 8                     // after a denial, so many grants let a line open one more wait
)

type jobState int

const (
	jobHeld   jobState = iota // in memory
	jobPlaced                 // it may have a wait open
	jobEnded
)

type tenantID struct {
	name string
	rank int // of the priority; 0 is the highest
}

type lineID struct {
	tenant tenantID
	bucket string // the limit or group, the keys and the queue's limit
}

// queuedJob is a take or a reservation, from its arrival until its result.
type queuedJob struct {
	id       lineID
	cost     float64
	deadline time.Time
	woken    chan struct{} // has room for one

	// The rest belongs to the scheduler.
	entry   entry[*queuedJob]
	line    *line
	state   jobState
	expires time.Time
	sent    bool
}

func (j *queuedJob) wake() {
	select {
	case j.woken <- struct{}{}:
	default:
	}
}

// line is the jobs with one lineID, in order of arrival.
type line struct {
	id     lineID
	tenant *tenant
	entry  entry[*line] // in its tier if it is ready for a place, or in its tenant if it holds back
	held   minHeap[*queuedJob]
	open   int     // waits
	window float64 // the most that may be open

	tagged  bool    // its next job has a turn
	tag     float64 // that turn, by the tier's clock
	charged float64 // to the tenant for it

	denied  *queuedJob // if set, the line holds back
	retryAt time.Time  // by Retry-After
	askAt   time.Time  // when it stops holding back

	freed     int // settlements that no grant has followed yet
	settledAt time.Time
}

// tenant is a tenant within one priority.
type tenant struct {
	lines       int
	counter     float64        // the tag of its next turn
	holdingBack minHeap[*line] // by their oldest jobs
}

// tier is the lines of one priority that are ready for a place.
type tier struct {
	first, further       minHeap[*line] // without an open wait, and with one
	maxFirst, maxFurther int            // open waits of each kind, in all tiers, at which this one gets no more
	waiting, minFirst    int            // its lines with an open wait, and how many it may have even beyond maxFirst
	clock                float64        // the latest tag that got a place
}

type scheduler struct {
	mu                     sync.Mutex // guards the rest, and all lines, tenants and jobs
	tiers                  [priorities]tier
	lines                  map[lineID]*line
	tenants                map[tenantID]*tenant
	firstOpen, furtherOpen int
	arrivals               uint64
}

func newScheduler(places int) *scheduler {
	s := &scheduler{lines: map[lineID]*line{}, tenants: map[tenantID]*tenant{}}
	further, headroom := places/3, (places-1)/12+1
	for rank := range s.tiers {
		s.tiers[rank].maxFirst = max(1, places-further-rank*headroom)
		s.tiers[rank].maxFurther = further - rank*headroom
		s.tiers[rank].minFirst = headroom / 2
	}
	return s
}

// add puts a job at the end of its line. The caller must call remove.
func (s *scheduler) add(j *queuedJob, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.arrivals++
	j.line, j.entry = s.getOrCreate(j.id), entry[*queuedJob]{value: j, arrival: s.arrivals}
	j.expires = now.Add(max(j.deadline.Sub(now), unsentGrace))
	j.line.held.add(&j.entry)
	s.update(j.line)
}

// check returns a job's state. For a held job, wait is the time until the next check. For one that has ended, it is its Retry-After.
func (s *scheduler) check(j *queuedJob, now time.Time) (state jobState, wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := j.line
	hopeless := l.denied != nil && l.retryAt.Sub(j.expires) > earlyDenial
	switch {
	case j.state != jobHeld:
		return j.state, 0
	case hopeless:
		return jobEnded, l.retryAt.Sub(now)
	case !now.Before(j.expires):
		return jobEnded, 0
	case l.denied == nil || l.held.first() != j: // the first job keeps the line's time
		return jobHeld, j.expires.Sub(now)
	case now.Before(l.askAt):
		return jobHeld, min(l.askAt.Sub(now), j.expires.Sub(now))
	}
	l.denied = nil
	s.update(l)
	return j.state, j.expires.Sub(now)
}

// retry returns a denied job to its position, and makes its line hold back.
func (s *scheduler) retry(j *queuedJob, now time.Time, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := j.line
	s.vacate(l)
	j.state, j.expires = jobHeld, j.deadline
	l.held.add(&j.entry)
	sinceSettled := now.Sub(l.settledAt)
	if sinceSettled >= settlementLag {
		l.freed = 0
	}
	if l.freed > 0 {
		delay = min(delay, max(sinceSettled, quickestRetry))
	}
	if l.denied == nil || l.held.first() == j {
		l.denied, l.retryAt, l.askAt = j, now.Add(delay), now.Add(min(delay, longestHold))
	}
	l.window = 1
	s.update(l)
}

// remove ends a job in any state.
func (s *scheduler) remove(j *queuedJob, granted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := j.line
	if j.state == jobEnded {
		return
	}
	if j.state == jobPlaced {
		s.vacate(l)
	}
	j.state = jobEnded
	j.entry.remove()
	if l.denied == j { // the next job may cost less
		l.denied = nil
	}
	if granted {
		l.window += 1.0 / grantsPerPlace
		l.freed = max(0, l.freed-1)
	}
	s.update(l)
}

// settled resumes the lines that a settlement may have made room for: the tenant's most urgent one, and the reservation's own.
func (s *scheduler) settled(id lineID, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	urgent, own := s.mostUrgent(id.tenant.name), s.lines[id]
	if urgent != nil && urgent != own {
		s.resume(urgent, now)
	}
	if own != nil {
		s.resume(own, now)
	}
}

// endHeld ends all jobs that have no place.
func (s *scheduler) endHeld() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.lines {
		for j := l.held.first(); j != nil; j = l.held.first() {
			j.state = jobEnded
			j.entry.remove()
			j.wake()
		}
		l.denied = nil
		s.file(l)
	}
}

// The callers of the remaining methods hold mu.

func (s *scheduler) getOrCreate(id lineID) *line {
	if l := s.lines[id]; l != nil {
		return l
	}
	if s.tenants[id.tenant] == nil {
		s.tenants[id.tenant] = new(tenant)
	}
	l := &line{id: id, tenant: s.tenants[id.tenant], window: math.Inf(1)}
	l.entry.value = l
	l.tenant.lines++
	s.lines[id] = l
	return l
}

func (s *scheduler) drop(l *line) {
	delete(s.lines, l.id)
	l.tenant.lines--
	if l.tenant.lines == 0 {
		delete(s.tenants, l.id.tenant)
	}
}

func (s *scheduler) mostUrgent(name string) *line {
	for rank := range priorities {
		t := s.tenants[tenantID{name, rank}]
		if t != nil && t.holdingBack.first() != nil {
			return t.holdingBack.first()
		}
	}
	return nil
}

func (s *scheduler) resume(l *line, now time.Time) {
	l.freed++
	l.denied, l.settledAt = nil, now
	s.update(l)
}

// update follows a change to a line, and hands out the free places.
func (s *scheduler) update(changed *line) {
	s.file(changed)
	for rank := range s.tiers {
		t := &s.tiers[rank]
		for l := s.nextOf(t); l != nil; l = s.nextOf(t) {
			s.place(l)
		}
	}
}

// file puts a line where its state belongs.
func (s *scheduler) file(l *line) {
	l.entry.remove()
	j, t := l.held.first(), &s.tiers[l.id.tenant.rank]
	switch {
	case j == nil:
		l.tenant.counter -= l.charged
		l.tagged, l.charged = false, 0
		if l.open == 0 {
			s.drop(l)
		}
	case l.denied != nil:
		l.entry.order, l.entry.arrival = 0, j.entry.arrival
		l.tenant.holdingBack.add(&l.entry)
		j.wake()
	case l.open == 0:
		t.enqueue(l, &t.first)
	case float64(l.open+1) <= l.window:
		t.enqueue(l, &t.further)
	}
}

// enqueue gives a line's next job a turn, by start-time fair queueing. A retry is not charged again.
func (t *tier) enqueue(l *line, ready *minHeap[*line]) {
	j := l.held.first()
	if !l.tagged {
		l.tagged, l.tag = true, max(l.tenant.counter, t.clock)
		if !j.sent {
			l.charged = j.cost
		}
		l.tenant.counter = l.tag + l.charged
	}
	l.entry.order, l.entry.arrival = l.tag, j.entry.arrival
	ready.add(&l.entry)
}

// nextOf returns the line that gets a place now, if any. No line gets a further wait while another lacks its first, or it could keep its
// place forever.
func (s *scheduler) nextOf(t *tier) *line {
	l := t.first.first()
	switch {
	case l != nil && (s.firstOpen < t.maxFirst || t.waiting < t.minFirst && s.firstOpen < s.tiers[0].maxFirst):
		return l
	case l == nil && s.furtherOpen < t.maxFurther:
		return t.further.first()
	}
	return nil
}

func (s *scheduler) place(l *line) {
	j, t := l.held.first(), &s.tiers[l.id.tenant.rank]
	j.entry.remove()
	j.state, j.sent = jobPlaced, true
	j.wake()
	t.clock = max(t.clock, l.tag)
	l.tagged, l.charged = false, 0
	if l.open == 0 {
		s.firstOpen++
		t.waiting++
	} else {
		s.furtherOpen++
	}
	l.open++
	s.file(l)
}

func (s *scheduler) vacate(l *line) {
	l.open--
	if l.open == 0 {
		s.firstOpen--
		s.tiers[l.id.tenant.rank].waiting--
	} else {
		s.furtherOpen--
	}
}
