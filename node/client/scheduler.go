package client

import (
	"math"
	"slices"
	"sync"
	"time"
)

// The scheduler decides which queued jobs may have a wait open on a node. A job needs a permit to
// open one wait. The scheduler has no clock, timer or I/O: each job's goroutine calls check, and
// then sleeps for the returned duration or until it is woken. DESIGN.md has the rules, which the
// Go, JavaScript and Python clients share.

const (
	defaultMaxWaits = 96
	priorities      = 3

	earlyDenial     = time.Second           // a job is denied at once if its line's Retry-After is this far beyond its deadline
	longestHold     = 5 * time.Second       // the longest back-off of a line, because a config edit or a reset may have freed tokens
	settlementLag   = time.Second           // the time that a settlement may need to reach the node that owns the queue
	quickestRetry   = 20 * time.Millisecond // the shortest retry delay during settlementLag
	grantsPerPermit = 8                     // after a denial, a line may open one more wait for every this many grants
)

type jobState int

const (
	jobHeld      jobState = iota // waiting in memory for a permit
	jobPermitted                 // has a permit, and so may have a wait open on a node
	jobProbing                   // has a permit for a probe; see probe.go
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
	shares   []string // see sharesOf
	hasKey   bool     // the caller chose the idempotency key, so a node may have granted the job before
	cost     float64
	deadline time.Time
	woken    chan struct{} // signaled by wake; buffered, with capacity 1

	// The rest belongs to the scheduler.
	entry    entry[*queuedJob] // in line.held, or in bucket.open while it is permitted
	line     *line
	state    jobState
	sent     bool          // it has had a permit for a wait
	denial   outcome       // the latest one, if any
	probeAt  time.Time     // when it may be probed again; zero if it may be now
	forecast time.Duration // the Retry-After of its latest probe
	doubtful bool          // that Retry-After is beyond its deadline
}

func (j *queuedJob) wake() {
	select {
	case j.woken <- struct{}{}:
	default:
	}
}

// line is the FIFO queue of the jobs that have the same tenant, priority and bucket. After a
// denial, a line holds back: it sends no request to a node until askAt.
type line struct {
	id     lineID
	tenant *tenant
	bucket *bucket
	entry  entry[*line] // in a heap of its tier while it may open a wait, or in tenant.holdingBack
	turn   entry[*line] // in bucket.lines while it has held jobs
	held   minHeap[*queuedJob]
	open   int     // number of open waits
	window float64 // maximum number of open waits
	spare  bool    // it has a spare permit, until its last open wait ends

	tagged  bool    // whether tag has been assigned for the next job
	tag     float64 // the next job's start tag for fair queueing, in the tier's virtual time
	charged float64 // the cost that was added to tenant.counter for that job

	served  float64 // the cost that has been granted, in the bucket's virtual time
	pending float64 // the cost of the open waits

	denied  *queuedJob // the job whose denial makes the line hold back, or nil
	retryAt time.Time  // when the denial's Retry-After ends
	askAt   time.Time  // when the line stops holding back

	freed     int // number of settlements that no grant has followed yet
	settledAt time.Time
}

// shorten returns the delay before the line's next attempt, which is shorter while a settlement may
// be on its way to the queue's owner.
func (l *line) shorten(delay time.Duration, now time.Time) time.Duration {
	sinceSettled := now.Sub(l.settledAt)
	if sinceSettled >= settlementLag {
		l.freed = 0
	}
	if l.freed > 0 {
		return min(delay, max(sinceSettled, quickestRetry))
	}
	return delay
}

// tenant is the scheduling state of one tenant at one priority.
type tenant struct {
	lines       int
	counter     float64        // the earliest virtual time at which the tenant's next job may start; see line.tag
	holdingBack minHeap[*line] // ordered by the arrival of each line's oldest job
}

// tier holds the lines of one priority that are ready for a permit.
type tier struct {
	first, further       minHeap[*line] // lines without an open wait, and lines that already have one
	maxFirst, maxFurther int            // the tier gets no permit once all tiers together have this many open waits of that kind
	firstOpen            int            // its part of scheduler.firstOpen
	clock                float64        // virtual time: the highest start tag that has got a permit
}

type scheduler struct {
	mu      sync.Mutex // guards the rest, and all buckets, lines, tenants and jobs
	tiers   [priorities]tier
	buckets map[string]*bucket
	lines   map[lineID]*line
	tenants map[tenantID]*tenant
	probes  minHeap[*bucket]                // the buckets for which a probe is due
	doubts  minHeap[*bucket]                // the buckets whose first job asks for a spare permit
	sharing map[string]*minHeap[*bucket]    // by share, the buckets whose first job depends on probes
	overdue map[*bucket]map[*queuedJob]bool // the held jobs that have reached their deadline, and wait for a node's decision

	permits, spares                 int // spares is the number of permits that can be spare ones
	firstOpen, furtherOpen, probing int // the permits in use
	sparesOpen                      int // the spare ones among firstOpen
	arrivals                        uint64
}

func newScheduler(maxWaits int) *scheduler {
	permits := max(2, maxWaits) // one for a wait, and one for probes
	s := &scheduler{
		permits: permits,
		buckets: map[string]*bucket{},
		lines:   map[lineID]*line{},
		tenants: map[tenantID]*tenant{},
		sharing: map[string]*minHeap[*bucket]{},
		overdue: map[*bucket]map[*queuedJob]bool{},
	}
	further := permits / 3
	headroom := (permits-1)/12 + 1
	forProbes := (permits-1)/24 + 1
	s.spares = headroom
	for rank := range s.tiers {
		s.tiers[rank].maxFirst = max(1, permits-max(further, forProbes)-rank*headroom)
		s.tiers[rank].maxFurther = further - max(rank*headroom, forProbes)
	}
	return s
}

