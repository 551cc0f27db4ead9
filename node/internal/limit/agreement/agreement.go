// Package agreement decides which limits a node enforces: those in its own config file, or newer
// ones that a peer sent.
package agreement

import (
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
)

// Config holds the dependencies of an Agreement. It must not change after the first use.
type Config struct {
	Apply   func(*crdt.Set) error // makes a set the active limits; called by one goroutine at a time
	InForce func() *crdt.Set
	View    func() *gossip.View
	Log     *slog.Logger

	VersionKnown func(gossip.Member) bool // see gossip.Gossip.VersionKnown; if nil, all versions count as known

	needsVersion func(*crdt.Set) int // nil except in tests, which invent settings that need a version
}

// Agreement tracks a node's own limits and those of the cluster, and decides which to apply.
type Agreement struct {
	Config
	changed  atomic.Bool // see Changed
	offered  atomic.Pointer[crdt.Set]
	offers   chan struct{} // wakes Run
	rejected atomic.Pointer[Rejected]
	standIn  atomic.Pointer[standIn]      // nil: there is no trial
	awaited  atomic.Bool                  // a peer has enforced older limits than this node; see reviewTrial
	ahead    atomic.Pointer[crdt.Edition] // see askForLimits

	data      *Data       // see Protect
	isStarted atomic.Bool // see Start; until then, no edit is rejected for its effect on data
	caughtUp  atomic.Bool // see CaughtUp
	discards  discards
	adopted   chan struct{} // wakes TrackDiscards

	mu      sync.Mutex // guards what follows, and is held while a set is applied
	file    *crdt.Set  // this node's own limits
	drift   drift
	upgrade upgrade
	trial   *trial // nil unless the config file is on trial
}

// New returns an Agreement for a node whose active limits are file, the limits in its config file.
func New(cfg Config, file *crdt.Set) *Agreement {
	a := &Agreement{Config: cfg, offers: make(chan struct{}, 1), adopted: make(chan struct{}, 1), file: file}
	a.changed.Store(true)
	a.upgrade.withheld.Store(file != nil && a.needs(file) > 0)
	return a
}

// Replace makes the limits of a newly read config file the cluster's limits. If the cluster has
// different limits of the same or a higher version, the error is an *api.Refusal that says which
// version to set. force skips the version check, which is how an operator recovers from a bad version.
//
// A node that knows no other member accepts any version, because its file is its only source of
// limits. A partitioned node still knows other members.
//
// Replace rejects the same edits as Check.
func (a *Agreement) Replace(limits []crdt.Definition, version uint64, force bool, discard ...string) error {
	f := File{Limits: limits, Version: version, Discard: discard}
	if err := a.Check(f, force); err != nil {
		return err
	}
	return a.Reload(f, force)
}

// File is the limits of a config file.
type File struct {
	Name    string // for messages
	Limits  []crdt.Definition
	Version uint64
	Discard []string // see config.Config.Discard
}

// Reload is Replace for a file that has passed Check.
func (a *Agreement) Reload(f File, force bool) error {
	a.awaitVersions(f.Limits)
	a.mu.Lock()
	defer a.mu.Unlock()
	current := a.InForce()
	newest := current.Edition
	if r := a.Rejected(); r != nil {
		newest = r.Edition
	}
	forced := newest.Forced()
	if force {
		forced++
	}
	file, err := crdt.NewSet(forced, f.Version, f.Limits)
	if err != nil {
		return fmt.Errorf("node: %w", err)
	}
	a.file = file
	if err := a.checkMembers(file); err != nil {
		return err
	}
	switch held := newest.Version(); {
	case force || len(a.View().Members) <= 1:
	case f.Version <= held && file.Same(current):
		a.reloaded(f, file, current)
		return nil
	case f.Version <= held:
		return errOutdated(held, f.Version)
	}
	if file.Edition != current.Edition {
		if err := a.apply(file); err != nil {
			return err
		}
	}
	a.reloaded(f, file, file)
	a.stopWithholding()
	return nil
}

func errOutdated(held, version uint64) error {
	return &api.Refusal{Status: http.StatusConflict,
		Detail: fmt.Sprintf("the cluster uses different limits (version %d), and this file's version (%d) is not higher; set version: %d, "+
			"or reload with --force (force=true) to replace the cluster's limits with this file's", held, version, held+1)}
}

