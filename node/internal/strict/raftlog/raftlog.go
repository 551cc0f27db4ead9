// Package raftlog is one replica of one Raft log. A Store holds the log, and a Replica runs the
// protocol on it. The package knows nothing of gossip or limits: entries are opaque, and peers are
// node names. See DESIGN.md.
package raftlog

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
)

// MaxEntry is the size of the largest proposal, in bytes. No message exceeds it by more than 1 MiB.
const MaxEntry = 7 << 20

var (
	// ErrDropped means that a proposal was not appended. Every later proposal for the same term is
	// dropped too.
	ErrDropped = errors.New("this node does not lead the log in that term")
	// ErrSealed means that the replica must not vote in this log again.
	ErrSealed = errors.New("the log is sealed")
	// ErrLost means that the replica must not vote under its Raft ID again.
	ErrLost = errors.New("this node's replica of the log is lost")
)

// NewID returns a random ID for a log or a member. It is never 0.
func NewID() uint64 { return 1 + rand.Uint64N(1<<63) }

// Member is a replica in the configuration of a log.
type Member struct {
	ID      uint64 // its Raft ID; a node that loses its log takes a new one
	Node    string
	Learner bool
}

// Entry is an entry of the log. Data is read-only. It is empty in the first entry of each term, and
// in a change of members.
type Entry struct {
	Index, Term uint64
	Data        []byte
}

// Origin holds the initial state of a new replica.
type Origin struct {
	Log  uint64 // the log's ID
	Self Member // with an ID that has never been used in this log
	Note []byte // opaque data that the Store keeps for the caller; see Info.Note

	// Voters and Term must be the same on all founding voters, and each of those must already have
	// the founding state on its disk. The first leader gets a term higher than Term. If Voters is
	// empty, the replica starts empty and gets the state through Config.Copy. It then asks the
	// leader to add it, unless Self is a founding voter.
	Voters []Member
	Term   uint64
}

// Info describes what a Store holds. Its slices are read-only.
type Info struct {
	Log    uint64 // 0: no log, or one whose header is damaged
	Self   Member
	Note   []byte // as passed to the last call of Seal, Create or SetNote
	Sealed bool
	Lost   bool // the log or its snapshot is damaged, or Raft has panicked; the other fields describe the intact prefix

	Term                uint64 // the highest term that the replica has seen
	LastTerm, LastIndex uint64
	Commit              uint64
	Members             []Member // as of Commit
	LastMembers         []Member // as of LastIndex
}

// Snapshot identifies the local snapshot that has replaced the start of a log. The zero value means
// none.
type Snapshot struct {
	Writer uint64 // identifies the run of the node that saved the snapshot
	Values int    // the number of files in the snapshot
}

// Config is what a Replica needs.
type Config struct {
	Store  *Store // must hold a log that is neither sealed nor lost
	Logger *slog.Logger

	// Send passes a message to Receive on another node. It must not block, may drop messages, and
	// may keep msg.
	Send func(node string, msg []byte)

	// Apply merges a committed entry. One goroutine calls it, in order. After a restart, it begins
	// with the first entry that no snapshot has replaced. After an error it is retried, and the
	// replica neither leads nor campaigns until it succeeds.
	Apply func(Entry) error

	// Copy merges all state that another node has applied, and syncs it. It may run at the same
	// time as Apply.
	Copy func(ctx context.Context, node string) error

	// Skipped is called between two calls of Apply when a copy has replaced the entries up to
	// index. Optional.
	Skipped func(index, term uint64)

	// Alone reports whether the cluster has no other member, not even a non-voter. The only member
	// of a log then applies entries up to 200 ms before it syncs them. It is called for each write.
	// Optional.
	Alone func() bool

	// Changed is called when Status has changed. It must not block. Optional.
	Changed func()
}

// Status is the state of a Replica. Its slices are read-only.
type Status struct {
	Term     uint64
	Leader   string   // empty: none has been heard for about a second, or this leader has stopped accepting proposals
	Leading  bool     // this replica leads, has applied the first entry of Term, and accepts proposals
	CaughtUp bool     // this replica is a member, has a leader, has applied an entry of Term, and needs no copy
	Voter    bool     // according to Members
	Members  []Member // as applied; empty until a new replica has its copy
	Replayed bool     // the entries that were known to be committed at the start have been applied
	Slow     bool     // the last sync, or one shortly before it, took a second or more
	Err      error    // the disk is failing, the log is full, or Apply fails; the replica recovers by itself
}
