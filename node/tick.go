package node

import (
	"context"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/limit"
)

// refillLoop calls n.tick periodically until ctx ends. It closes the channel ticks when the node can serve takes: after the first tick or, if the node has
// no seeds to join, once it has formed a cluster of its own.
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
	var windowStarts <-chan time.Time // fires when a short window starts, which must not wait for the next tick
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

// step returns the current interval between ticks.
func (n *Node) step() time.Duration {
	if n.cfg.Tick > 0 {
		return n.cfg.Tick
	}
	return n.TickEvery()
}

// tick is one step of refillLoop. It advances the refill clock, completes the startup once the node has its data, and runs the periodic work of the
// other parts.
func (n *Node) tick(now time.Time) {
	n.pauses.tick(now, n.step())
	v := n.gossip.View()
	before := n.refill.State.Load()
	readings := n.refill.Readings()
	starting := !n.CaughtUp()
	if n.refill.Tick(now, v) {
		state := n.refill.State.Load()
		n.log.Debug("refill", "refill", state, "members", state.Members)
	}
	loaded := !n.storage.Restoring() && n.strict.Replayed()
	restored := n.CaughtUp() || loaded && n.isSynced(v)
	if restored && !n.CaughtUp() {
		n.refill.StartSteady(n.Now())
	}
	if restored && n.HasStrict() {
		// Catch up with the clock of strict limits before Resume. Otherwise the refill for the downtime would come later, and repay takes made after the
		// start.
		n.refill.FollowSteady()
	}
	if restored {
		n.refill.Resume(n.Now())
		limit.ResumeSteps(n.InForce(), n.Now())
	}
	if restored && !n.CaughtUp() {
		n.judge.CaughtUp()
		n.history.Begin()
		n.Begin()
		n.strict.Wake()
		n.storage.Begin()
	}
	n.followVoteWait(now)
	n.diagnose(now)
	n.adviseVoters(now)
	n.tokens.Tick(now)
	n.forgetSilent(now, v)
	n.followVotes(v, before)
	n.files.SaveSoon(before)
	n.customers.Tick()
	if n.customers.HasExpired() && (starting || hasJumped(readings, n.refill.Readings())) {
		// After a clock jump or during startup, more buckets may turn out to predate the expiry of an override (see limit.Limit.EndOverrides).
		// Discard the cached customer lookups, so that those buckets are checked again.
		n.customers.Invalidate()
	}
	n.Reservations.Tick()
	// The limiter denies all quotas until its first Tick. An isolated node delays that Tick until it has loaded its data, or it would allow quota that was
	// spent before the restart.
	if loaded || !n.isolated() {
		n.Limiter.Tick(n.restoredAll())
	}
	// The node has caught up, and its wait for a vote has ended or is blocked. Release the calls that were waiting for the start.
	if n.voteWait.over.Load() || n.voteWait.blocked.Load() {
		n.start.Open()
	}
}

// isSynced reports whether a starting node has received the cluster's data, refill clock and time of day.
func (n *Node) isSynced(v *gossip.View) bool {
	return v.Phase == gossip.Synced && n.refill.Informed() && n.KnowsTime()
}

// hasJumped reports whether a refill clock advanced by more than a second during one tick, as it does to make up for a downtime or a partition.
func hasJumped(before, after crdt.Readings) bool {
	for p := range before {
		if after[p]-before[p] > crdt.Instant(time.Second) {
			return true
		}
	}
	return false
}
