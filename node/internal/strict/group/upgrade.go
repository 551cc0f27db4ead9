package group

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/strict/founding"
	"github.com/openclaw/edge/node/internal/strict/legacy"
	"github.com/openclaw/edge/node/reserve"
)

// upgrade connects the group to nodes of older releases, which have no Raft log and elect a
// coordinator of strict limits instead.
type upgrade struct {
	*legacy.Bridge
	void    atomic.Bool // an older release has run on the data directory since the stored log was written
	settled atomic.Bool // see legacy.Advice

	// Group.mu guards these.
	started bool
	role    legacy.Role // the role that was passed to the last Bridge.Step
}

func (g *Group) newBridge() *legacy.Bridge {
	return legacy.New(legacy.Config{
		Node: g.cfg.Node, Writer: g.cfg.Writer, NonVoter: g.cfg.NonVoter, Peers: g.cfg.Peers, Clock: g.cfg.Refill, Log: g.cfg.Log,
		Floor: g.machine.Floor, Wake: g.Wake,
		Copy: func(ctx context.Context, from gossip.Member) error { return g.data.Copier.Copy(ctx, from) },
		Merge: func(buckets []byte) error {
			_, err := reserve.Strict{R: g.data.Reservations}.Merge(buckets, nil)
			return err
		},
	})
}

// Open reads the file `term`, in which older releases keep the state of their election, from the
// path termFile. ranBefore is true if the data directory has a member list. Call Open once, before
// Run and before gossip starts.
func (g *Group) Open(termFile string, ranBefore bool) {
	opened := g.upgrade.Open(termFile, ranBefore)
	g.upgrade.void.Store(opened.Void)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.establishment.established = opened.Established
	g.advice = legacy.Advice{Term: opened.Term, Hold: true}
}

// IsLogVoid reports whether an older release has run on the data directory since the stored log was
// written. Such a log is discarded unused.
func (g *Group) IsLogVoid() bool { return g.upgrade.void.Load() }

// discardVoidLog discards the stored log if an older release has run on the data directory since
// the log was written. It must be called before every write to the store.
func (g *Group) discardVoidLog(ctx context.Context) error {
	if !g.upgrade.void.Load() {
		return nil
	}
	if err := g.data.Store.Discard(ctx); err != nil {
		return err
	}
	if err := g.upgrade.Discarded(); err != nil {
		return err
	}
	g.upgrade.void.Store(false)
	return nil
}

// updateAdvice passes this node's state as of the last tick to legacy.Bridge, which talks to nodes
// of older releases. It stores the result, which says where to send requests and whether a log may
// be created.
func (g *Group) updateAdvice(ctx context.Context) {
	u := &g.upgrade
	if !g.establishment.checked {
		return
	}
	if !u.started {
		u.started = true
		if note, _ := g.data.Journal.Mark(); note != nil && g.cfg.SnapshotIntact() {
			u.SetMark(note)
		}
	}
	u.role = g.role()
	own := legacy.Own{
		Role: u.role, Votes: g.cfg.Refill.State.Load(), Term: max(g.own.Term, g.own.route.Term.Number),
		Strict: g.data.Limiter.HasStrict(), Established: g.establishment.established, HasLog: g.saved.Log.Exists(), Leaving: g.leaving,
	}
	for _, v := range g.voters() {
		own.Voters = append(own.Voters, xxhash.Sum64String(v.Name))
	}
	g.advice = u.Step(ctx, own)
	u.settled.Store(g.advice.Settled)
}

func (g *Group) role() legacy.Role {
	route := g.own.route
	proposes := g.active && g.own.Fit && g.view.Next().Action == founding.Propose
	return legacy.Role{Led: route.appliesLog() || route.Way == Relayed, Leads: route.Way == Local, Founder: proposes || g.own.Founding}
}

// wakeForNewRole wakes the loop if this node's role has changed, so that a founder or a new leader
// does not have to wait for the next tick.
func (g *Group) wakeForNewRole() {
	if g.role() != g.upgrade.role {
		g.Wake()
	}
}

func (g *Group) legacyRoute() Route {
	return Route{Way: Legacy, Term: Term{Number: g.advice.Term}, Leader: g.advice.Coordinator, To: g.advice.Via}
}

// isUpgrading reports whether this node will soon forward to the older nodes, or take over from them.
func (g *Group) isUpgrading() bool {
	return g.advice.Electing || g.own.Fit && g.upgradeObstacle() == nil
}

// upgradeObstacle returns the reason why the log cannot replace the election of older releases yet,
// or nil.
func (g *Group) upgradeObstacle() *Outage {
	switch a := &g.advice; {
	case len(a.TooOld) > 0:
		return &Outage{Cause: "it cannot share them with a release before d343fc4; upgrade " + names(a.TooOld)}
	case len(a.Missing) > 0:
		return &Outage{Cause: fmt.Sprintf("it does not reach %s, which may have usage from before the upgrade", names(a.Missing)), Absent: a.Missing}
	}
	return nil
}
