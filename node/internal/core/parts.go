package core

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/membership"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/server"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/node/internal/strict"
	"github.com/openclaw/edge/node/internal/strict/raftlog"
	"github.com/openclaw/edge/node/internal/waiting"
)

// Handle is the representation of node.Node. Only a package that can import this one can convert
// between the two, so programs see nothing of a Node.
type Handle struct{ node *Node }

// Handle returns a new handle of n.
func (n *Node) Handle() *Handle { return &Handle{n} }

// Node returns the node of a handle.
func (h *Handle) Node() *Node { return h.node }

// Waits returns the queues for shared limits.
func (n *Node) Waits() *waiting.Service { return n.waits }

// Accounts returns the service that writes to customers' accounts.
func (n *Node) Accounts() *account.Service { return n.accounts }

// Customers returns the table of customers' accounts.
func (n *Node) Customers() *plan.Customers { return n.customers }

// Dropped returns the counts of discarded data.
func (n *Node) Dropped() *dropped.Recorder { return n.dropped }

// Gossip returns the connection to the other members.
func (n *Node) Gossip() *gossip.Gossip { return n.gossip }

// Refill returns the refill clock.
func (n *Node) Refill() *refill.Clock { return n.refill }

// Replicated returns the collections that gossip and the stores know.
func (n *Node) Replicated() replica.Config { return n.replicated() }

// Server returns the listeners and the reloads.
func (n *Node) Server() *server.Server { return n.server }

// Strict returns the coordinator of strict limits.
func (n *Node) Strict() *strict.Service { return n.strict }

// LogStore returns the files of the log of strict limits.
func (n *Node) LogStore() *raftlog.Store { return n.logStore }

// Journal returns the journal, or nil if there is none.
func (n *Node) Journal() *durable.Journal { return n.journal }

// Committer returns the part that makes a write durable.
func (n *Node) Committer() *durable.Committer { return n.committer }

// Storage returns the part that restores and saves snapshots.
func (n *Node) Storage() *storage.Service { return n.storage }

// Membership returns the part that leaves the cluster, and evicts members.
func (n *Node) Membership() *membership.Service { return n.membership }

// Writer returns the identity of this run of the node.
func (n *Node) Writer() crdt.Writer { return n.writer }

// RestoredAll reports whether the node has caught up, and has read all its stores.
func (n *Node) RestoredAll() bool { return n.life.caughtUp() }
