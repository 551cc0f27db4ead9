// Package limiter decides takes, charges, resets and lockouts from memory. Package limit says what a limit is, and node/internal/store holds
// the buckets. Package decision calls TryTake (take.go) for one bucket, and Draw (together.go) for everything else.
package limiter

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/clock/timeofday"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/diagnostics/rejections"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limit/agreement"
	"github.com/openclaw/edge/node/internal/limiter/denials"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/request/netset"
	"github.com/openclaw/edge/node/internal/store"
)

// Limiter holds the limits in force and their buckets. It answers takes from memory, from any goroutine.
type Limiter struct {
	*shared
	store   *store.Store
	freedBy func(l *Limit, key string, tokens int64) (time.Time, bool) // see Config.FreedBy

	estimates Estimates // nil: there are no reservations
	locked    *Limiter  // the view for callers that have locked estimates; nil in that view
}

// shared is what a Limiter shares with the working copy of the leader of strict limits.
type shared struct {
	cfg         Config
	log         *slog.Logger
	limits      *agreement.Agreement
	clock       timeofday.Clock
	corrections int // of it, that quotas have followed
	refill      *refill.Clock
	denials     *denials.Table
	start       startup.Gate // calls that name a limit wait here before they look it up
	rejections  rejections.Monitor

	proxies   netset.Set  // the trusted proxies, which no ban counts
	saidProxy atomic.Bool // that has been logged

	failoverEnd atomic.Int64 // of n.refill.Local, when it switches itself off; 0: it is off
	following   atomic.Int32 // positive while a starting node applies the limits of a peer or a store
	unfinished  atomic.Bool  // Begin has left FinishStart to Run
	resumed     atomic.Bool  // ResumeShares was called

	began    crdt.Readings // the readings when the node had caught up; written before that
	mu       sync.Mutex    // guards changes of the limits, and what follows
	registry limit.Registry

	afterRead func() // nil but in tests, which reload right after a call of InForce

	lastEstimate atomic.Int64 // the latest EstimateTime that was ahead of the clock

	charging sync.Mutex // keeps two charges of a chain from both getting the last tokens of a quota
}

// Config is what a limiter needs to know.
type Config struct {
	Node             string // that it runs on
	Writer           crdt.Writer
	Limits           []crdt.Definition // of this node's file
	Version          uint64            // of the file
	Refill           *refill.Clock
	Wall             func() time.Time // the clock that this node goes by; nil: the machine's
	Customers        *plan.Customers  // which plan each has; nil: there are no plans
	View             func() *gossip.View
	VersionKnown     func(gossip.Member) bool // nil: all are
	Lease            time.Duration            // as the refill clock's, and so is the next one
	MaxExtrapolation time.Duration
	Quiet            time.Duration // after a change every node has it
	Logger           *slog.Logger
	Dropped          *dropped.Recorder

	// FreedBy is when so many tokens of a bucket come back from open reservations, if nobody settles them; nil: there are none.
	FreedBy func(l *Limit, key string, tokens int64) (at time.Time, ok bool)

	// EachRunningKey visits the number of running calls for each key of a concurrency limit that has
	// any. It may be nil.
	EachRunningKey func(visit func(limit, key string, calls int64))

	// Coordinator decides for strict limits; nil: they deny everything.
	Coordinator Coordinator

	// Previous returns the last limits of the node's previous run, and those that they replaced, or nil for what is unknown. It may be nil.
	Previous func() (last, before *crdt.Set)

	// Applied is called with each set that comes into force, the first one included, by one goroutine at a time. It may be nil.
	Applied func(*crdt.Set)

	// Denied is called when a quota denies a cost above 1 on this node, and may be nil. It must be quick, and must copy key to keep it.
	Denied func(l *Limit, key string, cost int64, level crdt.Milli)
}

// New returns a Limiter with the limits of cfg and no buckets.
func New(cfg Config) (*Limiter, error) {
	n := &Limiter{shared: &shared{cfg: cfg, log: cfg.Logger, refill: cfg.Refill}, freedBy: cfg.FreedBy}
	n.registry = limit.Registry{Refill: cfg.Refill, Time: &n.clock, Customers: cfg.Customers}
	n.store = store.New(store.Config{
		Node: cfg.Node, Writer: cfg.Writer, Lease: cfg.Lease, MaxExtrapolation: cfg.MaxExtrapolation, Quiet: cfg.Quiet, Dropped: cfg.Dropped,
		View: func() *gossip.View { return n.cfg.View() }, Previous: cfg.Previous, UsesBackup: n.backupActive, Registry: &n.registry,
	})
	n.clock.Config = timeofday.Config{Wall: cfg.Wall, Refill: cfg.Refill, View: cfg.View, Lease: cfg.Lease}
	if cfg.Wall == nil {
		n.clock.Wall = time.Now
	}
	n.denials = denials.NewTable(n.clock.Wall())
	apply := func(set *crdt.Set) error {
		err := n.apply(set)
		if err == nil && cfg.Applied != nil {
			cfg.Applied(set)
		}
		return err
	}
	file, err := crdt.NewSet(0, cfg.Version, cfg.Limits)
	if err == nil {
		err = apply(file)
	}
	n.limits = agreement.New(agreement.Config{Apply: apply, InForce: func() *crdt.Set { return n.store.InForce().Set }, View: cfg.View, VersionKnown: cfg.VersionKnown, Log: cfg.Logger}, file)
	return n, err
}

