package waiting

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/reserve"
)

const (
	answerWithin  = 300 * time.Millisecond  // how long to wait for the owner's answer after the deadline, in addition to two round trips
	executeWithin = 3500 * time.Millisecond // how long to wait for a request that is being executed; a strict request takes up to 3 s
)

// caller is a call of Wait on this node.
type caller struct {
	id                uint64
	request           *request // never modified in place; rejoin replaces the pointer
	arrived, deadline time.Time
	serial            uint64
	lateSerial        uint64   // the serial of the kindJoin message that asked to repeat a late grant; see isOutdated
	owners            []uint64 // the writer IDs of the queue owners that the caller has joined; the current one is last
	joined            time.Time
	last              bool // the caller's deadline has passed
	busy              bool // the deadline has passed, but the owner is still executing the request
	seat              seat
	policies          []crdt.Policy // see prepared.policies

	cut    chan struct{} // closed when this node ends the wait before its deadline
	cutFor ending

	answered chan struct{}
	answer   *message
	answerer uint64
	err      error // a config edit has made the request invalid
}

func (c *caller) owner() uint64 { return c.owners[len(c.owners)-1] }

func (c *caller) isAnswered() bool { return c.answer != nil || c.err != nil }

// cutShort ends a caller's wait as if its deadline had passed. The queue's owner still decides
// between a grant and a denial, so that no grant has to be undone. Caller holds mu.
func (c *caller) cutShort(why ending) {
	if c.cutFor == "" {
		c.cutFor = why
		close(c.cut)
	}
}

// Wait queues a take or a reservation, executes it when its turn comes, and stores the result in
// res. A request that gets no turn is denied, and the returned state says whether the queue itself
// was the reason. If ctx ends first, Wait returns the context's error and consumes nothing.
func (s *Service) Wait(ctx context.Context, req *decision.Request, o Options, res *decision.Result) (api.QueueState, error) {
	if err := cmp.Or(o.check(), reserve.CheckTTL(cmp.Or(req.TTL, reserve.DefaultTTL)), ctx.Err()); err != nil {
		return "", err
	}
	p, err := s.prepare(*req, o.Limit)
	if err != nil {
		s.cfg.Decisions.LogMissingKey(req, err)
		return "", err
	}
	c := newCaller(req, p, o)
	r := c.request
	var how ending
	if p.isHopeless() {
		err = s.cfg.Decisions.Execute(&p.req, &p.res)
		how = endingOf(&p.res, err)
	} else if how = s.enter(c); how != "" {
		s.deny(p, retryAfter)
	} else {
		s.await(ctx, c)
		s.awaitDue(ctx, c)
		how, err = s.conclude(c, p, s.leave(ctx, c))
	}
	s.metrics.took.WithLabelValues(r.Queue.Limit, string(how)).Observe(time.Since(c.arrived).Seconds())
	if err == nil {
		decision.LogDenials(s.cfg.Decisions, &p.res)
	}
	*res = p.res
	if r.Generated {
		res.Key = decision.NoKey
	}
	return queueStates[how], err
}

func newCaller(req *decision.Request, p *prepared, o Options) *caller {
	r := &request{Call: req.Detach(), Queue: p.queue, Tenant: o.Tenant, Priority: priorities[o.Priority], Generated: req.IdempotencyKey == ""}
	if r.Generated { // add an idempotency key, so that grants by two owners count only once, and a grant can be undone
		r.Call.IdempotencyKey = rand.Text()
	}
	now := time.Now()
	return &caller{
		request: r, arrived: now, deadline: now.Add(o.Wait), policies: p.policies(),
		seat:     seat{batchID: batchID{r.Queue, r.Tenant, o.Source, r.Priority}, units: min(1+o.Bytes/unitBytes, maxUnits), hold: o.Hold},
		answered: make(chan struct{}), cut: make(chan struct{}),
	}
}

// enter registers a caller and sends it to its queue's owner. It returns "" on success, or the
// reason why the caller cannot wait.
func (s *Service) enter(c *caller) ending {
	s.mu.Lock()
	defer s.unlock()
	if s.isStopping {
		return endShutdown
	}
	displaced, ok := s.room.enter(c)
	for _, other := range displaced {
		other.cutShort(endFull)
	}
	if !ok {
		return endFull
	}
	s.followOwners()
	s.waits.Add(1)
	s.lastID++
	c.id, s.callers[s.lastID] = s.lastID, c
	s.cutIfStalled(c)
	s.join(c)
	return ""
}

// cutIfStalled ends a wait for a bucket that this node cannot refill, so that the client can try
// another node. Caller holds mu.
func (s *Service) cutIfStalled(c *caller) {
	speeds := s.cfg.Refill.Speeds()
	if slices.ContainsFunc(c.policies, func(p crdt.Policy) bool { return speeds[p] == 0 }) {
		c.cutShort(endStalled)
	}
}

