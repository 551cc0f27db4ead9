package protocol

import "time"

// Phase is a node's stage in joining the cluster.
type Phase uint8

const (
	Joining Phase = iota // not in the roster yet
	Syncing              // in the roster, and fetching state from other members
	Synced               // first sync done or given up: see View.PhaseNote
)

func (p Phase) String() string { return [...]string{"joining", "syncing", "synced"}[p] }

// View is an immutable snapshot of the cluster as one node sees it.
type View struct {
	At        time.Time
	Self      string
	Members   []Member // the Joined entries, sorted by node name; includes this node once it is in the roster
	Known     []Member // all entries of the roster, also of nodes that left or were forgotten
	Roster    uint64   // hash of the joined entries (names, counters, writers): equal on nodes that agree
	Phase     Phase
	Resumes   uint64 // the writer of this node's previous run, if that was still a member when this one joined; otherwise 0
	Founded   bool   // this node founded the cluster, alone
	Contacted bool   // frames arrived before this node knew any member, which proves that a cluster exists
	Rejoins   int    // how often this run has joined again after an eviction. Package gossip adds the earlier runs
	PhaseNote string // why the phase is what it is, for humans

	IsHeldBack bool // package gossip keeps the node from joining, and PhaseNote has the cause
	AwaitsSync bool // a full sync is due or under way, which it can be in the phase Synced too
	Load       Load

	// LacksCluster means that any node that this one meets may be its cluster: it is joining, and was
	// no member of at least MinVersion before; or it has founded a cluster, has since met another
	// one, and reaches no member yet.
	LacksCluster bool

	// Package gossip sets the following fields.
	TooOld        []Outdated // the running nodes that are turned away, sorted by name; they need not be members
	AwaitsUpgrade bool       // such nodes may be this node's cluster, so it must not serve
}

// Outdated is a running node that has announced less than MinVersion.
type Outdated struct {
	Node    string
	Version int
}

// Member is an entry of the roster, and what this node knows about the link to it.
type Member struct {
	Node, Region, Addr string
	Writer             uint64
	Counter            uint64
	State              MemberState
	ProvenAt           time.Time     // send time of this node's newest frame that the member has acknowledged, or zero; View.At for this node itself
	HeardAt            time.Time     // when the last frame of this writer arrived; zero: none
	Lag                time.Duration // age of the oldest change that the member has not acknowledged
	RTT                time.Duration // smoothed; 0: unknown
	Skew               time.Duration // the member's wall clock minus this node's, corrected by half the RTT
	Version            int           // the announced Version, or 0 if none is known; package gossip remembers it while the member is down
	IsTooOld           bool          // this run of the member has announced less than MinVersion, so it is never reached
	NonVoter           bool          // this run of the member never votes
	MayReturn          bool          // it is a former member, and has not been expired
	IsSyncing          bool          // this node is sending it all items, and that advances. Lag counts from the start of that
	CatchUp
}

// View returns what this node knows as of its last call.
func (n *Node) View() *View {
	v := &View{At: n.now, Self: n.cfg.Node, Roster: n.memberHash, Phase: n.phase, Founded: n.founded, Contacted: n.contacted, PhaseNote: n.phaseNote,
		LacksCluster: n.lacksCluster(), AwaitsSync: n.sync.needed, Load: n.load.Load,
		Resumes: n.resumes, Rejoins: n.rejoins, Known: make([]Member, 0, len(n.entries)), Members: make([]Member, 0, len(n.entries))}
	for _, e := range n.entries {
		m := Member{Node: e.Node, Region: e.Region, Addr: e.Addr, Writer: e.Writer, Counter: e.Counter, State: e.State,
			NonVoter: isNonVoter(e.Node, e.Writer), MayReturn: e.mayReturn()}
		if p := n.byName[e.Node]; p != nil {
			m.ProvenAt = p.provenAt
			m.CatchUp = p.catchUp.CatchUp
			m.HeardAt = p.heardAt
			m.RTT = p.rtt
			m.Skew = p.skew - n.cfg.WallAhead
			m.Version = p.version
			m.IsTooOld = n.isTooOld(e.Node, e.Writer)
			m.IsSyncing = p.syncing && n.now.Sub(p.serving.advancedAt) <= catchUpTimeout
			if since := p.waitingSince(); !since.IsZero() {
				m.Lag = max(n.now.Sub(since), 1)
			}
		} else if e.Node == n.cfg.Node {
			m.ProvenAt = n.now
			m.HeardAt = n.now
			m.Version = Version
		}
		v.Known = append(v.Known, m)
		if m.State == Joined {
			v.Members = append(v.Members, m)
		}
	}
	return v
}
