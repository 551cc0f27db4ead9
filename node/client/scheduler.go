package client

import (
	"math"
	"sync"
	"time"
)

// The scheduler decides which queued jobs may have a wait open on a node. The permission to open one wait is called a place. The scheduler has no
// clock, timer or I/O: each job's goroutine calls check, and then sleeps for the returned duration or until it is woken. DESIGN.md has the rules,
// which the Go, JavaScript and Python clients share.

const (
	defaultMaxWaits = 96
	priorities      = 3

	unsentGrace    = time.Second           // a job that was never sent is held at least this long, even beyond its deadline
	earlyDenial    = time.Second           // a job is denied at once if its line's Retry-After is this far beyond its deadline
	longestHold    = 5 * time.Second       // the longest back-off of a line, because a config edit or a reset may have freed tokens
	settlementLag  = time.Second           // the time that a settlement may need to reach the node that owns the queue
	quickestRetry  = 20 * time.Millisecond // the shortest retry delay during settlementLag
	grantsPerPlace = 8                     // after a denial, a line may open one more wait for every this many grants
)

type jobState int

const (
	jobHeld   jobState = iota // waiting in memory for a place
	jobPlaced                 // has a place, and so may have a wait open on a node
	jobEnded
)

type tenantID struct {
	name string
	rank int // the priority; 0 is the highest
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
	woken    chan struct{} // signaled by wake; buffered, with capacity 1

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

// line is the FIFO queue of the jobs that have the same tenant, priority and bucket. After a denial, a line holds back: it sends no request to a node
// until askAt.
type line struct {
	id     lineID
	tenant *tenant
	entry  entry[*line] // in a heap of its tier while it may open a wait, or in tenant.holdingBack
	held   minHeap[*queuedJob]
	open   int     // number of open waits
	window float64 // maximum number of open waits

	tagged  bool    // whether tag has been assigned for the next job
	tag     float64 // the next job's start tag for fair queueing, in the tier's virtual time
	charged float64 // the cost that was added to tenant.counter for that job

	denied  *queuedJob // the job whose denial makes the line hold back, or nil
	retryAt time.Time  // when the denial's Retry-After ends
	askAt   time.Time  // when the line stops holding back

	freed     int // number of settlements that no grant has followed yet
	settledAt time.Time
}

// tenant is the scheduling state of one tenant at one priority.
type tenant struct {
	lines       int
	counter     float64        // the earliest virtual time at which the tenant's next job may start; see line.tag
	holdingBack minHeap[*line] // ordered by the arrival of each line's oldest job
}

// tier holds the lines of one priority that are ready for a place, which is the permission to open one wait on a node.
type tier struct {
	first, further       minHeap[*line] // lines without an open wait, and lines that already have one
	maxFirst, maxFurther int            // the tier gets no place once all tiers together have this many open waits of that kind
	waiting, minFirst    int            // the tier's lines with an open wait, and how many it may have regardless of maxFirst
	clock                float64        // virtual time: the highest start tag that has got a place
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

// check returns a job's state. For a job that is still held in memory, the result wait is the time until it should be checked again. For a job that has
// ended, it is the Retry-After to report, or 0.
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
	case l.denied == nil || l.held.first() != j: // only the first job sets a timer for the end of the line's back-off
		return jobHeld, j.expires.Sub(now)
	case now.Before(l.askAt):
		return jobHeld, min(l.askAt.Sub(now), j.expires.Sub(now))
	}
	l.denied = nil
	s.update(l)
	return j.state, j.expires.Sub(now)
}

// retry puts a denied job back at its original position in its line, and keeps the line from sending requests for up to the given delay.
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

// settled ends the back-off of the lines of jobs for which a settlement may have freed tokens: the reservation's own line, and the most urgent of the
// tenant's lines that are backing off after a denial.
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

// endHeld ends all jobs that are still held in memory. It leaves those that may have a wait open on a node.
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

// update must be called after a line of jobs has changed. It moves the line to the right heap, and then lets jobs open waits on the nodes in order of
// priority, until the bounds on open waits are reached.
func (s *scheduler) update(changed *line) {
	s.file(changed)
	for rank := range s.tiers {
		t := &s.tiers[rank]
		for l := s.nextOf(t); l != nil; l = s.nextOf(t) {
			s.place(l)
		}
	}
}

// file puts l, a queue of jobs, into the heap from which it will be served next: tenant.holdingBack if it is backing off after a denial, tier.first if
// it has no wait (a request that waits for tokens) open on a node, or tier.further if it may open another one. A line that has no job left to send, or
// that may open no more waits, is in no heap. A line with neither jobs nor open waits is deleted.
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

// enqueue adds a line of jobs to the given heap, which is ordered by the virtual start time (the tag) of each line's next job, as in start-time fair
// queueing. A job's cost delays the tenant's later jobs, but it is counted only on the job's first attempt.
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

// nextOf returns the line of jobs in the tier that may open the next wait on a node, or nil. No line gets an additional wait while another line has none,
// because a busy line could otherwise starve the others.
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
