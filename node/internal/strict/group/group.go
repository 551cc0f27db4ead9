// Package group keeps this node in the Raft group of strict limits, and says where the leader is.
// See DESIGN.md.
//
//	group.go        the Group type, and the methods that the node calls
//	run.go          the loop, and this node's status
//	peers.go        exchanging statuses
//	route.go        where a request goes
//	replica.go      replaying, running and stopping the replica
//	transport.go    messages on the streams, and detours around a broken link
//	steps.go        carrying out the steps of package founding
//	disk.go         saving seals, and creating logs
//	leave.go        a graceful stop
//	establish.go    making sure that a new node has not missed the data
//	term.go         the file `term`, and void logs
//	outage.go       why there is no leader
//	health.go       which voters have the log and a working disk
//	metrics.go      the metrics of the group
//	wire.go         the formats of statuses and of the saved state
package group

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/strict/founding"
	"github.com/openclaw/edge/node/internal/strict/raftlog"
	"github.com/openclaw/edge/node/internal/strict/statecopy"
	"github.com/openclaw/edge/node/internal/strict/stream"
	"github.com/openclaw/edge/node/internal/strict/termfile"
)

// Deadline is how long a request waits for a decision before it is denied.
const Deadline = 3 * time.Second

// Machine is the state machine of the log.
type Machine interface {
	// Apply gets each committed entry in order, including the empty one of each term. After an
	// error it gets the same entry again.
	Apply(t Term, data []byte) error
	// Skipped notifies the machine that Apply will not get some entries, because a state copy has
	// replaced them or the replica has stopped.
	Skipped()
	// Receive is called with a message that a peer has passed to Send. It must not block, and may
	// retain msg.
	Receive(from uint64, msg []byte)
}

// Config is what the group needs of the node.
type Config struct {
	Node     string
	Writer   uint64
	NonVoter bool
	Isolated bool // no other node can reach this one, so there is no cluster to search for
	Peers    *gossip.Gossip
	Refill   *refill.Clock
	Unread   func(local bool) []string // returns the stores that have never been read; if local, only those in the data directory
	Round    time.Duration             // how long a denial may be reused for further requests
	Log      *slog.Logger
}

// Data is the state that the log changes.
type Data struct {
	Limiter       *limiter.Limiter
	Reservations  *reserve.Reservations
	Journal       *durable.Committer
	Store         *raftlog.Store
	Copier        *statecopy.Copier
	MergeAccounts func(durable.Batch) error // applies a committed batch that has neither buckets nor reservations
}

// Group is this node's part in the log. It is idle until the cluster has a strict limit. It is safe
// for concurrent use.
type Group struct {
	cfg       Config
	data      Data
	machine   Machine
	streams   *stream.Transport
	termFile  *termfile.File
	detours   detours
	takeovers prometheus.Counter
	syncs     prometheus.Histogram
	wake      chan struct{}
	tasks     sync.WaitGroup
	applying  chan struct{} // holds a value while a replica or a replay calls Machine.Apply

	route    atomic.Pointer[currentRoute]
	replica  atomic.Pointer[replica] // nil if no replica is running
	why      atomic.Pointer[Outage]  // see Group.Outage
	replayed atomic.Bool
	used     atomic.Bool // see Use
	evicted  atomic.Bool // see Rejoin
	removed  atomic.Bool // the leader has granted this node's request to leave the log

	mu            sync.Mutex // guards the rest; never held during I/O
	running       bool
	active        bool // this node has loaded its data, and the cluster has a log or needs one
	leaving       bool
	saved         founding.Saved // may be ahead of the disk
	disk          disk
	proposed      founding.Ballot // the ballot of the log that this node is founding
	transfer      *transfer       // nil if no transfer is in progress
	retryPause    time.Duration   // the delay before the next transfer, if the last one failed
	own           status          // this node's status, as reported to peers
	encoded       []byte          // the encoding of own
	serial        uint64          // incremented whenever own changes
	view          founding.View
	peers         map[uint64]*peer // by writer
	tickedAt      time.Time
	resumedAt     time.Time // when ticking started, or resumed after the process was paused
	replayedTo    uint64    // the next replica skips the entries up to this index
	establishment establishment
	outageBegan   time.Time // when this node last reached a leader, or needed none; zero if it does now
}

