package strict

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/strict/group"
)

const (
	tickEvery = 50 * time.Millisecond // how often the leader looks for records that it has to apply to buckets
	maxOwed   = 1000                  // maximum number of such records in one entry
	// maxHorizonLag is the number of seconds after which the leader advances the horizon, the time
	// before which reservation records are forgotten, even if none of its own records is due. Other
	// nodes may hold records that it lacks. See node/internal/reserve/horizon.go.
	maxHorizonLag = 300
)

// leader is the state of the leader's loop.
type leader struct {
	*Service
	waiting []*batch // batches that cannot be executed yet
	number  uint64   // number of the last edit of a working copy; the edit's entry gets the same number
	tenure
}

// tenure is the leader's state for one term. It is discarded when the term ends.
type tenure struct {
	term     group.Term
	hasEnded bool               // the log has rejected an entry, so no later entry may be proposed in this term
	draft    *reserve.Draft     // the working copy
	edition  crdt.Edition       // version of the limits when draft was created
	proposed uint64             // number of the last proposed entry
	released uint64             // the edits up to this number have been released from draft
	horizon  int64              // expiry time of reservation records in the last proposed entry, in Unix seconds
	origins  map[uint64]*origin // by the sender's writer ID
}

// origin remembers which batches of one sender were executed in this term, so that a resent batch
// is not executed again.
type origin struct {
	floor    uint64            // the highest batch.floor that the sender has reported
	executed map[uint64]*entry // by the batch's serial
}

// offer passes a batch to the leader's loop. If the inbox is full, it drops the batch, and the
// sender retries.
func (s *Service) offer(b *batch) {
	b.arrived = time.Now()
	select {
	case s.inbox <- b:
	default:
	}
}

// lead is the leader's loop. It runs on every node until ctx ends, and executes batches whenever
// this node is the leader.
func (s *Service) lead(ctx context.Context) {
	l := &leader{Service: s}
	tick := time.NewTimer(0)
	defer tick.Stop()
	for {
		route, routeCtx := s.Route()
		if l.follow(route) {
			tick.Reset(0)
		}
		l.waiting = slices.DeleteFunc(l.waiting, l.tryBatch)
		var advanced <-chan struct{} // nil unless a batch may be waiting for an entry, so that other entries do not wake the loop
		if len(l.waiting) > 0 {
			advanced = s.applied.advanced
		}
		select {
		case <-ctx.Done():
			return
		case <-routeCtx.Done():
		case <-advanced:
		case b := <-s.inbox:
			l.waiting = append(l.waiting, b)
		case <-tick.C:
			tick.Reset(l.tick())
		}
	}
}

// follow discards the leader's state for its term (l.tenure) once a leader of another term is
// known. If this node is that leader, it begins a new tenure and returns true.
func (l *leader) follow(route group.Route) bool {
	if route.Term == l.term || route.Way < group.Local {
		return false
	}
	l.tenure = tenure{}
	if route.Way != group.Local {
		return false
	}
	l.tenure = tenure{term: route.Term, origins: map[uint64]*origin{}}
	l.Refill.StartSteady(l.Limiter.Now())
	l.Refill.SteadyClock().Lead()
	l.payOwed() // so that the first decision counts the usage that was recorded without a leader
	return true
}

// tick does the periodic work, and returns the time until the next tick.
func (l *leader) tick() time.Duration {
	way := l.way()
	if way == group.Relayed { // this node receives no entries, so it advances the expiry time of reservation records itself
		at, _ := l.Reservations.NextHorizon()
		l.Reservations.RaiseHorizon(at)
	}
	if way != group.Local || !l.Limiter.HasStrict() {
		return time.Second
	}
	l.payOwed()
	if len(l.origins) > len(l.Peers.View().Members) {
		maps.DeleteFunc(l.origins, func(writer uint64, _ *origin) bool {
			_, isMember := l.member(writer)
			return !isMember
		})
	}
	return tickEvery
}

