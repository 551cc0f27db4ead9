// Package strict enforces limits that no burst can exceed. One node, the coordinator, makes their decisions through the ordinary limiter, and a
// result is released only when a majority of the voters has stored what it changed. The state is the same CRDT as that of other limits, so there
// is no log.
//
//	election/      who coordinates and who votes, without I/O
//	service.go     the service, its state and its shutdown
//	peers.go       exchanging statuses
//	copy.go        copying the state of a peer, or what differs of it
//	copyall.go     copying from and to older nodes, which send everything
//	index.go       checksums of the state
//	links.go       which peers get a status, and when
//	establish.go   making sure that a new node has not missed the data
//	outage.go      why there is no coordinator, and the log of that
//	ready.go       whether this node counts toward a majority, which readiness waits for
//	submit.go      a request on the node that received it: batches, retries and the deadline
//	sequence.go    several takes of one request, which are sent together
//	denials.go     denials that this node may repeat
//	coordinate.go  a batch on the coordinator: deciding it once, and confirming it
//	execute.go     the operations, and the state that they change
//	flush.go       confirmations that several batches share
//	refunds.go     refunds while a member is older
//	journal.go     writing decisions to the disk
//	mark.go        counting as a voter after a restart
//	termfile.go    the file with the term
//	wire.go        the formats of messages and of that file
package strict

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/strict/election"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/refill"
	"github.com/openclaw/edge/node/reserve"
)

// Deadline is how long a request waits for a decision before it is denied.
const Deadline = 3 * time.Second

// The calls between members. Their numbers are part of the wire format.
const (
	methodStatus gossip.Method = 8 + iota
	methodCopy
	methodDecide
	methodRelay
	methodStore
	methodEstablished
	methodSummary
	methodDifferences
)

// Config is what the service needs of the node.
type Config struct {
	Node     string
	Writer   uint64
	NonVoter bool
	Isolated bool // no other node can reach this one, so there is no cluster to search for
	Peers    Peers
	Refill   *refill.Clock
	Unread   func(local bool) []string // the stores that have never been read; local: only those in the data directory
	Round    time.Duration             // for how long a denial may be repeated
	Log      *slog.Logger

	SnapshotIntact func() bool // this run has loaded the whole snapshot on which the journal's mark depends
}

// Peers is what the service needs of a *gossip.Gossip.
type Peers interface {
	View() *gossip.View
	Call(ctx context.Context, to gossip.Member, method gossip.Method, request []byte) ([]byte, error)
	Searching() string
	VersionKnown(gossip.Member) bool
}

// Data is what the service decides with, and copies.
type Data struct {
	Limiter      *limiter.Limiter
	Reservations *reserve.Reservations
	Journal      *durable.Committer
}

// Service is this node's part in strict limits. It elects nobody while the cluster has none. It is safe for concurrent use.
type Service struct {
	Config
	Data
	self    election.Member
	metrics metrics
	denials denials
	indexes indexes
	outage  outage
	why     atomic.Pointer[reason] // see Unavailable
	term    termFile
	wake    chan struct{} // makes Run look at the election at once
	tasks   sync.WaitGroup

	mu        sync.Mutex // guards what follows
	running   bool       // tasks may be started
	draining  bool       // this node is about to hand over, and decides nothing new
	election  *election.Node
	announced election.Status // the newest status whose term was on the disk
	route     election.Route
	routeCtx  context.Context // ends when the route changes
	endRoute  context.CancelFunc
	copying   map[election.Member]bool
	copyPause time.Duration    // after the last copy, which has failed
	links     map[uint64]*link // by writer
	queue     queue
	origins   map[uint64]*origin // by writer

	flushes struct {
		last *flush
		open bool // it has not started
	}
	refunds   map[reserve.Part]*refund // of this term, not credited yet
	informed  time.Time                // see informNonVoters
	refunding bool                     // confirmPendingRefunds is under way

	pushing atomic.Bool // confirmPending is under way

	deciding  sync.Mutex    // keeps decisions out of a merge, and guards corrected. It comes before the lock of the reservations, and that before mu
	corrected election.Term // in which this node has corrected the records that it had copied

	establishment establishment
	marker        marker
}

// New returns a service that denies all strict requests until it runs.
func New(cfg Config) *Service {
	s := &Service{Config: cfg, self: election.Member{ID: idOf(cfg.Node), Writer: cfg.Writer}, metrics: newMetrics(), wake: make(chan struct{}, 1),
		copying: map[election.Member]bool{}, links: map[uint64]*link{}, origins: map[uint64]*origin{}, refunds: map[reserve.Part]*refund{}}
	s.term.log, s.term.onSaved = cfg.Log, s.poke
	s.election = election.New(s.self.ID, cfg.Writer, election.Saved{})
	s.routeCtx, s.endRoute = context.WithCancel(context.Background())
	return s
}

