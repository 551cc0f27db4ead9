package waiting

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
)

// looksPerTick is roughly how many queues one tick checks for tokens that arrive earlier than
// forecast, as after a settlement.
const looksPerTick = 32

// refundWithin is the longest expected delay between the arrival of a settlement's record and the
// arrival of its refund.
const refundWithin = time.Second

// head is a job that is prepared for its turn.
type head struct {
	job *job
	*prepared
	claims []claim
	isLate bool // the job retries a request whose earlier grant was not delivered in time; see late_grants.go
}

// serve executes the jobs of a queue, and the jobs of rivals that are ahead of them, for as long as
// there are enough tokens. Caller holds mu.
func (s *Service) serve(q *queue, now time.Time) {
	for s.look(q, now) {
		next := s.nextOf(q, now)
		if next == nil {
			q.due = now.Add(s.lookEvery())
			return
		}
		s.takeTurn(next)
		s.execute(next.head)
	}
	if q.First() == nil && q.executing == 0 && s.queues[q.bucket] == q {
		delete(s.queues, q.bucket)
		s.unlist(q)
	}
}

// look prepares the first job of a queue, schedules the next check, and reports whether the job can
// be granted now.
func (s *Service) look(q *queue, now time.Time) bool {
	for q.First() != nil {
		h, waits := s.screen(q.First().Value, now)
		if !waits {
			continue
		}
		q.head = h
		s.list(q)
		wait := s.untilFits(q, now)
		q.due = now.Add(min(wait, s.lookEvery()))
		return wait == 0 && s.mayGrant()
	}
	return false
}

func (s *Service) lookEvery() time.Duration {
	return tickEvery * time.Duration(len(s.queues)/looksPerTick)
}

// mayGrant reports whether this node may grant requests. It is false while the node is starting or
// stopping. It is also false just after the process was suspended, because the callers may have
// left meanwhile, or been served by another owner.
func (s *Service) mayGrant() bool {
	wasSuspended := s.ticking && time.Since(s.ticked) > renewEvery || time.Since(s.resumed) < time.Second
	return !wasSuspended && !s.isStopping && s.hasStarted && !s.isLoading()
}

// screen prepares a queued job and reports whether it keeps waiting. If the job needs no turn,
// screen removes it from the queue and executes it. If the job cannot get a turn before its
// deadline, screen removes and denies it.
func (s *Service) screen(j *job, now time.Time) (h head, waits bool) {
	p := s.prepareHere(j.request)
	if p == nil || !slices.ContainsFunc(j.tickets, s.canAnswer) {
		for _, t := range slices.Clone(j.tickets) {
			s.reply(t, message{Kind: kindMissing})
			s.detach(t)
		}
		return head{}, false
	}
	h = head{job: j, prepared: p, claims: p.claims()}
	isRetry := s.cfg.Decisions.IsRetry(&p.req, &p.res)
	if age := s.lateBy(j, now); age > 0 && isRetry {
		h.claims, h.isLate = refilledSince(h.claims, age), true
	}
	switch {
	case !s.mayGrant() || now.Before(j.queue.heldUntil):
		return h, true
	case p.isHopeless() || isRetry && !h.isLate || len(h.claims) == 0:
		j.queue.Remove(&j.Item)
		s.execute(h)
	case h.isLate || s.mayFitInTime(j, p, now):
		return h, true
	default:
		j.queue.Remove(&j.Item)
		s.finish(j, s.denial(p, now))
	}
	return head{}, false
}

// mayFitInTime reports whether a job could be granted by its deadline if it were first.
func (s *Service) mayFitInTime(j *job, p *prepared, now time.Time) bool {
	left := max(0, slices.MaxFunc(j.tickets, func(a, b *ticket) int { return a.deadline.Compare(b.deadline) }).deadline.Sub(now))
	if _, wait := s.longestWait(p, now, false); wait <= left {
		return true
	}
	if _, wait := s.longestWait(p, now, true); wait <= left {
		j.queue.refundsUntil = now.Add(refundWithin)
	}
	return now.Before(j.queue.refundsUntil) && s.pausedFor(p, now) <= left
}

func (s *Service) pausedFor(p *prepared, now time.Time) time.Duration {
	if p.ask().Limit.Shadow {
		return 0
	}
	return s.pauses.left(p.queue.hash(), now)
}

// canAnswer reports whether a caller's node is still running, as far as gossip knows.
func (s *Service) canAnswer(t *ticket) bool {
	m, isMember := s.member(t.id.writer)
	return t.id.writer == s.cfg.Writer || isMember && min(time.Since(m.HeardAt), time.Since(t.heard)) < s.cfg.Refill.Lease
}

