// Package election decides which node coordinates strict limits, and which nodes must store a decision before it is released. It has no I/O,
// clock, lock or goroutine: package strict exchanges the Status values, and copies the state.
//
// The invariant is that every released decision is stored on a majority of the voters, by nodes that had not yet accepted a higher term. A new
// coordinator first makes a majority accept its term, and then copies their state, so it knows all of them. Timeouts affect only availability.
//
//	election.go  terms, and what a node knows of its peers
//	history.go   telling the decisions of separate clusters apart
//	watch.go     which peers a node exchanges statuses with
//	takeover.go  replacing the coordinator
//	missing.go   what a takeover waits for
//	voters.go    changing the voters
//	route.go     where a request goes, and when a decision is confirmed
package election

import (
	"cmp"
	"slices"
	"time"
)

// Silence is how long a peer may not respond before it counts as unreachable.
const Silence = time.Second

// ID identifies a member across restarts. It is a hash of its name.
type ID uint64

// Member is a node of the cluster.
type Member struct {
	ID     ID
	Writer uint64 // identifies one run of it
	Votes  bool   // it counts for the cluster's majority

	Replaced bool // the voters have agreed that it is dead
}

// Term is the period of one coordinator. The highest term wins.
type Term struct {
	Number uint64
	Writer uint64 // of the coordinator
	Node   ID
}

// Compare orders terms.
func (t Term) Compare(o Term) int {
	return cmp.Or(cmp.Compare(t.Number, o.Number), cmp.Compare(t.Writer, o.Writer))
}

// Epoch names a set of voters: the term in which it was chosen, and the number of changes since that term began.
type Epoch struct {
	Term    Term
	Changes uint64
}

func (e Epoch) compare(o Epoch) int {
	return cmp.Or(e.Term.Compare(o.Term), cmp.Compare(e.Changes, o.Changes))
}

// Saved is what a node must write to its disk before it acts on it, or tells anybody.
type Saved struct {
	Term Term
	History
	Unmerged []History // of other clusters that this one has met; never changed in place

	Established bool // it has the data of a cluster, or has made sure that there is none
	Enrolled    bool // it has copied from a coordinator since it got its disk, so it has forgotten no term that it accepted as a voter
	StoppedAs   ID   // its own, if it has stopped cleanly and has not copied from a coordinator since; otherwise 0
}

// Equal tells whether two values are the same.
func (s *Saved) Equal(o *Saved) bool {
	return s.Term == o.Term && s.equal(&o.History) && slices.EqualFunc(s.Unmerged, o.Unmerged, func(a, b History) bool { return a.equal(&b) }) &&
		s.Established == o.Established && s.Enrolled == o.Enrolled && s.StoppedAs == o.StoppedAs
}

// Status is what nodes tell each other.
type Status struct {
	Saved
	Serial uint64 // orders the statuses of one run
	Synced Epoch  // at which this node last had all the state of a serving coordinator; zero: it never had

	Serving bool // it coordinates Term, and has finished its takeover
	Working bool // it coordinates Term, and reaches enough voters to decide or to take over
	Relays  bool // it reaches a working coordinator
	Fit     bool // it could take over
	Leaving bool
	Failing bool // its disk is full or hung, so it confirms nothing
}

// Informed tells whether a node counts toward a majority. One that has restarted may have forgotten what it confirmed.
func (s *Status) Informed() bool { return s.Synced != Epoch{} }

// Cluster is what the rest of the node knows.
type Cluster struct {
	Members  []Member // sorted by name, with this node; never changed in place
	CaughtUp bool     // this node has loaded its data, and knows the time
	Majority bool     // it reaches a majority of the members that vote
	NonVoter bool     // it never coordinates, though the voters may still list it from its previous run
	Left     []ID     // former members that stopped cleanly

	Unloaded bool // this node could not read its own disk
	Failing  bool // see Status
	Busy     bool // results of this node are still on their way
	Blocked  bool // it has been waiting for data for so long that requests should not wait too
}

