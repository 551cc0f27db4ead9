package core

import (
	"cmp"
	"context"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/lifecycle"
	"github.com/openclaw/edge/node/internal/limit"
)

// firstTicks returns when the node can serve takes, or ctx ends: after the first tick or, if the
// node has no seeds to join, once it has formed a cluster of its own.
func (c *lifeCycle) firstTicks(ctx context.Context) {
	n := c.node
	select {
	case <-n.gossip.Started():
	case <-ctx.Done():
		return
	}
	c.tick(time.Now())
	for range 100 {
		if len(n.cfg.Join) > 0 || n.refill.State.Load().Members > 0 {
			break
		}
		time.Sleep(time.Millisecond)
		c.tick(time.Now())
	}
}

// refillLoop calls tick periodically until ctx ends.
func (c *lifeCycle) refillLoop(ctx context.Context) {
	step := c.step()
	tick := time.NewTicker(step)
	defer tick.Stop()
	windows := windowOpener{node: c.node}
	defer windows.release()
	for {
		select {
		case <-windows.afterTick(step):
			c.tick(time.Now())
		case <-tick.C:
			c.tick(time.Now())
		case <-ctx.Done():
			return
		}
	}
}

// step returns the interval between ticks.
func (c *lifeCycle) step() time.Duration { return cmp.Or(c.node.cfg.Tick, limit.Tick) }

// tick is one step of refillLoop. It advances the refill clock, completes the startup once the node
// has its data, and runs the periodic work of the other parts.
func (c *lifeCycle) tick(now time.Time) {
	n := c.node
	n.pauses.tick(now, c.step())
	v := n.gossip.View()
	before := n.refill.State.Load()
	readings := n.refill.Readings()
	starting := !c.caughtUp()
	c.hadMajority = before.Majority
	if n.refill.Tick(now, v) {
		state := n.refill.State.Load()
		n.log.Debug("refill", "refill", state, "members", state.Members)
	}
	c.advance(now, v)
	if now.Sub(c.diagnosed) >= diagnoseEvery {
		c.diagnosed = now
		n.tickRejections()
		n.findings.Update(now, n.facts())
	}
	n.tokens.Tick(now)
	n.membership.Tick(now, v, before)
	n.files.SaveSoon(before)
	n.customers.Tick()
	if n.customers.HasExpired() && (starting || hasJumped(readings, n.refill.Readings())) {
		// After a clock jump or during startup, more buckets may turn out to predate the expiry of
		// an override (see limit.Limit.EndOverrides). Discard the cached customer lookups, so that
		// those buckets are checked again.
		n.customers.Invalidate()
	}
	n.Reservations.Tick()
	// The limiter denies all quotas until its first Tick. An isolated node delays that Tick until
	// it has loaded its data, or it would allow quota that was spent before the restart.
	status := c.status()
	if status.Reached(lifecycle.Syncing) || status.Data() == lifecycle.HasData || !n.isolated() {
		n.Limiter.Tick(status.CaughtUp())
	}
	n.Limiter.Store().NoteMerged(c.isMerged(v))
	c.tellCallers()
	if status.IsSettled() {
		n.start.Open() // only now, because the calls that have waited need the limiter's Tick
	}
}

// advance makes the transitions of the start that are due.
func (c *lifeCycle) advance(now time.Time, v *gossip.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.caughtUp() {
		c.resumeClocks()
	}
	c.load(v)
	for moved := true; moved && !c.status().Reached(lifecycle.Serving); {
		switch c.machine.Step(now, c.progress(v)) {
		case lifecycle.None:
			moved = false
		case lifecycle.CaughtUp:
			c.catchUp()
		case lifecycle.VoteTimedOut:
			c.node.log.Warn("reporting ready without a vote; check the disks of the voters and the links to them before you stop another node",
				"waited", c.machine.MaxVoteWait())
		}
		c.publish()
	}
}

// progress gathers the facts for a step of the start.
func (c *lifeCycle) progress(v *gossip.View) lifecycle.Progress {
	n := c.node
	p := lifecycle.Progress{
		Conditions: c.conditions(v),
		IsLoaded:   c.isRestored(),
		HasUsage:   n.start.WasUsed(),
		IsSynced:   v.Phase == gossip.Synced && n.refill.Informed() && n.KnowsTime(),
	}
	if c.caughtUp() {
		p.CanGetVote = n.refill.State.Load().CanGrantVotes()
		p.HasStrictVote, p.CanGetStrictVote = n.strict.Counts(), n.strict.CanGetVote()
	}
	return p
}

// catchUp has all effects of the transition lifecycle.CaughtUp. Each step relies on those before it.
func (c *lifeCycle) catchUp() {
	n := c.node
	n.Limiter.Store().RefillDowntime() // notes the readings without the downtime
	c.resumeClocks()
	n.judge.CaughtUp()
	n.history.Begin()
	n.Begin()
	n.keepShortenedWindows()
	n.strict.Wake()
	n.storage.Begin()
}

// resumeClocks adds the downtime to the clocks. It is repeated, because they wait for all members
// to return.
func (c *lifeCycle) resumeClocks() {
	n := c.node
	if n.refill.LacksDowntime() {
		defer n.Limiter.Store().RefillDowntime()
	}
	if c.hadMajority { // until then, the time of day is this machine's alone, and a wrong one would refill strict buckets
		n.refill.StartSteady(n.Now())
	}
	if n.HasStrict() {
		// Catch up with the clock of strict limits before Resume. Otherwise the refill for the
		// downtime would come later, and repay takes made after the start.
		n.refill.FollowSteady()
	}
	n.refill.Resume(n.Now())
	n.InForce().ResumeSteps(n.Now())
}

// hasJumped reports whether a refill clock advanced by more than a second during one tick, as it
// does to make up for a downtime or a partition.
func hasJumped(before, after crdt.Readings) bool {
	for p := range before {
		if after[p]-before[p] > crdt.Instant(time.Second) {
			return true
		}
	}
	return false
}