// Attach gives the service its data. Call it once, before the first request. It is not part of New, because the limiter needs its coordinator first.
func (s *Service) Attach(d Data) { s.Data = d }

func idOf(node string) election.ID { return election.ID(xxhash.Sum64String(node)) }

// Handlers returns the calls that the service answers.
func (s *Service) Handlers() map[gossip.Method]gossip.Handler {
	return map[gossip.Method]gossip.Handler{
		methodStatus: s.answerStatus, methodCopy: s.answerCopy, methodDecide: s.answerDecide, methodRelay: s.answerRelay, methodStore: s.answerStore,
		methodEstablished: s.answerEstablished, methodSummary: s.answerSummary, methodDifferences: s.answerDifferences,
	}
}

// Open reads the term that the previous run saved, and accepts requests from now on. ranBefore says that the data directory has a member list.
// Call it once, before Run and before gossip starts.
func (s *Service) Open(file string, ranBefore bool) {
	s.term.path = file
	saved := s.term.open(ranBefore)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running, s.election = true, election.New(s.self.ID, s.Writer, saved)
	s.announced = s.election.Status()
}

// update changes the election under the lock, and starts to save the result.
func (s *Service) update(change func(e *election.Node)) {
	s.mu.Lock()
	before := s.election.Status()
	change(s.election)
	after := s.election.Status()
	if route := s.election.Route(); route != s.route {
		s.route = route
		s.endRoute()
		s.routeCtx, s.endRoute = context.WithCancel(context.Background())
	}
	if !after.Serving || after.Term != before.Term {
		clear(s.refunds)
	}
	if after.Serving && !before.Serving {
		s.metrics.takeovers.Inc()
		s.Log.Info("this node is now the coordinator of strict limits", "term", after.Term.Number, "voters", len(after.Voters))
	}
	if after.Failing && before.Serving && !after.Serving {
		s.Log.Warn("this node stops coordinating strict limits, because it cannot write to its disk")
	}
	s.term.set(after.Saved)
	s.mu.Unlock()
	if differs(&before, &after) {
		s.poke()
	}
}

// differs tells whether peers should hear of a change at once.
func differs(a, b *election.Status) bool {
	return a.Term != b.Term || a.Epoch != b.Epoch || a.Synced != b.Synced ||
		a.Serving != b.Serving || a.Working != b.Working || a.Relays != b.Relays || a.Fit != b.Fit || a.Leaving != b.Leaving || a.Failing != b.Failing
}

func (s *Service) poke() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *Service) status() election.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.election.Status()
}

// spawn runs f on a goroutine that Run waits for, and returns false if the service has stopped. Caller holds mu.
func (s *Service) spawn(f func()) bool {
	if s.running {
		s.tasks.Go(f)
	}
	return s.running
}

// Coordinates tells whether this node makes the decisions now.
func (s *Service) Coordinates() bool { return s.way() == election.Local }

// Available tells whether this node reaches a coordinator.
func (s *Service) Available() bool { return s.way() >= election.Local }

func (s *Service) way() election.Way {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.route.Way
}

// Coordinator returns the name of the coordinator, or "" if this node reaches none.
func (s *Service) Coordinator() string {
	if !s.Limiter.HasStrict() || !s.Available() {
		return ""
	}
	t := s.status().Term
	m, _ := s.member(election.Member{ID: t.Node, Writer: t.Writer})
	return m.Node
}

// member returns what gossip knows of a member.
func (s *Service) member(who election.Member) (gossip.Member, bool) {
	members := s.Peers.View().Members
	i := slices.IndexFunc(members, func(m gossip.Member) bool { return m.Writer == who.Writer })
	if i < 0 {
		return gossip.Member{}, false
	}
	return members[i], true
}

var errNoMember = errors.New("strict: the node is not a member any more")

func (s *Service) call(ctx context.Context, to election.Member, method gossip.Method, request []byte) ([]byte, error) {
	m, ok := s.member(to)
	if !ok {
		return nil, errNoMember
	}
	return s.Peers.Call(ctx, m, method, request)
}

// Leave lets waiting requests finish, hands over if this node is the coordinator, and gives up its vote. Gossip must still be running.
func (s *Service) Leave() {
	if !s.Limiter.HasStrict() {
		return
	}
	s.await(Deadline, func() bool { return s.queue.isEmpty() })
	s.mu.Lock()
	s.draining = true
	s.mu.Unlock()
	// A result that is still on its way would be rejected under the next term, and its request would consume tokens twice.
	s.await(election.Silence, func() bool { return s.allDelivered() && len(s.refunds) == 0 })
	s.update((*election.Node).Leave)
	s.await(Deadline, func() bool { return s.election.HasLeft() })
}

// await waits until done, which is called under the lock, or for at most so long.
func (s *Service) await(most time.Duration, done func() bool) {
	for end := time.Now().Add(most); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		s.mu.Lock()
		finished := !s.running || done()
		s.mu.Unlock()
		if finished {
			return
		}
	}
}
