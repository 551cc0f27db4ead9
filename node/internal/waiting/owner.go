package waiting

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/waiting/fair"
)

// gatherFor is how long a new owner waits for the other callers of a queue, and for the last takes of the former owner.
const gatherFor = 300 * time.Millisecond

// queue exists while it has jobs that are waiting or being executed.
type queue struct {
	fair.Queue[*job]
	bucket    bucket
	head      head     // as of the last look
	listed    []bucket // see Service.list
	executing int
	due       time.Time // of the next look at its first job
	heldUntil time.Time
	gathered  time.Time // when it last began to wait for callers from a former owner

	refundsUntil time.Time // a job is waiting for a refund, which may be on its way until then
}

// job is a request at its owner. Retries with the same idempotency key share it, and so keep its place.
type job struct {
	fair.Item[*job]
	id      jobID
	request *request
	queue   *queue
	tickets []*ticket
	state   jobState
	answer  message

	mayBeUsed  bool // a caller may have its grant
	inDoubt    bool // the coordinator may have counted its take without confirming it
	superseded bool // a caller has the grant of another owner
}

type jobID struct {
	queue bucket
	hash  [12]byte
}

type jobState uint8

const (
	jobQueued jobState = iota
	jobExecuting
	jobAnswered
	jobUndone
)

// ticket is a caller, as its owner knows it. Without a job, it only keeps late messages from having an effect.
type ticket struct {
	id              ticketID
	serial          uint64
	job             *job
	heard, deadline time.Time
	epoch           time.Time // of the clock of the caller's node
	last            bool      // see message.Last
	again           bool      // it has joined the job of an earlier attempt
}

type ticketID struct{ writer, caller uint64 }

// ticketFor returns the ticket that a message is about, or nil if the message is outdated.
func (s *Service) ticketFor(from uint64, m *message) *ticket {
	id, now := ticketID{from, m.ID}, time.Now()
	s.sweep(now)
	t := cmp.Or(s.tickets[id], &ticket{id: id})
	if m.Serial <= t.serial {
		return nil
	}
	s.tickets[id], t.serial, t.heard = t, m.Serial, now
	return t
}

func (s *Service) onJoin(from *envelope, m *message) {
	t, r := s.ticketFor(from.From, m), m.Request
	if t == nil || r == nil || r.Priority < 0 || r.Priority >= fair.Priorities {
		return
	}
	now := t.heard
	t.epoch = now.Add(-from.Clock)
	t.deadline, t.last = t.epoch.Add(m.Until), m.Last
	s.pauses.learn(r.Queue.hash(), now, m.Pause)
	if t.job == nil && !s.admit(t, r, s.arrival(from, m.Arrived)) {
		return
	}
	j := t.job
	if j.state == jobAnswered {
		s.postponeIfLate(j, now)
		s.answer(t)
		return
	}
	if q := j.queue; m.Moved && now.Sub(q.gathered) > renewEvery {
		q.gathered, q.heldUntil = now, now.Add(gatherFor)
	}
	if j.state == jobQueued && j.queue.First() != &j.Item {
		s.screen(j, now)
	}
	s.serve(j.queue, now)
	if j.state == jobQueued {
		s.expire(j, now)
	} else if j.state == jobExecuting && t.last {
		s.reply(t, message{Kind: kindBusy})
	}
}

// arrival converts a time on a sender's clock. The offset ignores jitter, which would otherwise reorder that sender's callers.
func (s *Service) arrival(from *envelope, at time.Duration) int64 {
	m, _ := s.member(from.From)
	if epoch := time.Now().Add(-from.Clock - m.RTT/2); epoch.Sub(s.epochs[from.From]).Abs() > 50*time.Millisecond {
		s.epochs[from.From] = epoch
	}
	return int64(s.epochs[from.From].Sub(s.started) + at)
}

