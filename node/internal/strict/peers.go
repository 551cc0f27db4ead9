package strict

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/strict/election"
)

const (
	statusEvery = 200 * time.Millisecond
	tickEvery   = 50 * time.Millisecond // a node that rests ticks only with its statuses
	idleEvery   = time.Second           // without strict limits; Wake ends the wait
)

var errInactive = errors.New("strict: this node has no strict limits")

// Wake tells the service that the limits have changed.
func (s *Service) Wake() { s.poke() }

// Run exchanges statuses with the peers and copies their state as the election requires, until ctx ends. Waiting requests are then denied.
// It starts a goroutine for each status, copy and batch, and waits for them.
func (s *Service) Run(ctx context.Context) {
	defer s.stop()
	s.inheritMark()
	var polled time.Time
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-timer.C:
		}
		s.noteOutage(time.Now(), cmp.Or(s.establish(ctx), s.awaitedVoters()))
		s.followMark(ctx)
		s.indexes.expire()
		s.confirmPending()
		if !s.Limiter.HasStrict() {
			if s.Limiter.CaughtUp() {
				members := s.cluster().Members
				s.update(func(e *election.Node) { e.Idle(members) })
			}
			timer.Reset(idleEvery)
			continue
		}
		cluster, rests := s.cluster(), false
		s.update(func(e *election.Node) {
			now := time.Now()
			noteAlive(e, now, s.Peers.View())
			e.Tick(now, cluster)
			rests = e.Rests()
		})
		s.startCopies(ctx)
		s.confirmPendingRefunds()
		s.forgetOrigins(cluster.Members)
		poll := time.Since(polled) >= statusEvery
		if poll {
			polled = time.Now()
		}
		s.sendStatuses(ctx, poll)
		if rests {
			timer.Reset(statusEvery - time.Since(polled))
		} else {
			timer.Reset(tickEvery)
		}
	}
}

func (s *Service) stop() {
	s.mu.Lock()
	s.running, s.route = false, election.Route{Way: election.Fail}
	s.endRoute()
	s.launch()
	s.mu.Unlock()
	s.tasks.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), saveHungAfter)
	defer cancel()
	_ = s.term.wait(ctx) // a failure is logged
}

func (s *Service) cluster() election.Cluster {
	v, a := s.Peers.View(), s.Refill.State.Load()
	c := election.Cluster{CaughtUp: s.establishment.checked && s.Limiter.KnowsTime(), Majority: a.Majority, Failing: s.DiskFailure() != nil, Blocked: s.isBlocked(), NonVoter: s.NonVoter}
	s.mu.Lock()
	own := s.election.Status()
	c.Busy = !s.allDelivered() || len(s.refunds) > 0
	s.mu.Unlock()
	c.Unloaded = !own.Informed() && len(s.Unread(true)) > 0
	c.Members = make([]election.Member, 0, len(v.Members))
	for i := range v.Known {
		switch m := &v.Known[i]; m.State {
		case gossip.Joined:
			c.Members = append(c.Members, election.Member{ID: idOf(m.Node), Writer: m.Writer, Votes: a.HasVote(m.Node), Replaced: a.IsReplaced(m.Node)})
		case gossip.Left:
			c.Left = append(c.Left, idOf(m.Node))
		}
	}
	return c
}

// ownStatus returns the message that this node sends, and responds with. Its term is on the disk: while a change is being saved, it repeats the
// previous status, without the roles that have ended.
func (s *Service) ownStatus() *statusMessage {
	s.mu.Lock()
	now, sent := s.election.Send(), &s.announced
	if s.term.holds(&now.Saved) {
		*sent = now
	}
	sent.Serial, sent.Leaving, sent.Failing = now.Serial, now.Leaving, now.Failing
	sent.Serving, sent.Working, sent.Relays, sent.Fit = sent.Serving && now.Serving, sent.Working && now.Working, sent.Relays && now.Relays, sent.Fit && now.Fit
	m := statusMessage{from: s.self, Status: *sent, floor: s.queue.floor()}
	s.mu.Unlock()
	m.clock = s.Refill.SteadyNow()
	return &m
}

func (s *Service) answerStatus(request []byte) ([]byte, error) {
	if !s.Limiter.HasStrict() {
		return nil, errInactive
	}
	if err := s.hear(request, false); err != nil {
		return nil, err
	}
	return s.ownStatus().encode(), nil
}

func (s *Service) hear(message []byte, responded bool) error {
	m, err := decodeStatus(message)
	if err != nil {
		return err
	}
	s.Refill.SetSteady(m.clock)
	s.update(func(e *election.Node) {
		e.Hear(time.Now(), m.from, m.Status, responded)
		if o := s.origins[m.from.Writer]; o != nil {
			o.raiseFloor(m.floor)
		}
	})
	return nil
}

// statusMessage is a status, and what travels with it.
type statusMessage struct {
	election.Status
	from  election.Member
	clock crdt.Instant // the refill clock of strict limits
	floor uint64       // see batch
}