// Node is one run of a member. It is not safe for concurrent use.
type Node struct {
	self    Member
	status  Status
	cluster Cluster
	members map[ID]Member // cluster.Members
	peers   map[ID]*peer
	now     time.Time

	startedAt time.Time // of the ticks, after a pause too
	served    bool      // at workedAt, the coordinator was serving, or a peer was relaying to it
	workedAt  time.Time // when the coordinator of this term last worked, or the term began
	takeover  *takeover // nil: this node is not taking over
	unfitTill time.Time // after a takeover that did not finish
	yieldedAt time.Time // when this coordinator began to hand over; zero: it does not
	waived    []Member  // see Idle
	mergedAt  Epoch     // copies of earlier epochs lack the decisions of another cluster
}

type peer struct {
	Status
	writer      uint64
	respondedAt time.Time
}

// New returns a node with what its previous run saved.
func New(id ID, writer uint64, saved Saved) *Node {
	return &Node{self: Member{ID: id, Writer: writer}, status: Status{Saved: saved}, peers: map[ID]*peer{}}
}

// Status returns this node's status.
func (n *Node) Status() Status { return n.status }

// Send returns the status for a message.
func (n *Node) Send() Status {
	n.status.Serial++
	return n.status
}

// Hear takes in a peer's status. responded says that it answers a message of this node, which proves that the link works both ways.
func (n *Node) Hear(now time.Time, from Member, s Status, responded bool) {
	if m, ok := n.member(from.ID); !ok || m.Writer != from.Writer {
		return
	}
	p := n.peers[from.ID]
	if p == nil || p.writer != from.Writer {
		p = &peer{writer: from.Writer}
		n.peers[from.ID] = p
	}
	if responded {
		p.respondedAt = now
	}
	if s.Serial > p.Serial {
		p.Status = s
	}
	for _, h := range s.histories() {
		n.learn(now, h)
	}
	n.Accept(now, s.Term)
	n.Tick(now, n.cluster)
}

// Accept adopts a term if it is higher than this node's, and tells whether it is this node's term now. That is the fence: a node confirms
// nothing for any other term.
func (n *Node) Accept(now time.Time, t Term) bool {
	if t.Compare(n.status.Term) > 0 {
		n.status.Term, n.workedAt, n.served, n.takeover = t, now, false, nil
		n.status.Serving, n.status.Working, n.status.Relays = false, false, false
	}
	return t == n.status.Term
}

// Leave makes this node give up its role and its vote.
func (n *Node) Leave() {
	n.status.Leaving, n.status.StoppedAs, n.status.Serving, n.takeover = true, n.self.ID, false, nil
}

// Resume records that this run has all that an earlier one had confirmed, which was synced at an epoch of a history with these origins. It
// returns false if that is not enough: the node has lost its term, or has heard of the decisions of another cluster since.
func (n *Node) Resume(synced Epoch, origins []uint64) bool {
	s := &n.status
	if !s.Enrolled || slices.ContainsFunc(s.Origins, func(origin uint64) bool { return !slices.Contains(origins, origin) }) {
		return false
	}
	n.sync(synced)
	return true
}

// Rejoin records that the cluster has continued without this node, which counts for nothing until it has copied again.
func (n *Node) Rejoin() { n.status.Synced, n.status.Serving, n.takeover = Epoch{}, false, nil }

// SetEstablished records whether this node may coordinate without having copied from a coordinator.
func (n *Node) SetEstablished(established bool) { n.status.Established = established }

// Idle records that the cluster has no strict limits, so that voters leave without giving up their votes. No coordinator removes the voters that
// are replaced meanwhile. Their usage is only that of ordinary limits now, so the next takeover does not wait for it.
func (n *Node) Idle(members []Member) {
	n.status.StoppedAs = 0
	n.waived = slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return !m.Replaced })
}

