package waiting

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/waiting/fair"
)

// gatherFor is how long the new owner of a queue delays grants, so that the remaining callers can
// join and gossip can deliver the former owner's last takes.
const gatherFor = 300 * time.Millisecond

// queue is the owner's queue for one bucket. It exists only while it has jobs that are waiting or
// being executed.
type queue struct {
	fair.Queue[*job]
	bucket    bucket
	head      head     // the first job, as prepared by the last call of Service.look
	listed    []bucket // the buckets under which Service.claimants lists this queue
	executing int
	due       time.Time // when the first job is checked next
	heldUntil time.Time
	gathered  time.Time // when the queue last began to wait for callers from a former owner

	refundsUntil time.Time // until this time, a refund that a job is waiting for may still arrive
}

// job is a waiting request on the node that owns its queue. Retries with the same idempotency key
// share one job, and so keep its position.
type job struct {
	fair.Item[*job]
	id      jobID
	request *request
	queue   *queue
	tickets []*ticket
	state   jobState
	answer  message

	mayBeUsed  bool // a caller may have received the grant, so it must not be undone
	inDoubt    bool // the coordinator of strict limits may have counted the take without confirming it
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

// ticket is the owner's record of a caller. A ticket without a job is kept only so that delayed
// messages from that caller are ignored.
type ticket struct {
	id              ticketID
	serial          uint64
	job             *job
	heard, deadline time.Time
	epoch           time.Time // the local time at which the clock of the caller's node read zero
	last            bool      // see message.Last
	again           bool      // the caller has joined the job of an earlier attempt with the same idempotency key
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
	s.tickets[id] = t
	t.serial = m.Serial
	t.heard = now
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

// arrival converts a time on the sender's clock to this node's clock. The offset between the clocks
// is updated only if it moves by more than 50 ms, because network jitter would otherwise reorder
// the sender's callers.
func (s *Service) arrival(from *envelope, at time.Duration) int64 {
	m, _ := s.member(from.From)
	if epoch := time.Now().Add(-from.Clock - m.RTT/2); epoch.Sub(s.epochs[from.From]).Abs() > 50*time.Millisecond {
		s.epochs[from.From] = epoch
	}
	return int64(s.epochs[from.From].Sub(s.started) + at)
}

// admit attaches a ticket to an existing or a new job, and reports whether it succeeded. If the
// request is invalid here or the queue is full, it replies to the caller.
func (s *Service) admit(t *ticket, r *request, arrival int64) bool {
	p := s.prepareHere(r)
	if p == nil {
		s.reply(t, message{Kind: kindMissing})
		return false
	}
	id := jobID{r.Queue, p.req.Identify(&p.res)}
	j := s.jobs[id]
	// A grant for the same idempotency key is being undone. The caller joins again after its next
	// renewal, and then sees the key's final state.
	if j != nil && j.state == jobUndone {
		return false
	}
	if t.again = j != nil && j.state != jobAnswered; !t.again {
		if j != nil { // the retry will replay the earlier job's grant, which therefore must not be undone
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

// prepareHere prepares a request under this node's limits. It returns nil if the request is invalid
// here or maps to a different queue. The caller's node then decides how to proceed.
func (s *Service) prepareHere(r *request) *prepared {
	if p, err := s.prepare(r.Call.Request(), r.Queue.Limit); err == nil && p.queue == r.Queue {
		return p
	}
	return nil
}

func (s *Service) onRenew(from uint64, callers []uint64) {
	now := time.Now()
	for _, id := range callers {
		t := s.tickets[ticketID{from, id}]
		if t == nil || t.job == nil {
			s.send(from, message{Kind: kindMissing, ID: id})
			continue
		}
		t.heard = now
		if t.job.state == jobAnswered {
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
	if t != nil && t.job == nil && from == s.cfg.Writer { // local messages are never delayed, so the ticket is not needed to reject them
		delete(s.tickets, t.id)
	}
}

// sweep removes the callers that have stopped renewing, and other expired state. It runs at most
// once a second.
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

// release removes a job that has no callers left. If the job was granted but no caller received the
// grant, release undoes the grant.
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
