// Package findings turns a node's state into what is wrong, where, and what to do. /readyz, the
// command members, the status page and the log print its words, and have none of their own. It does
// no I/O, and takes the time as a value.
//
//	state.go     the facts that a diagnosis needs
//	diagnose.go  the list of findings, and the words that they share
//	ready.go     why a node is not ready
//	members.go   missing members and clocks
//	joining.go   nodes that cannot join
//	sizes.go     members with much less memory than their peers
//	links.go     broken links between running members
//	voters.go    how many voters may fail, and strict limits
//	local.go     the node's stores, config file and switches
//	full.go      the limits that fill the node's memory
//	callers.go   callers that the node keeps rejecting
//	certificates.go  TLS certificates that expire
//	tracker.go   how long findings have lasted, and the log
package findings

import (
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/rejections"
	"github.com/openclaw/edge/node/internal/lifecycle"
	"github.com/openclaw/edge/node/internal/settings/expiry"
)

// State is what a node knows about itself and its cluster. It has no text of an error, because the
// read token is enough to get the findings.
type State struct {
	Node     string
	WaitsFor lifecycle.Reason
	Detail   string // what the part that the node waits for says about it, if anything
	Lease    time.Duration
	Paused   time.Duration // how long the process was paused, if that has just ended and so explains the silence of its peers

	IsReceiving bool          // a peer is delivering its data
	IsStalled   bool          // see lifecycle.Stalled
	Gap         lifecycle.Gap // the sources of data that the start has gone on without

	Members      []Member // sorted by name; includes this node once it has joined
	Broken       []Link
	Majority     bool
	StopsRefill  bool     // the node has quorum limits that do not refill, because it has no majority
	Gossip       string   // the address that gossip listens on; "" with another transport
	WantedVoters int      // gossip.voters, or 0
	Join         []string // the join list
	OtherKey     []string // the nodes that use a different gossip key
	TooOld       []gossip.Outdated

	Cluster   string
	Advertise string // as configured
	Obstacles []gossip.Obstacle

	Outage *Outage // nil unless the node denies all requests to strict limits

	Stores        []api.StoreHealth // the primary one first
	StoreErrors   []string          // in the same order
	UsesFallback  bool
	SnapshotEvery time.Duration // 0 if nothing is stored
	SnapshotAge   time.Duration // 0 if there is no snapshot yet
	DiskAge       time.Duration // of the copy on the node's disk beside shared stores; 0 if there is none

	UnknownWriters []string // the nodes that have values in the stores, and were never members

	LostAddress string // see gossip.Gossip.LostAddress

	Shortage *Shortage // nil unless the node is near --max-memory
	Denying  []string  // the limits that are at max_buckets, and so deny new keys

	Rejected    rejections.Causes
	Expiring    []expiry.Notice
	TLSRejected bool // the last reload of the TLS files has failed

	NeedRestart     []string // the settings of the config file that are not active yet
	FileRejected    bool
	WithholdsLimits bool     // the active limits are not sent to peers
	Drift           []string // the limits that differ from the config file
	HasJWTProblems  bool
	RefillPaused    bool
	HasBackups      bool // some limit has a backup
	Failover        bool
}

// Member is what a node knows about a member.
type Member struct {
	api.Member
	Linked       bool // this node reaches it, or reaches a node that does
	NeverReached bool // its present run has never responded to this one
	Replaced     bool // it has lost its vote
	Demoted      bool // it has lost its vote, and no successor has taken it
	HandedOver   bool // it has stopped cleanly; unlike Stopped, this outlasts a restart of this node
	InLog        bool // it is a voter of the Raft log of strict limits

	Memory   Memory
	Revision Revision
}

// Link is a broken link, as the node at its start reports it. The other node may simply be down.
type Link struct {
	From, To string
	Fault    Fault
}

// Fault is how a link is broken.
type Fault int

// The faults.
const (
	NoUDP      Fault = iota + 1 // gossip's packets are lost
	TCPBlocked                  // they arrive, but no connection can be opened
	TCPStalls                   // connections open, and then data is lost
)

func (m *Member) isAlive() bool { return m.State == "alive" }

// Outage is why strict limits have no leader.
type Outage struct {
	Cause     string   // continues the word "because"
	Absent    []string // the members whose return would end it
	IsDelayed bool     // nothing is known to be missing, so the cause may be a broken TCP link
}

// member returns the member with a name. One that is not in the list, such as this node before it
// has joined, has nothing else.
func (s *State) member(node string) *Member {
	if i, ok := slices.BinarySearchFunc(s.Members, node, func(m Member, node string) int { return strings.Compare(m.Node, node) }); ok {
		return &s.Members[i]
	}
	return &Member{Member: api.Member{Node: node}}
}

// where returns the names of the members that satisfy a condition.
func (s *State) where(condition func(*Member) bool) (nodes []string) {
	for i := range s.Members {
		if condition(&s.Members[i]) {
			nodes = append(nodes, s.Members[i].Node)
		}
	}
	return nodes
}