// Run forgets what is over, and applies the newer limits of peers, until ctx ends.
func (n *Limiter) Run(ctx context.Context) {
	var follows sync.WaitGroup
	follows.Go(func() { n.limits.Run(ctx.Done()) })
	defer follows.Wait()
	tick := time.NewTicker(store.SweepEvery)
	defer tick.Stop()
	for i := 0; ; i = (i + 1) % store.Shards {
		select {
		case <-tick.C:
			if n.unfinished.Swap(false) {
				n.store.FinishStart()
			}
			coordinates, _ := n.Coordinates()
			n.store.Sweep(i, coordinates)
			for _, t := range n.store.Trim() {
				n.log.Warn("evicted buckets above max_buckets; the keys of those with usage have gained up to one token, and have left the usage export",
					"limit", t.Limit.Name, "max_buckets", t.Limit.MaxBuckets, "with_usage", t.Used, "without_usage", t.Unused, "remaining", t.Limit.Held.Load())
			}
		case <-ctx.Done():
			return
		}
	}
}

// Replace makes the limits of a newly read file the cluster's. If the cluster has a newer file, the error is an *api.Refusal that says
// which version to write. A node rejects an edit that destroys customer data, unless discard names
// the limit as config.Config.Discard does.
func (n *Limiter) Replace(limits []crdt.Definition, version uint64, discard ...string) error {
	return n.limits.Replace(limits, version, false, discard...)
}

// Force is Replace, whatever the version in force is: the way back from a bad one.
func (n *Limiter) Force(limits []crdt.Definition, version uint64, discard ...string) error {
	return n.limits.Replace(limits, version, true, discard...)
}

// Agreement returns the part of a limiter that chooses its limits.
func (n *Limiter) Agreement() *agreement.Agreement { return n.limits }

// CannotObey says why this node does not apply the newest limits that it has heard of; nil: it does.
func (n *Limiter) CannotObey() error { return n.limits.Err() }

// Drift tells whether this node's file disagrees with the definition in force.
func (n *Limiter) Drift(limit string) bool { return n.limits.Drift(limit) }

// KnowsTime tells whether new windows of quotas may be spent.
func (n *Limiter) KnowsTime() bool { return n.clock.Known() }

// Now is the time by which windows begin, as of the last tick.
func (n *Limiter) Now() time.Time { return n.clock.Now() }

// CaughtUp tells whether a node that has started knows what the cluster knows: Begin was called.
func (n *Limiter) CaughtUp() bool { return n.store.CaughtUp() }

// Begin is called once, when the first sync is over and the refill clock is known.
func (n *Limiter) Begin() {
	n.began = n.refill.Readings()
	if quick := n.store.Begin(); quick { // this goroutine also refills
		n.store.FinishStart()
	} else {
		n.unfinished.Store(true)
	}
}

// Tick follows each step of the refill clock. restored tells whether this node has caught up, and may write snapshots.
func (n *Limiter) Tick(restored bool) {
	if end := n.failoverEnd.Load(); end > 0 && n.refill.Local.Load() > end {
		n.SetFailover(false)
	}
	n.store.NoteReach(n.cfg.View(), n.refill.State.Load(), restored)
	n.roll()
	n.denials.SetTime(n.Now())
}

// Failover tells whether the operator has turned the backup buckets on.
func (n *Limiter) Failover() bool { return n.failoverEnd.Load() > 0 }

// backupActive reports whether an empty bucket of a limit is served from its backup now.
func (n *Limiter) backupActive(l *Limit) bool {
	return l.Backup != nil && (n.refill.RefillStopped(l.Policy) || n.Failover())
}

// failoverFor is how long the operator's failover lasts unless renewed.
const failoverFor = time.Hour

// SetFailover turns the backup buckets of this node on, for an hour at most, or off.
func (n *Limiter) SetFailover(on bool) {
	end := int64(0)
	if on {
		end = n.refill.Local.Load() + int64(failoverFor)
	}
	if was := n.failoverEnd.Swap(end) > 0; was != on {
		n.log.Warn("backup buckets switched", "on", on)
	}
}
