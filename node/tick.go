package node

import (
	"context"
	"log/slog"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/limit"
)

// refillLoop is the refill daemon. It closes ticks when takes may come: after its first step, and where there is nobody to join,
// once the node is a cluster of its own.
func (n *Node) refillLoop(ctx context.Context, ticks chan<- struct{}) {
	select {
	case <-n.gossip.Started():
		n.tick(time.Now())
		for range 100 {
			if len(n.cfg.Join) > 0 || n.refill.State.Load().Members > 0 {
				break
			}
			time.Sleep(time.Millisecond)
			n.tick(time.Now())
		}
		close(ticks)
	case <-ctx.Done():
		return
	}
	step := n.step()
	tick := time.NewTicker(step)
	defer tick.Stop()
	var windowStarts <-chan time.Time // a short window must not wait for the next tick
	for {
		select {
		case <-windowStarts:
			n.tick(time.Now())
		case <-tick.C:
			n.tick(time.Now())
			if wait := n.UntilStep(); wait > 0 && wait <= step {
				windowStarts = time.After(wait)
			}
			if now := n.step(); now != step {
				step = now
				tick.Reset(step)
			}
		case <-ctx.Done():
			return
		}
	}
}

// step is how often the refill daemon ticks now.
func (n *Node) step() time.Duration {
	if n.cfg.Tick > 0 {
		return n.cfg.Tick
	}
	return n.TickEvery()
}

// logRefill says how fast the refill clocks run from now on. Joins, starts and stops change that, too: people hear only of members that
// are missing, and that they are back.
func (n *Node) logRefill() {
	state := n.refill.State.Load()
	_, missing := state.Votes()
	starts := state.Majority && !n.CaughtUp()
	level, what := slog.LevelDebug, "refill"
	switch {
	case len(missing) > 0 && !starts:
		level, what, n.missed = slog.LevelInfo, "some members are unreachable; each limit refills according to its on_partition setting", true
	case len(missing) == 0 && n.missed:
		level, what, n.missed = slog.LevelInfo, "all members are reachable again", false
	}
	n.log.Log(context.Background(), level, what, "refill", state, "members", state.Members)
}

// tick is one step of the daemon.
func (n *Node) tick(now time.Time) {
	v := n.gossip.View()
	before, readings, starting := n.refill.State.Load(), n.refill.Readings(), !n.CaughtUp()
	if n.refill.Tick(now, v) {
		n.logRefill()
	}
	loaded := n.keeper.Load().hasRestored() && n.strict.Replayed()
	restored := n.CaughtUp() || loaded && v.Phase == gossip.Synced && n.refill.Informed() && n.KnowsTime()
	if restored && !n.CaughtUp() {
		n.refill.StartSteady(n.Now())
	}
	if restored && n.HasStrict() {
		n.refill.FollowSteady() // before Resume, or the rest of the downtime would refill takes after the start
	}
	if restored {
		n.refill.Resume(n.Now())
		limit.ResumeSteps(n.InForce(), n.Now())
	}
	if restored && !n.CaughtUp() {
		n.history.Begin()
		n.Begin()
		n.strict.Wake()
		n.keeper.Load().begin()
	}
	n.followVoteWait(now)
	n.logNoMajority(now)
	n.forgetSilent(now, v)
	n.followVotes(v, before)
	n.saveSoon(before)
	n.customers.Tick()
	if n.customers.HasExpired() && (starting || hasJumped(readings, n.refill.Readings())) {
		n.customers.Invalidate() // more buckets may turn out to be from before an expiry: see limit.Limit.EndOverrides
	}
	n.Reservations.Tick()
	n.Limiter.Tick(n.restoredAll())
}

// hasJumped tells whether a refill clock has made up for a downtime or a partition during one tick.
func hasJumped(before, after crdt.Readings) bool {
	for p := range before {
		if after[p]-before[p] > crdt.Instant(time.Second) {
			return true
		}
	}
	return false
}
