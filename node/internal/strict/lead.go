package strict

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/private"
	"github.com/openclaw/edge/node/internal/strict/group"
	"github.com/openclaw/edge/node/reserve"
)

const (
	tickEvery = 50 * time.Millisecond // the leader looks for records that it has to pay
	maxOwed   = 1000                  // records in one entry
	// maxHorizonLag is after how many seconds an idle leader advances the horizon, for records that only other nodes hold.
	maxHorizonLag = 300
)

// leader is the state of the leader's loop.
type leader struct {
	*Service
	waiting []*batch // that cannot be executed yet
	number  uint64   // of the last edit of a working copy
	tenure
}

// tenure is what a leader forgets when its term ends.
type tenure struct {
	term     group.Term
	hasEnded bool // an entry was not accepted, so no later one may be proposed
	draft    private.Draft
	edition  crdt.Edition // of the limits with which the draft began
	proposed uint64       // the number of the last entry
	released uint64       // see private.Draft.Release
	horizon  int64        // in the last entry
	origins  map[uint64]*origin
}

// origin has the batches of one run of a node that were executed in this term, and may be sent again.
type origin struct {
	floor    uint64
	executed map[uint64]*entry
}

// offer passes a batch to the leader's loop.
func (s *Service) offer(b *batch) {
	b.arrived = time.Now()
	select {
	case s.inbox <- b:
	default:
	}
}

// lead executes batches whenever this node is the leader, until ctx ends.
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
		select {
		case <-ctx.Done():
			return
		case <-routeCtx.Done():
		case <-s.applied.advanced:
		case b := <-s.inbox:
			l.waiting = append(l.waiting, b)
		case <-tick.C:
			tick.Reset(l.tick())
		}
	}
}

// follow begins a tenure if this node has become the leader, and reports that.
func (l *leader) follow(route group.Route) bool {
	if route.Term == l.term || route.Way < group.Local {
		return false
	}
	l.tenure = tenure{}
	if route.Way != group.Local {
		return false
	}
	l.tenure = tenure{term: route.Term, origins: map[uint64]*origin{}}
	l.payOwed() // before the first decision
	return true
}

// tick does what no request waits for, and returns the time until the next one.
func (l *leader) tick() time.Duration {
	way := l.way()
	if way == group.Relayed || way == group.Legacy { // no entries arrive
		at, _ := l.state.NextHorizon()
		l.records().RaiseHorizon(at)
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

// prepare brings the working copy up to date, and reports whether this node may decide. After a config edit, its buckets may belong to other
// limits, so that waits until all of them have been applied.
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
		l.draft, l.edition = l.state.NewDraft(), edition
	}
	if applied > l.released {
		l.draft.Release(applied)
		l.released = applied
	}
	return true
}

// tryBatch proposes the entry of a batch. It returns false if the batch has to wait.
func (l *leader) tryBatch(b *batch) bool {
	if time.Since(b.arrived) > Deadline {
		return true
	}
	if b.term != l.term || !l.prepare() || min(b.after, l.proposed) > l.applied.own.Load() {
		return false
	}
	o := l.originOf(b)
	if b.serial < o.floor {
		return true
	}
	if earlier, ok := o.executed[b.serial]; ok {
		if earlier.number <= l.applied.own.Load() { // the sender has missed its entry
			l.number++
			l.propose(earlier)
		}
		return true
	}
	operations, ok := l.decodeOperations(b)
	if !ok {
		return false
	}
	e := &entry{batch: b.batchID, writes: b.writes}
	l.mergeShared(operations)
	if slices.ContainsFunc(operations, func(op *operation) bool { return op != nil && !op.Kind.Takes() }) {
		l.denials.refunds.Add(1)
	}
	e.effects, _ = l.edit(func(r *reserve.Reservations) { e.results = execute(r, operations) })
	o.executed[b.serial] = e
	l.propose(e)
	return true
}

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

// payOwed proposes an entry for expired reservations, for usage that has arrived by gossip, and for the horizon, if any of them is due.
func (l *leader) payOwed() {
	if !l.prepare() {
		return
	}
	owed := l.state.Owed(maxOwed)
	horizon, isOverdue := l.state.NextHorizon()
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

// edit changes the working copy.
func (l *leader) edit(change func(*reserve.Reservations)) (e private.Effects, changed bool) {
	l.Refill.SteadyNow()
	l.number++
	return l.draft.Edit(l.number, func(r any) { change(r.(*reserve.Reservations)) })
}

// propose completes the entry of the last edit, and appends it to the log.
func (l *leader) propose(e *entry) {
	e.leader, e.number, e.madeMS, e.clock = l.Writer, l.number, l.Limiter.Now().UnixMilli(), l.Refill.SteadyNow()
	e.horizon, _ = l.state.NextHorizon()
	l.proposed, l.horizon = e.number, e.horizon
	l.hasEnded = !l.Propose(l.term, e.encode())
}