func (a *Agreement) apply(set *crdt.Set) error {
	err := a.Apply(set)
	if err == nil {
		a.changed.Store(true)
	}
	return err
}

// Offer queues a set of limits that a peer sent, for the Run method to apply. Offer does not apply
// the set itself, because that visits all buckets and can take longer than gossip.lease, after
// which a silent member counts as unreachable.
func (a *Agreement) Offer(set *crdt.Set) {
	if o := a.offered.Load(); o == nil || set.Newer(o) {
		a.offered.Store(set)
	}
	select {
	case a.offers <- struct{}{}:
	default: // a wake-up of Run is already pending
	}
}

// Follow applies a peer's set if it is newer.
func (a *Agreement) Follow(set *crdt.Set) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.Newest().Newer(set) {
		a.changed.Store(true) // the peer is behind, so send our newer set
	}
	if set.Newer(a.InForce()) {
		a.adopt(set)
	}
	a.heardInTrial(set)
	a.heard(set)
}

// adopt applies a peer's set. Caller holds mu.
func (a *Agreement) adopt(set *crdt.Set) {
	if err := a.apply(set); err != nil {
		a.Reject(&Rejected{set.Edition, set, err})
		return
	}
	select {
	case a.adopted <- struct{}{}:
	default:
	}
	a.Log.Info("applied the cluster's limits", "version", set.Edition.Version(), "limits", len(set.Limits))
}

// Changed reports whether the newest set must be sent to the peers, and resets that flag.
func (a *Agreement) Changed() bool { return a.changed.Swap(false) }

// CopyTime is how long operators have to copy a new config file to the other nodes before a warning
// is logged. Often several nodes read the same file, one shortly after the other.
const CopyTime = time.Minute

// Run applies the sets that peers offer, until done is closed. It logs a warning if this node's
// file still differs from the active limits after CopyTime.
func (a *Agreement) Run(done <-chan struct{}) {
	copied := time.NewTimer(CopyTime)
	defer copied.Stop()
	members := time.NewTicker(reviewEvery)
	defer members.Stop()
	for {
		select {
		case <-a.offers:
			if set := a.offered.Swap(nil); set != nil {
				a.Follow(set)
				copied.Reset(CopyTime)
			}
		case <-members.C:
			a.reviewMembers()
			a.askForLimits()
		case <-copied.C:
			a.warnOfDrift()
		case <-done:
			return
		}
	}
}

func (a *Agreement) warnOfDrift() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if set := a.InForce(); !a.file.Same(set) {
		a.Log.Warn("the cluster's limits differ from this node's config file; copy the newer file to this node, or raise version in this one",
			"in_force", set.Edition.Version(), "file", a.file.Edition.Version())
	}
}

// Rejected describes a set of limits that the cluster uses but this node cannot apply.
type Rejected struct {
	Edition crdt.Edition
	Set     *crdt.Set // nil if the set cannot be decoded
	Why     error
}

// Reject records that this node cannot apply a set. The node is not ready while that set is newer
// than the active one.
func (a *Agreement) Reject(r *Rejected) {
	if old := a.rejected.Load(); r.Edition.Compare(a.InForce().Edition) > 0 && (old == nil || r.Edition.Compare(old.Edition) > 0) {
		a.rejected.Store(r)
		a.changed.Store(true) // pass the set on to peers anyway
		a.Log.Error("cannot apply the cluster's limits on this node", "version", r.Edition.Version(), "err", r.Why)
	}
}

// Rejected returns the newest set that this node has received if it cannot apply that set, and
// otherwise nil.
func (a *Agreement) Rejected() *Rejected {
	if r := a.rejected.Load(); r != nil && r.Edition.Compare(a.InForce().Edition) > 0 {
		return r
	}
	return nil
}

// Newest returns the newest set of limits that this node knows. The node passes that set on even if
// it cannot apply it, because a peer may have no other source for it. That peer would otherwise
// keep old limits forever, and no node would accept its buckets.
func (a *Agreement) Newest() *crdt.Set {
	if r := a.Rejected(); r != nil && r.Set != nil {
		return r.Set
	}
	return a.InForce()
}

// Err returns the reason why this node cannot apply the newest limits that it has received, or nil
// if it has applied them.
func (a *Agreement) Err() error {
	r := a.Rejected()
	if r == nil {
		return nil
	}
	return fmt.Errorf("limits: this node cannot apply the cluster's limits (version %d): %w", r.Edition.Version(), r.Why)
}