// admit gives a ticket its job, or replies why it cannot.
func (s *Service) admit(t *ticket, r *request, arrival int64) bool {
	p := s.prepareHere(r)
	if p == nil {
		s.reply(t, message{Kind: kindMissing})
		return false
	}
	id := jobID{r.Queue, decision.Identify(&p.req, &p.res)}
	j := s.jobs[id]
	if j != nil && j.state == jobUndone { // the rejoin finds what has become of its key
		return false
	}
	if t.again = j != nil && j.state != jobAnswered; !t.again {
		if j != nil { // the retry replays its grant
			j.mayBeUsed = true
		}
		j = &job{id: id, request: r, queue: cmp.Or(s.queues[r.Queue], &queue{bucket: r.Queue})}
		j.Item = fair.Item[*job]{Value: j, Tenant: r.Tenant, Priority: r.Priority, Cost: max(1, p.ask().Cost), Arrival: arrival}
		if !j.queue.Push(&j.Item) {
			s.reply(t, message{Kind: kindAnswer, Ending: endFull})
			return false
		}
		s.jobs[id], s.queues[r.Queue] = j, j.queue
	}
	t.job, j.tickets = j, append(j.tickets, t)
	return true
}

// prepareHere returns nil if a request does not lead to its queue under this node's limits. The caller's node decides what follows.
func (s *Service) prepareHere(r *request) *prepared {
	if p, err := s.prepare(r.Call.Request(), r.Queue.Limit); err == nil && p.queue == r.Queue {
		return p
	}
	return nil
}

func (s *Service) onRenew(from uint64, callers []uint64) {
	now := time.Now()
	for _, id := range callers {
		if t := s.tickets[ticketID{from, id}]; t == nil || t.job == nil {
			s.send(from, message{Kind: kindMissing, ID: id})
		} else if t.heard = now; t.job.state == jobAnswered {
			s.answer(t)
		}
	}
}

func (s *Service) onLeave(from uint64, m *message) {
	t := s.ticketFor(from, m)
	if t != nil && t.job != nil && (m.Kind != kindMoved || t.job.state == jobQueued) {
		t.job.mayBeUsed = t.job.mayBeUsed || m.Kind == kindDelivered
		t.job.superseded = t.job.superseded || m.Kind == kindSuperseded
		if t.job.state == jobAnswered && t.job.answer.Ending == endGranted {
			delete(s.undelivered, t.job.id)
		}
		s.detach(t)
	}
	if t != nil && t.job == nil && from == s.cfg.Writer { // local messages are never late
		delete(s.tickets, t.id)
	}
}

// sweep forgets silent callers, once a second.
func (s *Service) sweep(now time.Time) {
	if now.Sub(s.swept) < time.Second {
		return
	}
	s.swept = now
	for id, t := range s.tickets {
		if silent := now.Sub(t.heard); t.job != nil && silent > forgetAfter {
			t.job.mayBeUsed = t.job.mayBeUsed || t.job.state != jobQueued
			s.detach(t)
		} else if silent > 2*forgetAfter {
			delete(s.tickets, id)
		}
	}
	s.forgetOldGrants(now)
	maps.DeleteFunc(s.epochs, func(writer uint64, _ time.Time) bool {
		_, isMember := s.member(writer)
		return !isMember
	})
}

// detach separates a ticket from its job.
func (s *Service) detach(t *ticket) {
	j := t.job
	t.job, j.tickets = nil, slices.DeleteFunc(j.tickets, func(other *ticket) bool { return other == t })
	s.release(j)
}

// release ends a job if it has no callers left, and undoes its grant if none of them has got that.
func (s *Service) release(j *job) {
	switch {
	case len(j.tickets) > 0 || j.state == jobExecuting:
	case j.state == jobQueued:
		j.queue.Remove(&j.Item)
		j.state, j.queue.due = jobAnswered, time.Time{}
		s.forget(j)
	case !j.isWasted():
		s.forget(j)
	default:
		j.state = jobUndone
		s.spawn(func() { s.undo(j) })
	}
}

func (s *Service) forget(j *job) {
	if s.jobs[j.id] == j {
		delete(s.jobs, j.id)
	}
}

func (s *Service) answer(t *ticket) {
	m := t.job.answer
	if t.again && m.Ending == endGranted && m.Outcome.Key == decision.KeyFirst {
		m.Outcome = new(*m.Outcome)
		m.Outcome.Key = decision.KeyAgain
	}
	if due, ok := s.undelivered[t.job.id]; ok && m.Ending == endGranted {
		m.Serial, m.Due = t.serial, due.Sub(t.epoch)
	}
	s.reply(t, m)
}

func (s *Service) reply(t *ticket, m message) {
	m.ID = t.id.caller
	s.send(t.id.writer, m)
}