// await blocks until the caller has an answer, or none can be expected. At the deadline it asks the
// owner for a final answer, because a grant may already be in transit.
func (s *Service) await(ctx context.Context, c *caller) {
	endsWithin := func(d time.Duration, interrupt <-chan struct{}) bool {
		select {
		case <-c.answered:
		case <-ctx.Done():
		case <-interrupt:
			return false
		case <-time.After(d):
			return false
		}
		return true
	}
	if endsWithin(time.Until(c.deadline), c.cut) {
		return
	}
	s.mu.Lock()
	c.last = true
	s.join(c)
	owner, _ := s.member(c.owner())
	s.unlock()
	if endsWithin(min(time.Second, answerWithin+2*owner.RTT), nil) {
		return
	}
	s.mu.Lock()
	busy := c.busy
	s.unlock()
	if busy {
		endsWithin(executeWithin, nil)
	}
}

// leave unregisters a caller. It tells each queue owner that the caller has joined whether the
// caller got that owner's grant, another owner's, or none. It returns ctx.Err().
func (s *Service) leave(ctx context.Context, c *caller) error {
	defer s.waits.Done()
	s.mu.Lock()
	defer s.unlock()
	delete(s.callers, c.id)
	s.room.leave(c)
	gone := ctx.Err()
	granted := gone == nil && c.answer != nil && c.answer.Ending == endGranted
	for _, owner := range c.owners {
		switch {
		case !granted:
			s.tell(c, owner, message{Kind: kindAbandoned})
		case owner == c.answerer:
			s.tell(c, owner, message{Kind: kindDelivered})
		default:
			s.tell(c, owner, message{Kind: kindSuperseded})
		}
	}
	return gone
}

// conclude stores the result of a finished wait in p.res, and returns how the wait ended. gone is
// the error of the caller's context.
func (s *Service) conclude(c *caller, p *prepared, gone error) (ending, error) {
	if current, err := s.prepare(c.request.Call.Request(), c.request.Queue.Limit); err == nil {
		*p = *current
	}
	m := cmp.Or(c.answer, &message{Ending: endTimeout})
	switch {
	case gone != nil:
		return endCanceled, gone
	case c.err != nil:
		return endError, c.err
	case m.Refusal != nil:
		return endError, m.Refusal
	case m.Ending == endTimeout && c.cutFor != "":
		s.deny(p, retryAfter)
		return c.cutFor, nil
	case m.Outcome == nil:
		s.deny(p, retryAfter)
	default:
		m.Outcome.ApplyTo(&p.res)
	}
	return m.Ending, nil
}

func (s *Service) deny(p *prepared, wait time.Duration) {
	s.cfg.Decisions.Postpone(&p.res, p.queued, wait)
}

func (s *Service) tell(c *caller, owner uint64, m message) {
	c.serial++
	m.ID, m.Serial = c.id, c.serial
	s.send(owner, m)
}

// join sends a caller to the current owner of its queue. Caller holds mu.
func (s *Service) join(c *caller) {
	if c.isAnswered() {
		return
	}
	owner := s.ownerOf(c.request.Queue)
	moved := len(c.owners) > 0 && owner != c.owner()
	if moved {
		s.tell(c, c.owner(), message{Kind: kindMoved})
	}
	c.owners, c.joined = append(slices.DeleteFunc(c.owners, func(w uint64) bool { return w == owner }), owner), time.Now()
	s.tell(c, owner, message{Kind: kindJoin, Request: c.request, Arrived: c.arrived.Sub(s.started), Until: c.deadline.Sub(s.started),
		Last: c.last, Moved: moved, Pause: s.pauses.left(c.request.Queue.hash(), c.joined)})
}

// renew sends each owner the IDs of the callers that are still waiting, at most once per
// renewEvery. Caller holds mu.
func (s *Service) renew(now time.Time) {
	if now.Sub(s.renewed) < renewEvery {
		return
	}
	s.renewed = now
	byOwner := map[uint64][]uint64{}
	for id, c := range s.callers {
		byOwner[c.owner()] = append(byOwner[c.owner()], id)
	}
	for owner, all := range byOwner {
		for ids := range slices.Chunk(all, batchSize/10) {
			s.send(owner, message{Kind: kindRenew, IDs: ids})
		}
	}
}

// onReply handles a message from a queue's owner. Messages from a former owner are ignored unless
// they carry a grant.
func (s *Service) onReply(from uint64, m *message) {
	switch c := s.callers[m.ID]; {
	case c == nil || c.isAnswered() || from != c.owner() && m.Ending != endGranted:
	case m.Kind == kindAnswer && from == c.owner() && s.isOutdated(c, m):
		s.join(c)
	case m.Kind == kindAnswer:
		c.answer, c.answerer = m, from
		close(c.answered)
	case m.Kind == kindBusy:
		c.busy = true
	default:
		s.rejoin(c)
	}
}

// rejoin sends a caller to its owner again after kindMissing, which means that the owner has
// forgotten the caller or cannot prepare the request under its own limits.
func (s *Service) rejoin(c *caller) {
	r := *c.request
	p, err := s.prepare(r.Call.Request(), r.Queue.Limit)
	c.err = err
	if err != nil {
		close(c.answered)
	} else if time.Since(c.joined) >= renewEvery/2 { // otherwise the next renewal triggers another rejoin
		r.Queue, c.request = p.queue, &r
		s.join(c)
	}
}
