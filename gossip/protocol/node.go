package protocol

import (
	"log/slog"
	"math/rand/v2"
	"time"
)

// Config describes a node. All fields but MaxSilence, WallAhead, Rejoin, Data and Stores are required.
type Config struct {
	Cluster      string // nodes of different clusters ignore each other
	Node, Region string // at most MaxName bytes each. The name of a node stays the same when it restarts
	Writer       uint64 // ID of this node's process; it changes with each restart, and is never 0

	RoundRegion time.Duration // interval between frames to a peer in the same region, and between calls of Tick
	RoundWAN    time.Duration // interval between frames to peers in other regions; a longer one saves packets but delays changes
	Lease       time.Duration // a peer that is silent for longer gets no items until it is back
	MaxSilence  time.Duration // how old Member.ProvenAt may get without harm; if it is long enough, heartbeats are sent less often
	AuditEvery  time.Duration // interval between the audits that this node starts, ±25%; each costs 8 kB
	WallAhead   time.Duration // for tests: how far the node's wall clock is ahead of the times passed to its methods

	State State

	// Rejoin is called when this node learns that it was evicted, before it joins again.
	// absentSince is zero if it is not known. If Rejoin returns false, the node ends with
	// ErrForgotten instead. It must not block or call this node.
	Rejoin func(absentSince time.Time) bool

	// Data returns what the node has from its stores, and a number that rises while it reads them.
	// It must not block. nil means OwnData.
	Data func() (data Data, progress uint64)

	// Stores returns the shared stores in the node's config, and those of them that it has not
	// read. It must not block. nil means none.
	Stores func() (all, unread Stores)

	// Package gossip sets the following fields once it is listening.
	Returns bool   // the saved roster is that of a member of at least MinVersion
	Addr    string // IP:port at which peers reach this node
	// Announced returns the Version that a run of a node has announced, and whether that is known.
	Announced func(node string, writer uint64) (version int, known bool)
}

// Node is the protocol state of one node. The caller passes in the current time, and acts on Output
// after each call. A Node is not safe for concurrent use.
type Node struct {
	cfg     Config
	cluster uint32
	random  *rand.Rand
	now     time.Time
	out     Output
	err     error // set once the cluster has forgotten this node

	roster      roster
	entries     []Entry // the roster's entries, sorted by node
	rosterHash  uint64
	memberHash  uint64 // hash of the Joined entries only
	rosterBytes []byte // the roster, encoded for peers
	restarted   bool   // there was a saved roster
	wasListed   bool   // the saved roster listed this node as Joined or Left
	rejoins     int    // see View.Rejoins
	founded     bool
	metCluster  bool      // this node has founded a cluster, and has since received the roster of another one
	resumes     uint64    // see View.Resumes
	contacted   bool      // frames arrived while the roster was empty
	removalSent time.Time // see sendRemoval

	peers    []*peer // sorted by node
	byName   map[string]*peer
	seq      uint64   // the highest sequence number of all frames that were sent
	hears    bitset   // the members whose frames arrive
	linkLost bool     // a node has stopped hearing another one since the last tick
	changes  []change // changes of the last lease, or all changes until the node has joined
	relayed  int      // number of leading elements of changes that have been queued for peers

	flushedUntil time.Time // the time up to which the budget of Flush is spent

	phase     Phase
	phaseNote string
	sync      syncState
	load      loadState
	audit     auditState

	leaveAt   time.Time // when Leave was called; zero if it was not
	stay      bool
	announced int // rounds in which the node has announced that it left, or has handed over
	left      bool

	itemSize float64  // average size of a packed item, in bytes
	ids      []uint32 // scratch buffer, as are packed and header
	packed   []byte
	header   []byte
}

// New returns a node that knows a saved roster. It becomes a member with Join.
func New(cfg Config, now time.Time, saved []Entry) *Node {
	n := &Node{
		cfg: cfg, cluster: hashName(cfg.Cluster), random: rand.New(rand.NewPCG(cfg.Writer, 0)), now: now,
		roster: make(roster), byName: make(map[string]*peer), itemSize: 40,
	}
	n.restarted = len(saved) > 0
	n.merge(saved)
	me, known := n.roster[cfg.Node]
	n.wasListed = known && me.State != Forgotten
	n.scheduleAudit()
	return n
}

// Tick sends what is due. It is called once in each RoundRegion.
func (n *Node) Tick(now time.Time) {
	n.now = now
	if n.err != nil {
		return
	}
	n.drain(true)
	n.queueChanges()
	if n.phase != Joining {
		n.updateLoad()
		idle := n.isIdle()
		for _, p := range n.peers {
			n.countItems(p)
			n.tickCatchUp(p)
			if p.more || !now.Before(p.next) && !n.skipsRound(p, idle) {
				n.sendRound(p)
			}
			n.sendBacklog(p)
		}
		n.tickSync()
		n.tickAudit()
	}
	if !n.leaveAt.IsZero() {
		n.tickLeave()
	}
}

// Roster returns the encoded roster, for MergeRoster on another node. The caller must not modify it.
func (n *Node) Roster() []byte { return n.rosterBytes }

// Output returns and clears the output that has accumulated since the previous call.
func (n *Node) Output() Output {
	out := n.out
	n.out = Output{}
	return out
}

// Output lists the actions that the caller must carry out for a node, and events that it may want
// to count.
type Output struct {
	Messages []Message
	Log      []slog.Record
	Roster   []Entry // the roster to save, or nil if it is unchanged
	Rival    bool    // another process holds this node's name in the roster; stop if that process is alive, and otherwise call Join again

	From    string // the peer whose frame was accepted
	Dropped []Drop
	Repairs int // items that an audit repaired
}

// Message is a frame to send.
type Message struct {
	To     Entry
	Seq    uint64
	Stream bool // if true, send the frame by stream and then call Node.StreamEnded; otherwise send a packet
	Silent bool // nothing has arrived from To for a lease
	Items  int  // number of items in the frame
	Frame  []byte
}

// Drop is a reason why something was dropped.
type Drop string

const (
	DropGarbage  Drop = "garbage"      // the data cannot be decoded
	DropCluster  Drop = "cluster"      // a frame of another cluster
	DropUnknown  Drop = "unknown"      // the sender is not in the roster, or not yet
	DropStale    Drop = "stale_writer" // the sender is an earlier run of its node
	DropTooOld   Drop = "old_release"  // the sender has announced less than MinVersion
	DropReceipt  Drop = "receipt"      // the frame acknowledges a frame that was never sent
	DropRefused  Drop = "refused"      // the State rejected the header or the items
	DropNotYet   Drop = "later"        // the State cannot accept the items yet, so the peer will resend them
	DropOversize Drop = "oversize"     // larger than MaxFrame
	DropOutbox   Drop = "outbox"       // too many streams to one peer are under way
	DropBacklog  Drop = "backlog"      // a peer's queue overflowed
	DropRoster   Drop = "roster"       // roster entries were not valid, or too many
)

// Drops lists every Drop reason.
var Drops = []Drop{DropGarbage, DropCluster, DropUnknown, DropStale, DropTooOld, DropReceipt, DropRefused, DropNotYet, DropOversize, DropOutbox, DropBacklog, DropRoster}

func (n *Node) drop(why Drop) { n.out.Dropped = append(n.out.Dropped, why) }

func (n *Node) log(level slog.Level, message string, args ...any) {
	r := slog.NewRecord(n.now, level, message, 0)
	r.Add(args...)
	n.out.Log = append(n.out.Log, r)
}