// prepare brings the working copy up to date, and reports whether this node may execute batches.
// After a config edit, the buckets in the working copy may belong to other limits, so the copy is
// replaced. That has to wait until all proposed entries have been applied.
func (l *leader) prepare() bool {
	if route, _ := l.Route(); route.Way != group.Local || route.Term != l.term || l.hasEnded {
		return false
	}
	applied := l.applied.own.Load()
	isIdle := applied >= l.proposed
	if isIdle {
		applied = l.number // including the edits that needed no entry
	}
	if edition := l.Limiter.Edition(); l.draft == nil || edition != l.edition {
		if !isIdle {
			return false
		}
		l.draft = l.Reservations.NewDraft()
		l.edition = edition
	}
	if applied > l.released {
		l.draft.Release(applied)
		l.released = applied
	}
	return true
}

// tryBatch executes a batch in the working copy, and proposes the entry with its results and
// effects. It returns false if the batch has to wait, and true if it was proposed or dropped.
func (l *leader) tryBatch(b *batch) bool {
	if time.Since(b.arrived) > Deadline { // the sender has given up
		return true
	}
	if b.term != l.term || !l.prepare() {
		return false
	}
	if min(b.after, l.proposed) > l.applied.own.Load() { // the entry that the batch depends on is not applied yet
		return false
	}
	o := l.originOf(b)
	if b.serial < o.floor { // a late duplicate of a batch that the sender has finished
		return true
	}
	if earlier, ok := o.executed[b.serial]; ok {
		if earlier.number <= l.applied.own.Load() { // the sender has missed the committed entry, so propose it again
			l.number++
			l.propose(earlier)
		}
		return true
	}
	operations, ok := l.decodeOperations(b)
	if !ok {
		return false
	}
	l.mergeShared(operations)
	mayRefund := slices.ContainsFunc(operations, func(op *operation) bool { return op != nil && !op.Kind.Takes() })
	if mayRefund {
		l.denials.refunds.Add(1)
	}
	e := &entry{batch: b.batchID, writes: b.writes}
	e.effects, _ = l.edit(func(r *reserve.Reservations) { e.results = execute(r, operations) })
	o.executed[b.serial] = e
	l.propose(e)
	return true
}

// originOf returns the state for the sender of a batch, after forgetting the batches that the
// sender has finished.
func (l *leader) originOf(b *batch) *origin {
	o := l.origins[b.origin]
	if o == nil {
		o = &origin{executed: map[uint64]*entry{}}
		l.origins[b.origin] = o
	}
	if b.floor > o.floor {
		o.floor = b.floor
		maps.DeleteFunc(o.executed, func(serial uint64, _ *entry) bool { return serial < b.floor })
	}
	return o
}

// payOwed proposes an entry that refunds expired reservations, charges usage that has arrived by
// gossip, and advances the horizon, which is the time before which reservation records are
// forgotten. It does nothing if none of these is due.
func (l *leader) payOwed() {
	if !l.prepare() {
		return
	}
	owed := l.Reservations.Owed(maxOwed)
	horizon, isOverdue := l.Reservations.NextHorizon()
	isDue := isOverdue && horizon > l.horizon || horizon > l.horizon+maxHorizonLag
	if len(owed) == 0 && !isDue {
		return
	}
	effects, changed := l.edit(func(r *reserve.Reservations) { r.Review(owed) })
	if changed || isDue {
		l.denials.refunds.Add(1)
		l.propose(&entry{effects: effects})
	}
}

// edit advances the refill clock, and calls the function change on the leader's working copy. It
// returns the buckets and reservation records for the log entry, and whether a record has changed.
func (l *leader) edit(change func(*reserve.Reservations)) (e reserve.Effects, changed bool) {
	l.Refill.SteadyNow()
	l.number++
	return l.draft.Edit(l.number, change)
}

// propose completes the entry of the last edit, and appends it to the log.
func (l *leader) propose(e *entry) {
	e.leader = l.Writer
	e.number = l.number
	e.madeMS = l.Limiter.Now().UnixMilli()
	e.clock = l.Refill.SteadyNow()
	e.horizon, _ = l.Reservations.NextHorizon()
	l.proposed = e.number
	l.horizon = e.horizon
	l.hasEnded = !l.Propose(l.term, e.encode())
}
