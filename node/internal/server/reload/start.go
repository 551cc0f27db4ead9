package reload

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/limit/agreement"
)

const (
	reviewEvery = 50 * time.Millisecond
	// lateAfter is how long after catching up a node may lack a majority without counting as cut off.
	lateAfter = time.Second
	// settleTime is how long the nodes of a majority get to send their limits and customers. The
	// initial sync has those of only one peer.
	settleTime = 3 * time.Second
)

// start is the state of the verdict on the file that the node started with. Start, CaughtUp and
// then Run own it, in that order.
type start struct {
	caughtUp   chan struct{} // closed by CaughtUp
	saved      *crdt.Set     // the limits of the previous run, or nil; never changed after Start
	isPending  bool
	caughtUpAt time.Time
	cutOffAt   time.Time // when the node last lacked a majority, or else caughtUpAt
	unsyncedAt time.Time // when it last lacked a majority or awaited a full sync, or else caughtUpAt
	reported   *string   // the fault that report has stored
}

// Start puts the node's config file on trial (see package agreement) if it may replace working
// limits. It must be called before gossip runs. saved holds the limits of the previous run, or nil.
func (j *Judge) Start(saved *crdt.Set) error {
	c := j.Settings
	if saved != nil && !agreement.IsBuiltIn(saved) {
		kept := *c // the trial may keep the saved limits, which are not as harmless as the built-in ones
		kept.Limits = saved.Limits
		if err := kept.Check(); err != nil {
			return fmt.Errorf("the data directory has the limits of a config file, so pass that with --config: %w", err)
		}
	}
	isMember := c.WantedVoters() > 1 || c.NoVote
	j.start.saved = saved
	j.start.isPending = j.Limits.Start(fileOf(c), isMember, saved)
	return nil
}

// CaughtUp is called once, when the node has loaded its customers, and before it is ready. A single
// node gets its verdict here.
func (j *Judge) CaughtUp() {
	j.Limits.CaughtUp()
	s, now := &j.start, time.Now()
	s.caughtUpAt = now
	s.cutOffAt, s.unsyncedAt = now, now
	if s.isPending {
		j.review(now)
	}
	close(s.caughtUp)
}

// Run returns when the file that the node started with has its verdict, or ctx is done.
func (j *Judge) Run(ctx context.Context) {
	select {
	case <-j.start.caughtUp:
	case <-ctx.Done():
		return
	}
	reviews := time.NewTicker(reviewEvery)
	defer reviews.Stop()
	for j.start.isPending {
		select {
		case <-reviews.C:
			j.review(time.Now())
		case <-ctx.Done():
			return
		}
	}
}

// review gives the verdict if the node knows enough. While it is cut off, it reports what a reload
// would.
func (j *Judge) review(now time.Time) {
	s := &j.start
	isPending, err := j.Limits.Verdict(false)
	if isPending && j.isInformed(now, err != nil) {
		if err != nil && len(j.Settings.Discard) > 0 {
			j.Limits.AskForDiscards(context.Background())
		}
		isPending, err = j.Limits.Verdict(true)
	}
	s.isPending = isPending
	if !isPending || s.cutOffAt.Sub(s.caughtUpAt) > settleTime {
		j.report(err)
	}
}

// isInformed reports whether the node has a majority's limits and, if needsCustomers is set, its
// customers.
func (j *Judge) isInformed(now time.Time, needsCustomers bool) bool {
	s, v := &j.start, j.Limits.View()
	if !j.HasMajority() {
		s.cutOffAt, s.unsyncedAt = now, now
		return false
	}
	if v.AwaitsSync || !j.HasAllData() {
		s.unsyncedAt = now
	}
	switch {
	case !slices.ContainsFunc(v.Members, func(m gossip.Member) bool { return m.Node != v.Self && !m.NonVoter }):
		return true
	case needsCustomers:
		return now.Sub(s.unsyncedAt) >= settleTime
	case v.AwaitsSync, v.Founded, s.cutOffAt.Sub(s.caughtUpAt) > lateAfter:
		// Do not wait for the sync: a node that has caught up accepts no buckets from peers with
		// older limits.
		return now.Sub(s.cutOffAt) >= settleTime
	}
	return true // an ordinary start, whose sync has brought the cluster's limits
}

// WithholdsLimits reports whether the node lacks a majority, and enforces limits that it does not
// send to its peers yet.
func (j *Judge) WithholdsLimits() bool {
	if j.HasMajority() || len(j.Limits.View().Members) <= 1 {
		return false
	}
	sent := cmp.Or(j.Limits.ForPeer(gossip.Version), j.start.saved) // an unchanged file is no news for peers
	return sent == nil || j.Limits.InForce().Newer(sent)
}

// report shows a rejection like that of a reload, or withdraws it if err is nil. The fault of a
// reload is more recent, so it stays.
func (j *Judge) report(err error) {
	s := &j.start
	switch {
	case err == nil:
		if s.reported != nil && j.fault.CompareAndSwap(s.reported, nil) {
			j.Accepted.Set(1)
		}
		s.reported = nil
	case s.reported == nil || *s.reported != err.Error():
		fault := new(err.Error())
		if j.fault.CompareAndSwap(s.reported, fault) || j.fault.CompareAndSwap(nil, fault) {
			j.Accepted.Set(0)
		}
		s.reported = fault
		j.Log.Error("config: the limits in the file are rejected; keeping the last working limits", "version", j.Limits.InForce().Edition.Version(), "err", err)
	}
}
