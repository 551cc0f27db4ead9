package waiting

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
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
	owners            []uint64 // that it has joined; the current one is last
	joined            time.Time
	last              bool // its time is up
	busy              bool // see kindBusy

	answered chan struct{}
	answer   *message
	answerer uint64
	err      error // a config edit has made the request invalid
}

func (c *caller) owner() uint64 { return c.owners[len(c.owners)-1] }

func (c *caller) isAnswered() bool { return c.answer != nil || c.err != nil }

// Wait decides a take or a reservation when it is its turn, and overwrites res. A request that gets no turn is denied. If ctx ends first, Wait
// returns its error, and nothing is consumed.
func (s *Service) Wait(ctx context.Context, req *decision.Request, o Options, res *decision.Result) error {
	if err := cmp.Or(o.check(), reserve.CheckTTL(cmp.Or(req.TTL, reserve.DefaultTTL)), ctx.Err()); err != nil {
		return err
	}
	p, err := s.prepare(*req, o.Limit)
	if err != nil {
		return err
	}
	r := &request{Call: decision.Detach(req), Queue: bucketOf(p.ask()), Tenant: o.Tenant, Priority: priorities[o.Priority], Generated: req.IdempotencyKey == ""}
	if r.Generated { // so that two owners count it once, and a grant can be undone
		r.Call.IdempotencyKey = rand.Text()
	}
	now := time.Now()
	c := &caller{request: r, arrived: now, deadline: now.Add(o.Wait), answered: make(chan struct{})}
	var how ending
	if p.isHopeless() {
		err = s.cfg.Decisions.Execute(&p.req, &p.res)
		how = endingOf(&p.res, err)
	} else if how = s.enter(c, o.Crowded); how != "" {
		s.deny(p, retryAfter)
	} else {
		s.await(ctx, c)
		how, err = s.conclude(c, p, s.leave(ctx, c))
	}
	s.metrics.took.WithLabelValues(r.Queue.Limit, string(how)).Observe(time.Since(now).Seconds())
	if *res = p.res; r.Generated {
		res.Key = decision.NoKey
	}
	return err
}

// enter registers a caller, or returns why it cannot wait.
func (s *Service) enter(c *caller, crowded bool) ending {
	s.mu.Lock()
	defer s.unlock()
	if s.isStopping() {
		return endShutdown
	} else if crowded || len(s.callers) >= maxCallers {
		return endFull
	}
	s.followOwners()
	s.waits.Add(1)
	s.lastID++
	c.id, s.callers[s.lastID] = s.lastID, c
	s.join(c)
	return ""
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
	if endsWithin(time.Until(c.deadline), s.stopping) {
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
	if s.unlock(); busy {
		endsWithin(executeWithin, nil)
	}
}

// leave removes a caller, and tells each of its owners what became of it. It returns the error of ctx.
func (s *Service) leave(ctx context.Context, c *caller) error {
	defer s.waits.Done()
	s.mu.Lock()
	defer s.unlock()
	delete(s.callers, c.id)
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
	case m.Ending == endTimeout && s.isStopping():
		s.deny(p, retryAfter)
		return endShutdown, nil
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
		Last: c.last, Moved: moved, Pause: s.pauses.left(c.request.Queue, c.joined)})
}

// ownerOf returns the writer of a queue's owner. A node that reaches no candidate owns its queues itself.
func (s *Service) ownerOf(b bucket) uint64 {
	name := crdt.Rendezvous(crdt.HashKey(b.Limit, b.Key), len(s.owners), func(i int) string { return s.owners[i].Node })
	if i := slices.IndexFunc(s.owners, func(m gossip.Member) bool { return m.Node == name }); i >= 0 {
		return s.owners[i].Writer
	}
	return s.cfg.Writer
}

// followOwners moves the callers whose queues have a new owner, the most urgent first. Caller holds mu.
func (s *Service) followOwners() {
	owners := slices.DeleteFunc(s.reachable(), func(m gossip.Member) bool { return m.NonVoter })
	if slices.EqualFunc(owners, s.owners, func(a, b gossip.Member) bool { return a.Writer == b.Writer }) {
		return
	}
	s.owners = owners
	for _, c := range slices.SortedFunc(maps.Values(s.callers), func(a, b *caller) int {
		return cmp.Or(cmp.Compare(a.request.Priority, b.request.Priority), cmp.Compare(a.id, b.id))
	}) {
		if c.owner() != s.ownerOf(c.request.Queue) {
			s.join(c)
		}
	}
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
	if c.err = err; err != nil {
		close(c.answered)
	} else if time.Since(c.joined) >= renewEvery/2 { // otherwise the next renewal gets here again
		r.Queue, c.request = bucketOf(p.ask()), &r
		s.join(c)
	}
}
