package protocol

import (
	"log/slog"
	"math/rand/v2"
	"time"
)

// Config describes a node. All fields but MaxSilence, WallAhead and Rejoin are required.
type Config struct {
	Cluster      string // nodes of different clusters ignore each other
	Node, Region string // at most MaxName bytes each. The name of a node stays the same when it restarts
	Writer       uint64 // this run of the node; a restart has another number. Never 0

	RoundRegion time.Duration // between frames to a peer of our region, and between calls of Tick
	RoundWAN    time.Duration // between frames to other peers: a longer one saves packets and delays changes
	Lease       time.Duration // a peer that is silent for longer gets no items until it is back
	MaxSilence  time.Duration // how old Member.ProvenAt may get without harm; if it is long enough, heartbeats are sent less often
	AuditEvery  time.Duration // between audits that this node starts, jittered by a quarter; one costs 8 kB
	WallAhead   time.Duration // in tests: how far its wall clock is ahead of the times that it is given

	State State

	// Rejoin is called when this node learns that it was evicted, before it joins again. absentSince is zero if it is not known. If Rejoin returns
	// false, the node ends with ErrForgotten instead. It must not block or call this node.
	Rejoin func(absentSince time.Time) bool

	// Package gossip knows these once it listens.
	Addr      string          // IP:port at which peers reach it
	Announced func(Entry) int // the Version that a peer announces
}

// Node is the protocol state of one node. The caller gives it the time, and carries out its Output after each call. Calls must not overlap.
type Node struct {
	cfg     Config
	cluster uint32
	random  *rand.Rand
	now     time.Time
	out     Output
	err     error // the cluster has forgotten this node

	roster      roster
	entries     []Entry // of the roster, sorted by node
	rosterHash  uint64
	memberHash  uint64 // of the joined entries
	rosterBytes []byte // as sent to peers
	restarted   bool   // there was a saved roster
	wasListed   bool   // it had this node as a member, or as one that had left
	rejoins     int    // see View
	founded     bool
	resumes     uint64    // see View
	contacted   bool      // frames arrived while the roster was empty
	removalSent time.Time // see sendRemoval

	peers    []*peer // sorted by node
	byName   map[string]*peer
	seq      uint64   // the highest sequence number of all frames that were sent
	hears    bitset   // the members whose frames arrive
	linkLost bool     // a node has stopped hearing another one since the last tick
	changes  []change // of the last lease, or since the start before the node has joined
	relayed  int      // how many of them were queued for peers

	phase     Phase
	phaseNote string
	sync      syncState
	audit     auditState

	leaveAt   time.Time // zero: not leaving
	stay      bool
	announced int // rounds since the node has left
	left      bool

	itemSize float64  // average size of a packed item, in bytes
	ids      []uint32 // reused, as are those below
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
	n.drain()
	n.queueChanges()
	if n.phase != Joining {
		idle := n.isIdle()
		for _, p := range n.peers {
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

// Roster returns what MergeRoster takes on another node. It is not to be changed.
func (n *Node) Roster() []byte { return n.rosterBytes }

// Output returns what the calls since the last Output made necessary.
func (n *Node) Output() Output {
	out := n.out
	n.out = Output{}
	return out
}

// Output is what a node wants done, and what its caller may want to count.
type Output struct {
	Messages []Message
	Log      []slog.Record
	Roster   []Entry // to save; nil: unchanged
	Rival    bool    // another start has our name in the roster: if it is alive, stop; otherwise call Join again

	From    string // the peer whose frame was accepted
	Dropped []Drop
	Repairs int // items that an audit repaired
}

// Message is a frame to send.
type Message struct {
	To     Entry
	Seq    uint64
	Stream bool // send it by stream, and then call Node.StreamEnded; otherwise by packet
	Items  int  // that are in it
	Frame  []byte
}

// Drop is a reason why something was dropped.
type Drop string

const (
	DropGarbage  Drop = "garbage"      // it does not decode
	DropCluster  Drop = "cluster"      // a frame of another cluster
	DropUnknown  Drop = "unknown"      // the sender is not in the roster, or not yet
	DropStale    Drop = "stale_writer" // the sender is an earlier run of its node
	DropReceipt  Drop = "receipt"      // it acknowledges a frame that was never sent
	DropRefused  Drop = "refused"      // the state refused it
	DropNotYet   Drop = "later"        // the state cannot take it yet: it is sent again
	DropOversize Drop = "oversize"     // larger than MaxFrame
	DropOutbox   Drop = "outbox"       // too many streams to one peer are under way
	DropBacklog  Drop = "backlog"      // a peer's queue was full, so it gets everything
	DropRoster   Drop = "roster"       // roster entries were not valid, or too many
)

// Drops is all of them.
var Drops = []Drop{DropGarbage, DropCluster, DropUnknown, DropStale, DropReceipt, DropRefused, DropNotYet, DropOversize, DropOutbox, DropBacklog, DropRoster}

func (n *Node) drop(why Drop) { n.out.Dropped = append(n.out.Dropped, why) }

func (n *Node) log(level slog.Level, message string, args ...any) {
	r := slog.NewRecord(n.now, level, message, 0)
	r.Add(args...)
	n.out.Log = append(n.out.Log, r)
}
