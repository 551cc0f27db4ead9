// Package strict enforces limits that no burst can exceed. The leader of a Raft group decides with the ordinary limiter in a working copy. The
// log replicates the results together with the changed buckets and records, and every node merges those once they are committed.
//
// A request passes through these files:
//
//	denials.go   denials that a node may repeat without asking
//	submit.go    collecting the requests of a node into batches
//	deliver.go   sending a batch to the leader, and when it may be sent again
//	lead.go      the leader's loop, which turns each batch into one entry
//	execute.go   the operations of a batch
//	apply.go     merging a committed entry, and handing out its results
//
// Package group runs the log, and says where the leader is.
package strict

import (
	"context"
	"sync"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/private"
	"github.com/openclaw/edge/node/internal/strict/group"
	"github.com/openclaw/edge/node/reserve"
)

// Deadline is how long a request waits for a decision before it is denied.
const Deadline = group.Deadline

// The calls for batches of nodes that do not apply the log. Their numbers are part of the wire format.
const (
	methodDecide gossip.Method = 10
	methodRelay  gossip.Method = 11 // from and to older nodes
)

// What the service needs of the node.
type (
	Config = group.Config
	Data   = group.Data
)

// Service is this node's part in strict limits. It is safe for concurrent use.
type Service struct {
	*group.Group
	Config
	Data
	state   private.State
	metrics metrics
	denials denials
	applied applied
	relayed sync.Map    // see recall
	inbox   chan *batch // of the leader
	tasks   sync.WaitGroup
	life    context.Context // ends with Run
	end     context.CancelFunc

	mu      sync.Mutex // guards what follows
	running bool       // tasks may be started
	queue   queue
}

// maxInbox bounds the batches that wait for the leader's loop. The senders of others repeat them.
const maxInbox = 4096

// New returns a service that denies all strict requests until it runs.
func New(cfg Config) *Service {
	s := &Service{Config: cfg, metrics: newMetrics(), inbox: make(chan *batch, maxInbox)}
	s.applied.advanced, s.applied.waiters = make(chan struct{}, 1), map[batchID][]*waiter{}
	s.life, s.end = context.WithCancel(context.Background())
	s.Group = group.New(cfg, machine{s})
	return s
}

// Attach gives the service its data. Call it once, before the first request. It is not part of New, because the limiter needs the service first.
func (s *Service) Attach(d Data) {
	s.Data, s.state = d, private.StateOf(d.Reservations)
	s.Group.Attach(d)
}

// Handlers returns the calls that the service answers.
func (s *Service) Handlers() map[gossip.Method]gossip.Handler {
	all := s.Group.Handlers()
	all[methodDecide], all[methodRelay] = s.answerDecide, s.answerDecide
	return all
}

// Run runs the group and the leader's loop until ctx ends. Waiting requests are then denied. It starts a goroutine for each batch of this node.
func (s *Service) Run(ctx context.Context) {
	s.mu.Lock()
	s.running = true
	s.mu.Unlock()
	s.tasks.Go(func() { s.Group.Run(ctx) })
	s.lead(ctx)

	s.mu.Lock()
	s.running = false
	s.end()
	s.launch()
	s.mu.Unlock()
	s.tasks.Wait()
}

// Leave lets waiting requests finish, and then calls Group.Leave.
func (s *Service) Leave(givesUpVote bool) {
	for end := time.Now().Add(Deadline); s.hasRequests() && time.Now().Before(end); {
		time.Sleep(5 * time.Millisecond)
	}
	s.Group.Leave(givesUpVote)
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

// AfterStored is a released method of limiter.Coordinator. It calls refund if the reservation can be committed.
func (s *Service) AfterStored(id reserve.Part, refund func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.running {
		return
	}
	s.tasks.Go(func() {
		if s.Limiter.Share(nil, []reserve.Part{id}) {
			refund()
		}
	})
}

func (s *Service) way() group.Way {
	route, _ := s.Route()
	return route.Way
}

func (s *Service) records() reserve.Strict { return reserve.Strict{R: s.Reservations} }

// member returns what gossip knows of a run of a node.
func (s *Service) member(writer uint64) (gossip.Member, bool) {
	for _, m := range s.Peers.View().Members {
		if m.Writer == writer {
			return m, true
		}
	}
	return gossip.Member{}, false
}
