// Package agreement decides which limits hold on a node: those of its own file, or newer ones that a peer sent.
package agreement

import (
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/mistake"
)

// Config is set before the first use.
type Config struct {
	Apply   func(*crdt.Set) error // puts a set in force; called by one goroutine at a time
	InForce func() *crdt.Set
	View    func() *gossip.View
	Log     *slog.Logger

	VersionKnown func(gossip.Member) bool // see gossip.Gossip.VersionKnown; nil: all are
}

// Agreement is what a node knows of its own limits and of those of the cluster.
type Agreement struct {
	Config
	changed  atomic.Bool // see Changed
	offered  atomic.Pointer[crdt.Set]
	offers   chan struct{} // wakes Run
	rejected atomic.Pointer[Rejected]
	standIn  atomic.Pointer[standIn] // nil: there is no trial

	mu      sync.Mutex // guards what follows, and is held while a set is applied
	file    *crdt.Set  // this node's own limits
	upgrade upgrade
	trial   *trial // nil: none
}

// New begins with the limits of this node's file, which are in force.
func New(cfg Config, file *crdt.Set) *Agreement {
	a := &Agreement{Config: cfg, offers: make(chan struct{}, 1), file: file}
	a.changed.Store(true)
	a.upgrade.withheld.Store(file != nil && file.NeedsVersion() > 0)
	return a
}

// Replace makes the limits of a newly read file the cluster's. If the cluster has a newer file, the error is an *api.Refusal that
// says which version to write. force does it whatever the version in force is: the way back from a bad one.
//
// A node that knows no other member takes any version: nobody but its file told it what to apply. (One that is cut off does know some.)
func (a *Agreement) Replace(limits []crdt.Definition, version uint64, force bool) error {
	return a.Reload(File{Limits: limits, Version: version}, force)
}

// File is the limits of a config file.
type File struct {
	Limits   []crdt.Definition
	Version  uint64
	Mistakes []mistake.Mistake
}

// Reload is like Replace, but fails if a mistake would replace a value that is in force, even with force.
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
	if err := mistake.Check(f.Mistakes, a.Newest(), file); err != nil {
		return err
	}
	a.file = file
	if err := a.checkMembers(file); err != nil {
		return err
	}
	switch held := newest.Version(); {
	case force || len(a.View().Members) <= 1:
	case f.Version <= held && file.Same(current):
		a.reloadedInTrial(current, f.Mistakes)
		return nil
	case f.Version <= held:
		return &api.Refusal{Status: http.StatusConflict, Detail: fmt.Sprintf("the cluster uses different limits (version %d), and this file's version (%d) is not higher; set version: %d, "+
			"or reload with --force (force=true) to replace the cluster's limits with this file's", held, f.Version, held+1)}
	}
	if file.Edition != current.Edition {
		if err := a.apply(file); err != nil {
			return err
		}
	}
	a.reloadedInTrial(file, f.Mistakes)
	a.stopWithholding()
	return nil
}

func (a *Agreement) apply(set *crdt.Set) error {
	err := a.Apply(set)
	if err == nil {
		a.changed.Store(true)
	}
	return err
}

// Offer takes in a set that a peer sent, for Run to apply. That walks over all buckets, which can take longer than a lease.
func (a *Agreement) Offer(set *crdt.Set) {
	if o := a.offered.Load(); o == nil || set.Newer(o) {
		a.offered.Store(set)
	}
	select {
	case a.offers <- struct{}{}:
	default: // it is awake
	}
}

// Follow applies a peer's set if it is newer.
func (a *Agreement) Follow(set *crdt.Set) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.Newest().Newer(set) {
		a.changed.Store(true) // the peer is to hear of it
	}
	if set.Newer(a.InForce()) {
		a.adopt(set)
	}
	a.heardInTrial(set)
	a.heard(set)
	a.reviewTrial(0)
}

// adopt applies a peer's set. Caller holds mu.
func (a *Agreement) adopt(set *crdt.Set) {
	if err := a.apply(set); err != nil {
		a.Reject(&Rejected{set.Edition, set, err})
		return
	}
	a.Log.Info("applied the cluster's limits", "version", set.Edition.Version(), "limits", len(set.Limits))
}

// Changed tells whether the newest set is to be sent to the peers. It tells so once.
func (a *Agreement) Changed() bool { return a.changed.Swap(false) }

// CopyTime is how long people have to copy a new file to the other nodes. Often several nodes read the same file, one a moment after the other.
const CopyTime = time.Minute

// Run applies what peers offer, until done is closed. It warns people who have not copied a newer file to this node.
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

// Drift tells whether this node's file disagrees with the definition in force.
func (a *Agreement) Drift(limit string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !slices.EqualFunc(withPlanEntries(a.file, limit), withPlanEntries(a.InForce(), limit), (*crdt.Definition).Same)
}

// withPlanEntries returns a limit and the entries that plans have for it.
func withPlanEntries(set *crdt.Set, limit string) (all []*crdt.Definition) {
	for i := range set.Limits {
		d := &set.Limits[i]
		if name, _, _ := strings.Cut(d.Name, "@"); name == limit || d.Name == limit {
			all = append(all, d)
		}
	}
	return all
}

// Rejected is a set that holds in the cluster, and that this node cannot apply.
type Rejected struct {
	Edition crdt.Edition
	Set     *crdt.Set // nil: it cannot be read
	Why     error
}

// Reject notes it. The node is not ready while the set is newer than the one in force.
func (a *Agreement) Reject(r *Rejected) {
	if old := a.rejected.Load(); r.Edition.Compare(a.InForce().Edition) > 0 && (old == nil || r.Edition.Compare(old.Edition) > 0) {
		a.rejected.Store(r)
		a.changed.Store(true) // it is to be passed on
		a.Log.Error("cannot apply the cluster's limits on this node", "version", r.Edition.Version(), "err", r.Why)
	}
}

// Rejected is the newest set that this node has heard of, if it cannot apply it; nil: it can.
func (a *Agreement) Rejected() *Rejected {
	if r := a.rejected.Load(); r != nil && r.Edition.Compare(a.InForce().Edition) > 0 {
		return r
	}
	return nil
}

// Newest is the newest set that this node has heard of, and passes on: also one that it cannot apply. A peer may hear
// of it from here alone. Else it would keep an old one for good, and nobody would take its buckets.
func (a *Agreement) Newest() *crdt.Set {
	if r := a.Rejected(); r != nil && r.Set != nil {
		return r.Set
	}
	return a.InForce()
}

// Err says why this node does not apply the newest limits that it has heard of; nil: it does.
func (a *Agreement) Err() error {
	r := a.Rejected()
	if r == nil {
		return nil
	}
	return fmt.Errorf("limits: this node cannot apply the cluster's limits (version %d): %w", r.Edition.Version(), r.Why)
}