// New returns a group whose route is Wait until it runs.
func New(cfg Config, m Machine) *Group {
	g := &Group{
		cfg: cfg, machine: m, takeovers: newTakeovers(), syncs: newSyncs(),
		wake: make(chan struct{}, 1), applying: make(chan struct{}, 1), peers: map[uint64]*peer{},
	}
	g.streams = stream.New(stream.Config{Gossip: cfg.Peers, Receive: g.receive, Log: cfg.Log})
	g.termFile = termfile.New(cfg.Node, cfg.Log)
	g.detours.via = map[uint64]detour{}
	g.route.Store(newCurrentRoute(Route{}))
	return g
}

// Attach gives the group its data. Call it once, before Handlers.
func (g *Group) Attach(d Data) {
	g.data = d
	d.Store.ObserveSyncs(func(took time.Duration) { g.syncs.Observe(took.Seconds()) })
}

// Handlers returns the calls that the group answers.
func (g *Group) Handlers() map[gossip.Method]gossip.Handler {
	return map[gossip.Method]gossip.Handler{
		peerapi.MethodEstablished: g.answerEstablished,
		peerapi.MethodLogStatus:   g.answerStatus,
		peerapi.MethodApplyAll:    g.answerApplyAll,
		peerapi.MethodForwardCopy: g.answerForward,
	}
}

// Wake makes the group's loop run immediately, so that it notices changes of the limits and the
// members. It does not block.
func (g *Group) Wake() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// Use records that the log contains a decision, so that another cluster that comes into contact
// with this one waits for its data. It does not block.
func (g *Group) Use() {
	if !g.used.Load() {
		g.used.Store(true)
		g.Wake()
	}
}

// Rejoin records that the cluster had removed this node, which then joins the log under a new ID.
func (g *Group) Rejoin() {
	g.evicted.Store(true)
	g.Wake()
}

// Counts reports whether this node counts toward the majority: it is a voter and has caught up. If
// a node reported ready before that, a rolling restart could stop the next node and leave no majority.
func (g *Group) Counts() bool {
	s := g.replicaStatus()
	return s.Voter && (g.route.Load().appliesLog() || s.Slow && s.CaughtUp)
}

// CanGetVote reports whether Counts can be expected to become true, because this node reaches a
// leader directly, or takes part in creating a new log.
func (g *Group) CanGetVote() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.own.Led && g.own.route.Way != Relayed || g.own.Attends || g.own.Fit {
		return true
	}
	leader := g.peers[g.own.route.Leader]
	return leader != nil && leader.isReachable()
}

// Needs reports whether a member may hold decisions that no other one has. Only an operator may
// remove such a member.
func (g *Group) Needs(node string) bool {
	if !g.data.Limiter.HasStrict() {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.active || g.view.Needs(node)
}

// Coordinator returns the name of the leader, or "" if this node reaches none.
func (g *Group) Coordinator() string {
	route := g.route.Load()
	if !g.data.Limiter.HasStrict() || !route.isAvailable() {
		return ""
	}
	m, _ := g.member(route.Leader)
	return m.Node
}

// DiskFailure returns why this node cannot write its journal or its log, or nil.
func (g *Group) DiskFailure() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.diskFailure()
}

func (g *Group) member(writer uint64) (gossip.Member, bool) {
	members := g.cfg.Peers.View().Members
	i := slices.IndexFunc(members, func(m gossip.Member) bool { return m.Writer == writer })
	if i < 0 {
		return gossip.Member{}, false
	}
	return members[i], true
}

func (g *Group) memberNamed(node string) (gossip.Member, bool) {
	members := g.cfg.Peers.View().Members
	i, ok := slices.BinarySearchFunc(members, node, func(m gossip.Member, node string) int { return strings.Compare(m.Node, node) })
	if !ok {
		return gossip.Member{}, false
	}
	return members[i], true
}

// background runs work on a new goroutine without mu, then calls done with mu held, and wakes the
// loop. Only the loop calls it.
func (g *Group) background(work func() error, done func(error)) {
	g.tasks.Go(func() {
		err := work()
		g.mu.Lock()
		defer g.mu.Unlock()
		done(err)
		g.Wake()
	})
}
