package core

import (
	"context"
	"fmt"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/node/internal/lifecycle"
)

// lifeCycle carries out the phases of package lifecycle. This file runs and stops the node's parts,
// and tick.go advances the start.
type lifeCycle struct {
	node        *Node
	diagnosed   time.Time // when tick last updated the findings
	hadMajority bool      // at the previous tick, which has then agreed on the time of day

	mu        sync.Mutex // guards machine, and is held until a transition has been carried out and published
	machine   lifecycle.Machine
	published atomic.Pointer[lifecycle.Status]

	completeAt atomic.Pointer[time.Time] // when Status.IsComplete became true
}

func newLifeCycle(n *Node) *lifeCycle {
	c := &lifeCycle{node: n, machine: lifecycle.Machine{Lease: n.cfg.Lease, Round: n.cfg.RoundWAN}}
	c.publish()
	return c
}

func (c *lifeCycle) publish()                 { c.published.Store(new(c.machine.Status())) }
func (c *lifeCycle) status() lifecycle.Status { return *c.published.Load() }
func (c *lifeCycle) caughtUp() bool           { return c.status().CaughtUp() }

// part is a goroutine of a running node.
type part struct {
	name   string // its label in profiles
	run    func(context.Context) error
	endsIn lifecycle.Phase // its context ends in this phase: Draining, Leaving or Saving

	needsTick bool // it starts after the first tick, which tells how much of a quota this node may spend
	isAwaited bool // the next phase begins only when it has returned
}

// parts lists everything that runs in a node. A new goroutine of the node gets a line here, unless
// it belongs to one of these parts.
func (c *lifeCycle) parts() []part {
	n := c.node
	return []part{
		{name: "listeners", run: n.server.Run, endsIn: lifecycle.Draining, isAwaited: true, needsTick: true},
		{name: "queues", run: infallible(n.waits.Run), endsIn: lifecycle.Draining, isAwaited: true},
		{name: "webhooks", run: infallible(n.webhooks.Run), endsIn: lifecycle.Draining},
		{name: "memory history", run: infallible(n.recallMemory), endsIn: lifecycle.Draining},
		{name: "absences", run: infallible(n.membership.Run), endsIn: lifecycle.Draining},
		{name: "repair", run: infallible(n.completeness.Run), endsIn: lifecycle.Draining},
		{name: "JWT keys", run: infallible(n.tokens.Run), endsIn: lifecycle.Draining},
		{name: "discard lists", run: infallible(n.Limiter.Agreement().TrackDiscards), endsIn: lifecycle.Draining},
		{name: "config verdict", run: infallible(n.judge.Run), endsIn: lifecycle.Draining},

		{name: "gossip", run: n.gossip.Run, endsIn: lifecycle.Leaving, isAwaited: true},

		{name: "refill", run: infallible(c.refillLoop), endsIn: lifecycle.Saving, needsTick: true},
		{name: "limiter", run: infallible(n.Limiter.Run), endsIn: lifecycle.Saving},
		{name: "memory", run: infallible(n.memory.Run), endsIn: lifecycle.Saving},
		{name: "strict limits", run: infallible(n.strict.Run), endsIn: lifecycle.Saving},
		{name: "accounts", run: infallible(n.accounts.Run), endsIn: lifecycle.Saving},
		{name: "audit log", run: infallible(n.audit.Run), endsIn: lifecycle.Saving},
		{name: "denials", run: infallible(n.denials.Run), endsIn: lifecycle.Saving},
		{name: "clock files", run: infallible(n.files.Run), endsIn: lifecycle.Saving},
		{name: "snapshots", run: n.storage.Run, endsIn: lifecycle.Saving},
	}
}

func infallible(run func(context.Context)) func(context.Context) error {
	return func(ctx context.Context) error { run(ctx); return nil }
}

// stage is the parts that end in one phase.
type stage struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	awaited sync.WaitGroup
}

func newStage(parent context.Context) *stage {
	s := new(stage)
	s.ctx, s.cancel = context.WithCancelCause(parent)
	return s
}

func (s *stage) end() {
	s.cancel(nil)
	s.awaited.Wait()
}

// run starts all parts, and stops them when ctx ends or one of them fails. It returns the first error.
func (c *lifeCycle) run(ctx context.Context) error {
	draining := newStage(ctx)
	leaving := newStage(context.WithoutCancel(ctx))
	saving := newStage(context.WithoutCancel(ctx))
	stages := map[lifecycle.Phase]*stage{lifecycle.Draining: draining, lifecycle.Leaving: leaving, lifecycle.Saving: saving}

	var all errgroup.Group
	start := func(p part) {
		own := stages[p.endsIn]
		if p.isAwaited {
			own.awaited.Add(1)
		}
		all.Go(func() error {
			if p.isAwaited {
				defer own.awaited.Done()
			}
			pprof.SetGoroutineLabels(pprof.WithLabels(ctx, pprof.Labels("part", p.name)))
			err := p.run(own.ctx)
			if err == nil {
				return nil
			}
			if own == leaving { // without gossip, the node must not go on refilling or leading, and after a removal it must not save
				saving.cancel(err)
			}
			draining.cancel(err)
			return fmt.Errorf("node: %w", err)
		})
	}
	parts := c.parts()
	for _, p := range parts {
		if !p.needsTick {
			start(p)
		}
	}
	c.firstTicks(draining.ctx)
	for _, p := range parts {
		if p.needsTick && stages[p.endsIn].ctx.Err() == nil {
			start(p)
		}
	}

	<-draining.ctx.Done()
	c.enter(lifecycle.Draining)
	draining.end()

	c.enter(lifecycle.Withdrawing)
	leaves := c.node.membership.Withdraw(saving.ctx, context.Cause(draining.ctx))

	c.enter(lifecycle.Leaving)
	c.node.refill.Stop(leaves)
	if !leaves {
		c.node.membership.Stay(saving.ctx)
	}
	leaving.end()

	c.enter(lifecycle.Saving)
	c.finishStart(saving.ctx)
	saving.end()
	return all.Wait()
}

// enter begins a phase of the stop.
func (c *lifeCycle) enter(p lifecycle.Phase) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.machine.Stop(p)
	c.publish()
}