// untilFits returns how long the first job of a queue has to wait until any pause has ended and its
// buckets have enough tokens, allowing for the strict requests in progress.
func (s *Service) untilFits(q *queue, now time.Time) time.Duration {
	wait := max(s.pausedFor(q.head.prepared, now), q.heldUntil.Sub(now))
	for _, c := range q.head.claims {
		wait = max(wait, s.cfg.Decisions.Forecast(c.ask, s.underWay[c.bucket]))
	}
	return wait
}

// longestWait returns the index of the ask that would delay the request longest if it were first in
// its queue, and that delay. If atBest is true, it assumes that all open reservations are refunded
// in full now.
func (s *Service) longestWait(p *prepared, now time.Time, atBest bool) (at int, longest time.Duration) {
	at, longest = p.queued, s.pausedFor(p, now)
	for i, a := range p.res.Asks() {
		wait := s.cfg.Decisions.Forecast(a, 0)
		if wait > longest && atBest {
			wait = s.cfg.Decisions.Forecast(a, -s.cfg.Decisions.Refundable(a))
		}
		if wait > longest {
			at, longest = i, wait
		}
	}
	return at, longest
}

// denial returns the answer for a request that gets no turn.
func (s *Service) denial(p *prepared, now time.Time) message {
	at, wait := s.longestWait(p, now, false)
	s.cfg.Decisions.Postpone(&p.res, at, cmp.Or(wait, retryAfter))
	m := message{Kind: kindAnswer, Ending: endTimeout, Outcome: decision.OutcomeOf(&p.res)}
	if !p.isShared(&p.res.Asks()[at]) {
		m.Ending = endDenied
	}
	return m
}

// expire denies the callers of a queued job whose time is up.
func (s *Service) expire(j *job, now time.Time) {
	for _, t := range slices.Clone(j.tickets) {
		if !t.last {
			continue
		}
		if p := s.prepareHere(j.request); p != nil {
			s.reply(t, s.denial(p, now))
		}
		s.detach(t)
	}
}

// execute carries out a job that has left its queue. Strict requests run concurrently, because each
// takes a round trip.
func (s *Service) execute(h head) {
	j, p := h.job, h.prepared
	j.state = jobExecuting
	if h.isLate {
		delete(s.undelivered, j.id)
		for _, c := range h.claims {
			s.charge(c.ask)
		}
	}
	if !s.cfg.Decisions.MayBeStrict(&p.req) {
		s.executed(j, p, s.cfg.Decisions.Execute(&p.req, &p.res))
		return
	}
	asks := slices.Clone(p.res.Asks())
	count := func(sign int) {
		j.queue.executing += sign
		for i := range asks {
			b := bucketOf(&asks[i])
			if s.underWay[b] += int64(sign) * asks[i].Cost; s.underWay[b] == 0 {
				delete(s.underWay, b)
			}
		}
	}
	count(1)
	s.spawn(func() {
		err := s.cfg.Decisions.Execute(&p.req, &p.res)
		s.mu.Lock()
		defer s.unlock()
		count(-1)
		j.inDoubt = err == nil && p.res.Reason == api.ReasonUndecided && p.req.Op == decision.Take
		s.executed(j, p, err)
		s.serve(j.queue, time.Now())
	})
}

// executed sends a job's result to its callers. If a concurrent take got the tokens first, it puts
// the job back at the front of its queue instead.
func (s *Service) executed(j *job, p *prepared, err error) {
	now := time.Now()
	if err == nil && p.lostRace() && len(j.tickets) > 0 && j.queue.Push(&j.Item) {
		j.state, j.queue.heldUntil = jobQueued, now.Add(min(max(tickEvery, p.res.Tightest().ResetAfter), gatherFor))
		s.expire(j, now)
		return
	}
	m := message{Kind: kindAnswer, Ending: endingOf(&p.res, err)}
	if err == nil {
		m.Outcome = decision.OutcomeOf(&p.res)
	} else if refusal, ok := errors.AsType[*api.Refusal](err); ok {
		m.Refusal = api.WithCode(cmp.Or(refusal.Code, api.CodeOther), refusal)
	} else {
		m.Refusal = &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeOther, Detail: err.Error()}
	}
	if m.Ending == endGranted && len(j.tickets) > 0 {
		s.undelivered[j.id] = time.Now()
	}
	s.finish(j, m)
}

func (s *Service) finish(j *job, answer message) {
	j.state, j.answer = jobAnswered, answer
	for _, t := range j.tickets {
		s.answer(t)
	}
	s.release(j)
}
