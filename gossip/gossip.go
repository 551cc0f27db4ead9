package gossip

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/gossip/protocol"
	"github.com/openclaw/edge/persist/dial"
)

// These are described in package protocol.
type (
	Protocol = protocol.Config
	State    = protocol.State
	View     = protocol.View
	Member   = protocol.Member
	Outdated = protocol.Outdated
)

const (
	Joining, Syncing, Synced = protocol.Joining, protocol.Syncing, protocol.Synced
	Joined, Left, Forgotten  = protocol.Joined, protocol.Left, protocol.Forgotten

	Version    = protocol.Version
	MinVersion = protocol.MinVersion
	MaxHeader  = protocol.MaxHeader
)

var (
	ErrNotYet    = protocol.ErrNotYet
	ErrForgotten = protocol.ErrForgotten
	ErrUnknown   = protocol.ErrUnknown
	// ErrDuplicate is wrapped by Run's error when a live node already has our name.
	ErrDuplicate = errors.New("gossip: a running node already has this name; stop that node if this one replaces it, or choose another name with --node")
)

// NonVoterWriter returns the writer ID for a node process that never votes. See
// [protocol.NonVoterWriter].
func NonVoterWriter(node string, random uint32) uint64 { return protocol.NonVoterWriter(node, random) }

// Config describes a node. Required are Protocol, Logger, and either Bind or Transport.
type Config struct {
	Protocol // default of AuditEvery: 3m

	Bind      string   // host:port to listen on; port 0 picks one; ignored with Transport
	Advertise string   // host:port at which peers reach it; a name is resolved again while none does; default: the bound address
	Seeds     []string // host:port of nodes to join; may contain this node
	Keys      [][]byte // 16, 24 or 32 bytes; the first encrypts, all decrypt; none: no encryption

	AwaitAdvertise bool // wait for a name in Advertise that does not exist, instead of failing

	Encryption Encryption // with Keys: whether plain text is accepted; default Require

	RosterFile string // where the list of members is kept; "": nowhere, so after a restart the node knows only its seeds

	FoundAfter time.Duration // how long a node without a roster tries its seeds before it founds a cluster; default 10s

	// Voters returns how many voters the cluster is meant to have, or 0 if that is unknown. A node without a roster founds no cluster until
	// more than half of them have met over TCP and UDP, and FoundAfter counts from then. Optional.
	Voters func() int

	// Metadata returns up to 256 bytes that all members get from Gossip.Metadata. It is called once in each RoundWAN, and should rarely change.
	// Optional, and for use within this module.
	Metadata func() string

	Handlers map[Method]Handler // answer the calls of other members, see Gossip.Call; more may be added until Run

	Transport memberlist.NodeAwareTransport // nil: sockets
	Logger    *slog.Logger
}

// Encryption is a step of switching encryption on in a running cluster. First all nodes get the keys and Accept,
// one after the other. Then all get Send, then all Require. At each step, nodes that have taken it and nodes that have not
// understand each other.
type Encryption string

const (
	Accept  Encryption = "accept"  // send plain text, accept both
	Send    Encryption = "send"    // send encrypted, accept both
	Require Encryption = "require" // send and accept encrypted only
)

// Gossip is one node of a cluster. Its methods may be called from anywhere, before, during and after Run, except from State.
type Gossip struct {
	cfg       Config
	keyring   *memberlist.Keyring        // nil: no encryption
	names     dial.Dialer                // resolves all host names
	versionOf func(*memberlist.Node) int // the version that a node announces
	stays     atomic.Bool                // see Stay
	started   chan struct{}
	addr      string // valid once started is closed
	view      atomic.Pointer[View]
	counts    counters
	runner    atomic.Pointer[runner] // set by Run
	keysMu    sync.Mutex             // serialises SetKeys

	seeds        atomic.Pointer[[]string] // replaces cfg.Seeds
	seedsChanged chan struct{}            // wakes the joiner's probe

	firstAddresses []netip.Addr // see LostAddress

	accept atomic.Pointer[func(net.Conn) bool] // see AcceptStreams
}