// sync records that this node has all the state of a coordinator.
func (n *Node) sync(e Epoch) {
	s := &n.status
	if s.Synced, s.Established, s.Enrolled = e, true, true; !s.Leaving {
		s.StoppedAs = 0
	}
}

// Tick lets time pass.
func (n *Node) Tick(now time.Time, c Cluster) {
	if now.Sub(n.now) > Silence { // this node was not running, so the silence of others says nothing
		n.startedAt, n.workedAt, n.served = now, now, false
	}
	if !slices.Equal(c.Members, n.cluster.Members) {
		n.setMembers(c.Members)
	}
	n.now, n.cluster = now, c
	n.status.Failing = c.Failing
	n.status.Fit = n.isFit()
	n.handOver()
	n.updateRole()
	if n.shouldTakeOver() {
		n.startTakeover()
	}
	if n.takeover != nil {
		n.continueTakeover()
	}
	if n.status.Serving {
		n.changeVoters()
	}
	n.updateRole()
}

// setMembers indexes the members, and forgets the peers that have left or restarted.
func (n *Node) setMembers(members []Member) {
	n.waived = slices.DeleteFunc(n.waived, func(m Member) bool { return !slices.Contains(members, m) })
	n.members = make(map[ID]Member, len(members))
	for _, m := range members {
		n.members[m.ID] = m
	}
	for id, p := range n.peers {
		if m, ok := n.member(id); !ok || m.Writer != p.writer {
			delete(n.peers, id)
		}
	}
}

// updateRole sets what this node says about the coordinator.
func (n *Node) updateRole() {
	s := &n.status
	s.Working = s.Serving && n.isBacked() || n.takeover != nil && s.Fit
	c := n.reachable(s.Term.Node)
	s.Relays = c != nil && c.Term == s.Term && c.Working && n.agrees(c)
	if _, relayed := n.relay(); s.Working || s.Relays || relayed {
		n.workedAt, n.served = n.now, s.Relays && c.Serving || !s.Relays && relayed
	}
}

// isBacked tells whether enough voters follow this coordinator to confirm its decisions. A voter with a new disk may have helped to replace
// it, and forgotten that. So it counts only if no voter is missing.
func (n *Node) isBacked() bool {
	confirms := func(id ID) bool { return n.follows(id) && n.stores(id) }
	return isMajority(n.status.Voters, func(id ID) bool { return confirms(id) && n.statusOf(id).Enrolled }) ||
		isMajority(n.status.Voters, confirms) && n.hasEveryVoter(func(id ID) bool { return n.follows(id) || n.reaches(id) && !n.stores(id) })
}

// stores tells whether a node is reachable and can write to its disk.
func (n *Node) stores(id ID) bool {
	s := n.statusOf(id)
	return s != nil && !s.Failing
}

func (n *Node) member(id ID) (Member, bool) {
	m, ok := n.members[id]
	return m, ok
}

// reachable returns the status of a peer that has responded lately, or nil.
func (n *Node) reachable(id ID) *Status {
	if p := n.peers[id]; p != nil && n.now.Sub(p.respondedAt) < Silence {
		return &p.Status
	}
	return nil
}

// statusOf is reachable, and also returns this node's own status.
func (n *Node) statusOf(id ID) *Status {
	if id == n.self.ID {
		return &n.status
	}
	return n.reachable(id)
}

func (n *Node) reaches(id ID) bool { return n.statusOf(id) != nil }

// follows tells whether a node is reachable and has accepted this node's term.
func (n *Node) follows(id ID) bool {
	s := n.statusOf(id)
	return s != nil && s.Term == n.status.Term
}

// isMajority tells whether more than half of the voters count.
func isMajority(voters []ID, counts func(ID) bool) bool {
	count := 0
	for _, id := range voters {
		if counts(id) {
			count++
		}
	}
	return 2*count > len(voters)
}
