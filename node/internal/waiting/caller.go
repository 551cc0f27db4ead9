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
	"github.com/openclaw/edge/node/reserve"
)

const (
	answerWithin  = 300 * time.Millisecond  // after the deadline, in addition to two round trips
	executeWithin = 3500 * time.Millisecond // a strict request takes up to 3 s
)

// caller is a call of Wait on this node.
type caller struct {
	id                uint64
	request           *request // replaced, never changed
	arrived, deadline time.Time
	serial            uint64
	lateSerial        uint64   // of the join that has asked for a late grant again
	owners            []uint64 // that it has joined; the current one is last
	joined            time.Time
	last              bool // its time is up
	busy              bool // see kindBusy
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

// cutShort makes a caller's deadline pass now. Its owner still has the last word, so that no grant has to be undone. Caller holds mu.
func (c *caller) cutShort(why ending) {
	if c.cutFor == "" {
		c.cutFor = why
		close(c.cut)
	}
}

// Wait decides a take or a reservation when it is its turn, and overwrites res. A request that gets no turn is denied, and the state says if
// the queue itself was the reason. If ctx ends first, Wait returns its error, and nothing is consumed.
func (s *Service) Wait(ctx context.Context, req *decision.Request, o Options, res *decision.Result) (api.QueueState, error) {
	if err := cmp.Or(o.check(), reserve.CheckTTL(cmp.Or(req.TTL, reserve.DefaultTTL)), ctx.Err()); err != nil {
		return "", err
	}
	p, err := s.prepare(*req, o.Limit)
	if err != nil {
		decision.LogMissingKey(s.cfg.Decisions, req, err)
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
	r := &request{Call: decision.Detach(req), Queue: p.queue, Tenant: o.Tenant, Priority: priorities[o.Priority], Generated: req.IdempotencyKey == ""}
	if r.Generated { // so that two owners count it once, and a grant can be undone
		r.Call.IdempotencyKey = rand.Text()
	}
	now := time.Now()
	return &caller{
		request: r, arrived: now, deadline: now.Add(o.Wait), policies: p.policies(),
		seat:     seat{batchID: batchID{r.Queue, r.Tenant, o.Source, r.Priority}, places: min(1+o.Bytes/placeBytes, maxPlaces), hold: o.Hold},
		answered: make(chan struct{}), cut: make(chan struct{}),
	}
}

// enter registers a caller, or returns why it cannot wait.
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

// cutIfStalled ends a wait for a bucket that this node cannot refill, so that the client can try another node. Caller holds mu.
func (s *Service) cutIfStalled(c *caller) {
	speeds := s.cfg.Refill.Speeds()
	if slices.ContainsFunc(c.policies, func(p crdt.Policy) bool { return speeds[p] == 0 }) {
		c.cutShort(endStalled)
	}
}

// await returns when a caller has an answer, or will get none. At the deadline it asks the owner for one, because a grant may be on its way.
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

// leave removes a caller, and tells each of its owners what became of it. It returns the error of ctx.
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

// conclude sets the result of a caller that has left.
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
	decision.Postpone(s.cfg.Decisions, &p.res, p.queued, wait)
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

// renew tells the owners who is still waiting. Caller holds mu.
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

// onReply handles a message from an owner. Of a former owner, only a grant counts.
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

// rejoin sends a caller again that its owner has forgotten, or cannot prepare under its limits.
func (s *Service) rejoin(c *caller) {
	r := *c.request
	p, err := s.prepare(r.Call.Request(), r.Queue.Limit)
	c.err = err
	if err != nil {
		close(c.answered)
	} else if time.Since(c.joined) >= renewEvery/2 { // otherwise the next renewal gets here again
		r.Queue, c.request = p.queue, &r
		s.join(c)
	}
}
