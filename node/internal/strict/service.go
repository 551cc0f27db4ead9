// Package strict enforces limits that no burst can exceed. The leader of a Raft group decides each
// request with the ordinary limiter, in a private working copy of its state. The log replicates the
// results together with the changed buckets and reservation records, which are called the effects.
// Every node merges the effects once they are committed.
//
// A strict take passes through these steps:
//
//	submit.go    Service.Forward encodes the take as an operation
//	denials.go   Service.repeatOrSubmit returns a cached denial, if the leader has just denied the same operation
//	submit.go    Service.enqueue adds the operation to this node's next batch, and waits for the result
//	deliver.go   Service.deliver sends the batch to the leader, and retries where that cannot count a take twice
//	lead.go      leader.tryBatch, in the leader's loop, turns the batch into one log entry, and proposes it
//	execute.go   execute, which tryBatch calls, runs the operations in the working copy
//	apply.go     machine.Apply merges the committed entry on each replica, and passes its results back to deliver
//
// An operation is undecided if its result does not arrive in time. The limiter denies an undecided
// take.
//
// Package group runs the log, and finds the route to the leader.
package strict

import (
	"context"
	"sync"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/strict/group"
)

// Deadline is how long a request waits for a decision before it is denied.
const Deadline = group.Deadline

// Config and Data are the service's dependencies, which it shares with package group.
type (
	Config = group.Config
	Data   = group.Data
)

// Service sends this node's strict operations to the leader, and executes those of all nodes while
// this node is the leader. It is safe for concurrent use.
type Service struct {
	*group.Group
	Config
	Data
	metrics metrics
	denials denials
	applied applied
	relayed sync.Map    // recent verdicts on relayed batches; see recall
	inbox   chan *batch // batches for the leader's loop
	tasks   sync.WaitGroup
	life    context.Context // canceled when Run stops
	end     context.CancelFunc

	mu      sync.Mutex // guards the fields below
	running bool       // Run is active, so goroutines may be added to tasks
	queue   queue
}

// maxInbox is the maximum number of batches that wait for the leader's loop. Further batches are
// dropped, and their senders retry.
const maxInbox = 4096

// New returns a service that denies all strict requests until it runs.
func New(cfg Config) *Service {
	s := &Service{Config: cfg, metrics: newMetrics(), inbox: make(chan *batch, maxInbox)}
	s.applied.advanced = make(chan struct{}, 1)
	s.applied.waiters = map[batchID][]*waiter{}
	s.life, s.end = context.WithCancel(context.Background())
	s.Group = group.New(cfg, machine{s})
	return s
}

// Attach connects the service to the node's limiter and reservations. Call it once, before the
// first request. It is not part of New, because the limiter cannot be created without the service.
func (s *Service) Attach(d Data) {
	s.Data = d
	s.Group.Attach(d)
}

// Handlers returns the handlers of the gossip methods that the service and its group implement.
func (s *Service) Handlers() map[gossip.Method]gossip.Handler {
	all := s.Group.Handlers()
	all[peerapi.MethodDecide] = s.answerDecide
	return all
}

// Run runs the group and the leader's loop until ctx ends. Waiting requests are then denied. It
// starts a goroutine for each batch of this node.
func (s *Service) Run(ctx context.Context) {
	s.mu.Lock()
	s.running = true
	s.mu.Unlock()
	s.tasks.Go(func() { s.Group.Run(ctx) })
	s.lead(ctx)

	s.mu.Lock()
	s.running = false
	s.end()
	s.launch() // finishes the queued requests as undecided
	s.mu.Unlock()
	s.tasks.Wait()
}

// Leave waits for up to Deadline for pending requests to finish, and then calls Group.Leave.
func (s *Service) Leave(givesUpVote bool) {
	s.awaitRequests()
	s.Group.Leave(givesUpVote)
}

// Stay is like Leave, but calls Group.Stay.
func (s *Service) Stay() {
	s.awaitRequests()
	s.Group.Stay()
}

func (s *Service) awaitRequests() {
	for end := time.Now().Add(Deadline); s.hasRequests() && time.Now().Before(end); {
		time.Sleep(5 * time.Millisecond)
	}
}

func (s *Service) hasRequests() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queue.waiting > 0
}

// Coordinates reports whether this node is the leader.
func (s *Service) Coordinates() bool { return s.way() == group.Local }

// Available reports whether this node reaches a leader.
func (s *Service) Available() bool { return s.way() >= group.Local }

func (s *Service) way() group.Way {
	route, _ := s.Route()
	return route.Way
}

// member returns the gossip member with a writer ID. A node has a new writer ID after each start.
func (s *Service) member(writer uint64) (gossip.Member, bool) {
	for _, m := range s.Peers.View().Members {
		if m.Writer == writer {
			return m, true
		}
	}
	return gossip.Member{}, false
}
