// Package waiting lets takes and reservations wait for their turn in one queue per bucket, across
// the cluster. DESIGN.md describes the protocol.
//
//	request.go      options, and which queue a request is for
//	caller.go       the node that has the caller's connection
//	admission.go    the same node: who may wait when it is full
//	ownership.go    the same node: finding the owner of a queue
//	queue.go        the node that has the queue: who is waiting
//	serve.go        the same node: grants and denials
//	contention.go   the same node: queues that share a bucket
//	refund.go       the same node: grants that nobody has received
//	late_grants.go  the same node: grants that are received late
//	pause.go        pauses
//	report.go       lowering a bucket to what a provider has left
//	link.go         messages between the nodes
//	relay.go        relaying messages around a failed link
package waiting

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/decision"
)

const (
	maxPauses = 10_000 // the maximum number of paused queues on one node

	tickEvery   = 10 * time.Millisecond
	renewEvery  = 2 * time.Second
	forgetAfter = 3 * renewEvery
	retryAfter  = time.Second // the retry delay in a denial, if no better estimate is known
)

// Config is what a Service needs from its node.
type Config struct {
	Writer    uint64
	Decisions *decision.Service
	Refill    *refill.Clock
	View      func() *gossip.View

	// Call passes a request to Receive on another member.
	Call func(ctx context.Context, to gossip.Member, request []byte) ([]byte, error)
}

// Service is one node's part in all queues. It is safe for concurrent use.
type Service struct {
	cfg      Config
	started  time.Time
	metrics  metrics
	calls    context.Context // ends when Run returns
	endCalls context.CancelFunc
	waits    sync.WaitGroup // calls of Wait
	running  sync.WaitGroup // the goroutines that Run waits for
	undoing  atomic.Int64   // the number of undo calls in progress

	mu         sync.Mutex // guards the fields below; release it with Service.unlock
	hasStarted bool       // this node has caught up, and knows the pauses
	isStopping bool
	closed     bool
	ticking    bool
	ticked     time.Time
	resumed    time.Time // when this process was last found to have been suspended; see mayGrant
	pauses     pauses
	local      []message        // pending messages from this node to itself
	links      map[uint64]*link // by the other member's writer ID

	callers   map[uint64]*caller
	lastID    uint64
	room      room
	ownership ownership
	loading   map[uint64]bool // by writer ID; see skipWhileLoading
	renewed   time.Time

	queues   map[bucket]*queue
	jobs     map[jobID]*job
	tickets  map[ticketID]*ticket
	underWay map[bucket]int64     // the total cost of the requests that are waiting for the coordinator of strict limits
	epochs   map[uint64]time.Time // for each sender, the local time at which its clock read zero; see arrival
	swept    time.Time

	claimants   map[bucket]map[*queue]bool // for each bucket, the queues whose first job needs it; see contention.go
	undelivered map[jobID]time.Time        // the times of grants whose delivery is unconfirmed; see late_grants.go
}

// New returns a Service without waiters.
func New(cfg Config) *Service {
	s := &Service{
		cfg: cfg, started: time.Now(), metrics: newMetrics(), pauses: pauses{until: map[uint64]time.Time{}}, links: map[uint64]*link{},
		loading: map[uint64]bool{}, callers: map[uint64]*caller{}, room: room{batches: map[batchID]*batch{}, queues: map[bucket]int{}},
		queues: map[bucket]*queue{}, jobs: map[jobID]*job{}, tickets: map[ticketID]*ticket{}, underWay: map[bucket]int64{},
		epochs: map[uint64]time.Time{}, claimants: map[bucket]map[*queue]bool{}, undelivered: map[jobID]time.Time{},
	}
	s.calls, s.endCalls = context.WithCancel(context.Background())
	return s
}

// Run fetches the pauses from the other members once the node has caught up. When ctx ends, it
// stops granting and denies this node's callers. It then waits for the goroutines that were started
// on demand: the timer, calls to other members, and strict requests. Gossip must run until Run returns.
func (s *Service) Run(ctx context.Context) {
	for ctx.Err() == nil && !s.cfg.Decisions.Limiter.CaughtUp() {
		time.Sleep(tickEvery)
	}
	s.running.Go(s.fetchPauses)
	<-ctx.Done()
	s.mu.Lock()
	s.isStopping = true
	for _, c := range s.callers {
		c.cutShort(endShutdown)
	}
	s.unlock()
	s.waits.Wait()
	for end := time.Now().Add(executeWithin); !s.tryClose(end); {
		time.Sleep(tickEvery)
	}
	s.endCalls()
	s.running.Wait()
}

// tryClose closes the service once all messages are sent, and each grant is either delivered or
// undone. After end, it closes it anyway.
func (s *Service) tryClose(end time.Time) bool {
	s.mu.Lock()
	defer s.unlock()
	isBusy := len(s.links) > 0
	for _, j := range s.jobs {
		isBusy = isBusy || j.state != jobQueued
	}
	s.closed = !isBusy || time.Now().After(end)
	return s.closed
}

// spawn runs f on a goroutine that Run waits for. Caller holds mu.
func (s *Service) spawn(f func()) {
	if !s.closed {
		s.running.Go(f)
	}
}

// unlock delivers the messages that were sent under mu, starts the timer if it is needed, and
// releases mu.
func (s *Service) unlock() {
	defer s.mu.Unlock()
	for len(s.local) > 0 {
		batch := envelope{From: s.cfg.Writer, Clock: time.Since(s.started)}
		messages := s.local
		s.local = nil
		for i := range messages {
			s.handle(&batch, &messages[i])
		}
	}
	for _, l := range s.links {
		s.flush(l)
	}
	if !s.ticking && s.hasWaiters() {
		s.ticking, s.ticked = true, time.Now()
		s.spawn(func() {
			for time.Sleep(tickEvery); s.tick(); {
				time.Sleep(tickEvery)
			}
		})
	}
}

func (s *Service) hasWaiters() bool { return !s.closed && len(s.callers)+len(s.queues) > 0 }

// tick does the periodic work for callers and queues, and reports whether another tick is needed.
func (s *Service) tick() bool {
	s.mu.Lock()
	defer s.unlock()
	now := time.Now()
	if now.Sub(s.ticked) > renewEvery {
		s.resumed = now
	}
	s.ticked = now
	s.followOwners()
	if speeds := s.cfg.Refill.Speeds(); slices.Contains(speeds[:], 0) {
		for _, c := range s.callers {
			s.cutIfStalled(c)
		}
	}
	s.renew(now)
	s.sweep(now)
	for _, q := range s.queues {
		if !now.Before(q.due) {
			s.serve(q, now)
		}
	}
	s.ticking = s.hasWaiters()
	return s.ticking
}