// New validates cfg. It starts nothing and opens nothing.
func New(cfg Config) (*Gossip, error) {
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	g := &Gossip{cfg: cfg, versionOf: announcedVersion, started: make(chan struct{}), seedsChanged: make(chan struct{}, 1)}
	if cfg.Transport == nil {
		g.firstAddresses = machineAddresses()
	}
	g.seeds.Store(&cfg.Seeds)
	g.counts.init()
	if len(cfg.Keys) > 0 {
		g.keyring = new(memberlist.Keyring)
		if err := g.SetKeys(cfg.Keys); err != nil {
			return nil, err
		}
	}
	g.view.Store(&View{At: time.Now(), Self: cfg.Node, Phase: Joining})
	return g, nil
}

// complete fills in the defaults, and checks what package config lets pass.
func (c *Config) complete() error {
	if c.Cluster == "" || len(c.Cluster) > protocol.MaxName {
		return fmt.Errorf("gossip: cluster name %q must be 1 to %d bytes long", c.Cluster, protocol.MaxName)
	}
	c.Encryption = cmp.Or(c.Encryption, Require)
	if !slices.Contains([]Encryption{Accept, Send, Require}, c.Encryption) {
		return fmt.Errorf("gossip: encryption %q: must be accept, send or require", c.Encryption)
	}
	c.AuditEvery, c.FoundAfter = cmp.Or(c.AuditEvery, 3*time.Minute), cmp.Or(c.FoundAfter, 10*time.Second)
	c.Logger = c.Logger.With("part", "gossip")
	return nil
}

// Started is closed once the node listens. From then on, Addr is valid.
func (g *Gossip) Started() <-chan struct{} { return g.started }

// Addr is the host:port that the node listens on, or "" before Started.
func (g *Gossip) Addr() string {
	select {
	case <-g.started:
		return g.addr
	default:
		return ""
	}
}

// View is the newest view: never nil, never changed, and at most one round old during Run.
func (g *Gossip) View() *View { return g.view.Load() }

// Forget removes another node from the cluster for good, even if it is alive: its caller has to know that this is wise. Only a non-voter
// joins again by itself. Forget fails for unknown nodes (ErrUnknown), and if Run does not run.
func (g *Gossip) Forget(node string) error {
	return g.changeRoster(func(n *protocol.Node, now time.Time) error { return n.Forget(now, node) })
}

// Evict is like Forget, but the member keeps its data and joins again if it returns: see Config.Rejoin.
func (g *Gossip) Evict(node string) error {
	return g.changeRoster(func(n *protocol.Node, now time.Time) error { return n.Evict(now, node) })
}

// Expire keeps a former member from joining again with its data.
func (g *Gossip) Expire(node string) error {
	return g.changeRoster(func(n *protocol.Node, now time.Time) error { return n.Expire(now, node) })
}

func (g *Gossip) changeRoster(change func(*protocol.Node, time.Time) error) error {
	err := errNotRunning
	if r := g.runner.Load(); r != nil {
		r.step(func(n *protocol.Node, now time.Time) {
			err = change(n, now)
			r.publish(n)
		})
	}
	return err
}

// Stay keeps this node a member when it stops, as a crash does: the others expect it back.
func (g *Gossip) Stay() { g.stays.Store(true) }

// CatchUp asks a member for the changes that it has made so far, or with all, for all its items.
// They have arrived when Member.CaughtUpTo is not before the result. It is for use within this module.
func (g *Gossip) CatchUp(m Member, all bool) (asked time.Time) {
	asked = time.Now().Add(1) // after a request that has been made at this instant
	if r := g.runner.Load(); r != nil {
		r.step(func(n *protocol.Node, now time.Time) {
			asked = now.Add(1)
			n.CatchUp(asked, m.Writer, all)
		})
	}
	return asked
}

// NoteStopping calls [protocol.Node.NoteStopping]. It is for use within this module.
func (g *Gossip) NoteStopping(writer uint64) {
	if r := g.runner.Load(); r != nil {
		r.step(func(n *protocol.Node, now time.Time) { n.NoteStopping(now, writer) })
	}
}
