// Package legacy connects the log of strict limits to older releases, which elect a coordinator
// instead. DESIGN.md explains the rules.
//
//	legacy.go    the interface
//	peers.go     polling peers, and finding the coordinator
//	handlers.go  responses to older nodes
//	takeover.go  ending the election before a log is founded
//	quorum.go    the members that a takeover must wait for
//	history.go   terms and voters of the election
//	disk.go      the content of the file `term`, and marks
//	termfile.go  writing the file `term`
//	wire.go      formats
package legacy

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// Peers is what a Bridge needs of a *gossip.Gossip.
type Peers interface {
	View() *gossip.View
	Call(ctx context.Context, to gossip.Member, method gossip.Method, request []byte) ([]byte, error)
	VersionKnown(gossip.Member) bool
}

// Clock is the refill clock of strict limits.
type Clock interface {
	SteadyNow() crdt.Instant
	SetSteady(crdt.Instant)
}

// Votes says which members count for the cluster's majority.
type Votes interface {
	HasVote(node string) bool
	IsReplaced(node string) bool
}

// Config is what a Bridge needs. Its functions are called without a lock.
type Config struct {
	Node     string
	Writer   uint64
	NonVoter bool
	Peers    Peers
	Clock    Clock
	Log      *slog.Logger

	Copy  func(context.Context, gossip.Member) error // merges and syncs a peer's strict state
	Merge func(buckets []byte) error                 // merges buckets that a coordinator has confirmed
	Floor func() uint64                              // the lowest ID of a batch that this node has not finished
	Wake  func()                                     // asks for a Step, and does not block
}

// Role is this node's part in the log.
type Role struct {
	Led     bool // this node has a route to the log's leader
	Leads   bool
	Founder bool // this node is ready to found a log, or is founding one
}

// Own is the state of this node.
type Own struct {
	Role
	Votes  Votes
	Term   uint64   // the log's current term
	Voters []uint64 // the log's voters, as hashes of their names

	Strict      bool // the cluster has strict limits
	Established bool
	HasLog      bool
	Leaving     bool
}

// Advice is the result of Bridge.Step. It describes the older nodes' election, and what this node
// may do because of it.
type Advice struct {
	Coordinator uint64 // the writer ID of the older node that decides requests; 0 if there is none
	Via         uint64 // the writer of the node that gets the requests: the coordinator, or one that relays to it
	Term        uint64 // the coordinator's term, or the highest known term if there is no coordinator

	Electing bool // the older nodes have a coordinator, or can elect one
	Settled  bool // the older nodes will keep deciding until more of them are upgraded
	Hold     bool // this node must not found a log yet
	Excused  bool // a majority of the election's voters has all decisions, so the others need not be waited for

	Missing []string // unreachable nodes that may have decisions
	TooOld  []string // running members that must be upgraded or stopped first
}

// Bridge connects one upgraded node to the election of older releases. It is safe for concurrent use.
type Bridge struct {
	cfg   Config
	id    uint64
	file  termFile
	tasks sync.WaitGroup

	mu        sync.Mutex // guards the rest; unexported methods require it unless they lock it
	own       Own
	stepped   bool
	saved     saved
	void      bool // see Opened
	mark      mark
	rejoins   int // the value of gossip.View.Rejoins when SetMark was called
	serial    uint64
	peers     map[uint64]*peer // by writer
	waived    map[uint64]bool  // IDs of members that lost their vote while no limit was strict; see waiveReplaced
	electedAt time.Time        // when the older nodes last had a coordinator or could elect one, or else when polling began
	takeover  *takeover
	presented history // what older nodes are told about the log; see Bridge.present
}

// New returns a Bridge. The Bridge rejects all calls from peers until its first Step.
func New(cfg Config) *Bridge {
	return &Bridge{cfg: cfg, id: idOf(cfg.Node), file: termFile{log: cfg.Log}, peers: map[uint64]*peer{}, waived: map[uint64]bool{}}
}

// Handlers returns the calls that the Bridge answers.
func (b *Bridge) Handlers() map[gossip.Method]gossip.Handler {
	return map[gossip.Method]gossip.Handler{peerapi.MethodElectionStatus: b.answerStatus, peerapi.MethodStoreDecisions: b.answerStore}
}

// Step starts the calls, copies and writes that are due, and does not wait for them. Call it once
// the node has loaded its data, after each change of own, and at least every 200 ms while strict
// limits have no leader.
func (b *Bridge) Step(ctx context.Context, own Own) Advice {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.own, b.stepped = own, true
	b.record()
	if !own.Strict {
		b.waiveReplaced()
	}
	if !own.Strict || own.Led && !own.Founder {
		b.abandon()
		b.electedAt = time.Time{}
		clear(b.peers)
		return Advice{Term: b.saved.term.number, Hold: true}
	}

	s := b.survey()
	advice := b.findCoordinator(s)
	if advice.Electing || b.electedAt.IsZero() {
		b.electedAt = time.Now()
	}
	advice.Settled = advice.Coordinator != 0 && s.olderVoters() > 1
	advice.Hold = !b.takeOver(ctx, s)
	advice.Excused = s.hasInformedMajority()
	if !advice.Hold {
		advice.Excused = b.takeover.excused
	} else if !advice.Electing {
		advice.Missing, advice.TooOld = s.obstacles()
	}
	b.poll(ctx, s)
	return advice
}

// Wait waits for the goroutines that Step has started. The context that was passed to Step must
// have ended.
func (b *Bridge) Wait() {
	b.tasks.Wait()
	_ = b.file.wait() // a failure is logged
}

// MayLeave reports whether this node may leave the cluster when it stops. A voter of the log must
// remain a member while older nodes have votes, because they would otherwise elect a coordinator
// that lacks this node's last decisions.
func (b *Bridge) MayLeave() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	votes := b.own.Strict && b.own.HasLog && b.saved.lists(b.id)
	return !votes || b.survey().olderVoters() == 0
}

// Needs reports whether a member may have decisions of an older coordinator that are not in any log
// yet.
func (b *Bridge) Needs(node string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.stepped || !b.saved.isElected() {
		return false
	}
	s := b.survey()
	m := s.member(idOf(node))
	return m != nil && s.needs(m)
}