// add puts a job at the end of its line. The caller must call remove.
func (s *scheduler) add(j *queuedJob) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hold(j, s.getOrCreate(j.id, j.shares))
	s.dispatch()
}

// check returns a job's state, and for a held job the time until it should be checked again. Once a
// job has ended, its denial is the one to report.
func (s *scheduler) check(j *queuedJob, now time.Time) (state jobState, wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if j.state != jobHeld {
		return j.state, 0
	}
	l := j.line
	wait = j.deadline.Sub(now)
	switch {
	case l.denied != nil && (wait <= 0 || l.retryAt.Sub(j.deadline) > earlyDenial):
		s.deny(j, l.denied.denial)
		s.dispatch()
		return jobEnded, 0
	case wait <= 0:
		if s.overdue[l.bucket] == nil {
			s.overdue[l.bucket] = map[*queuedJob]bool{}
		}
		s.overdue[l.bucket][j] = true
		wait = math.MaxInt64
	case l.denied != nil && l.held.first() != j: // only the first job sets a timer for the end of the line's back-off
		return jobHeld, wait
	case l.denied != nil && now.Before(l.askAt):
		return jobHeld, min(wait, l.askAt.Sub(now))
	case l.denied == nil && now.Before(j.probeAt):
		return jobHeld, min(wait, j.probeAt.Sub(now))
	default:
		l.denied, j.probeAt = nil, time.Time{}
	}
	s.update(l)
	return j.state, wait
}

// retry puts a denied job back at its original position in its line, and keeps the line from
// sending requests for up to the given delay.
func (s *scheduler) retry(j *queuedJob, now time.Time, delay time.Duration, denial outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := j.line
	s.vacate(j)
	j.denial = denial
	delay = l.shorten(delay, now)
	if l.denied == nil || l.held.first() == j {
		l.denied = j
		l.retryAt = now.Add(delay)
		l.askAt = now.Add(min(delay, longestHold))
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
	wasProbed := granted && j.state == jobProbing
	if wasProbed {
		s.takeTurn(l)
	}
	if granted {
		l.served += j.cost
		clock := &l.bucket.clocks[l.id.tenant.rank]
		*clock = max(*clock, l.served)
		l.window += 1.0 / grantsPerPermit
		l.freed = max(0, l.freed-1)
	}
	s.end(j)
	if wasProbed { // there may be tokens left for other keys
		for _, next := range s.firstSharing(j.shares) {
			next.held.first().probeAt = time.Time{}
			s.file(next)
		}
	}
	s.dispatch()
}

// settled ends the back-off of the lines of jobs for which a settlement may have freed tokens: the
// most urgent of the tenant's lines that are backing off after a denial, the first line of the
// reservation's bucket, its own line, and the first line of each of its shares.
func (s *scheduler) settled(id lineID, shares []string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lines := []*line{s.mostUrgent(id.tenant.name), nil, s.lines[id]}
	if b := s.buckets[id.bucket]; b != nil {
		lines[1] = b.lines.first()
	}
	lines = append(lines, s.firstSharing(shares)...)
	for i, l := range lines {
		if l != nil && !slices.Contains(lines[:i], l) {
			s.resume(l, now)
		}
	}
	s.dispatch()
}

// endHeld ends all jobs that are still held in memory. It leaves those that may have a request open
// on a node.
func (s *scheduler) endHeld() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.lines {
		for _, j := range l.held.values() {
			if j.state == jobHeld {
				s.end(j)
			}
		}
	}
}

// The callers of the remaining methods hold mu.

// hold puts a job at the end of a line.
func (s *scheduler) hold(j *queuedJob, l *line) {
	s.arrivals++
	j.line, j.entry = l, entry[*queuedJob]{value: j, position: position{arrival: s.arrivals}}
	j.state, j.forecast = jobHeld, math.MaxInt64
	l.held.add(&j.entry)
	s.file(l)
}

func (s *scheduler) getOrCreate(id lineID, shares []string) *line {
	if l := s.lines[id]; l != nil {
		return l
	}
	if s.tenants[id.tenant] == nil {
		s.tenants[id.tenant] = new(tenant)
	}
	if s.buckets[id.bucket] == nil {
		s.buckets[id.bucket] = newBucket(shares)
	}
	l := &line{id: id, tenant: s.tenants[id.tenant], bucket: s.buckets[id.bucket], window: math.Inf(1)}
	l.entry.value, l.turn.value = l, l
	l.served = l.bucket.clocks[id.tenant.rank]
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
	if l.bucket.lines.first() == nil && l.bucket.open.first() == nil {
		delete(s.buckets, l.id.bucket)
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
	if j := l.held.first(); j != nil {
		j.probeAt = time.Time{}
	}
	s.file(l)
}

// setState changes a job's state, and tells its goroutine.
func (s *scheduler) setState(j *queuedJob, state jobState) {
	b := j.line.bucket
	delete(s.overdue[b], j)
	if len(s.overdue[b]) == 0 {
		delete(s.overdue, b)
	}
	j.state = state
	j.wake()
}

func (s *scheduler) deny(j *queuedJob, denial outcome) {
	j.denial = denial
	s.end(j)
}

func (s *scheduler) end(j *queuedJob) {
	s.vacate(j)
	j.entry.remove()
	s.setState(j, jobEnded)
	if j.line.denied == j { // the next job may cost less
		j.line.denied = nil
	}
	s.file(j.line)
}
