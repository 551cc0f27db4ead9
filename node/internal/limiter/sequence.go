package limiter

import (
	"iter"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/store"
)

// batchCoordinator is a Coordinator that can send several takes at once.
type batchCoordinator interface {
	// ForwardTakes is like Forward for several takes, which the leader decides in order. For their
	// non-strict buckets, the leader also takes this node's usage into account. ForwardTakes
	// reports which takes were decided. One timeout covers all of them, and counts from the
	// parameter began.
	ForwardTakes(ops []*Operation, began time.Time) (decided []bool)
}

// DrawEach is like calling Draw for each take in order, and stores in each take's bool whether it
// was allowed. In total it waits for the coordinator no longer than a single Draw may, and normally
// for only one round trip.
//
// Takes that need the coordinator are queued and sent together. An ordinary (non-strict) take may
// overtake them only if it shares no bucket with them. Otherwise it joins the queue, and is decided
// locally if the coordinator does not respond.
func (n *Limiter) DrawEach(takes iter.Seq2[[]Ask, *bool]) {
	n.start.Use()
	q := takeQueue{n: n}
	q.coordinator, _ = n.cfg.Coordinator.(batchCoordinator)
	for asks, allowed := range takes {
		strict := NeedsCoordinator(asks)
		switch {
		case q.coordinator == nil, strict && deniedOutright(asks):
			*allowed = n.Draw(asks)
		case !strict && !q.overlaps(asks):
			*allowed = n.DrawHere(asks)
			if NeedsCoordinator(asks) {
				q.add(asks, allowed)
			}
		case !strict && slices.ContainsFunc(asks, n.mayUseBackup): // only this node has its backup buckets
			q.flush()
			*allowed = n.Draw(asks)
		default:
			q.add(asks, allowed)
		}
	}
	q.flush()
}

// Prefetch loads the buckets of a number of takes into the CPU's cache, which is faster for all at
// once than for one after another.
func (n *Limiter) Prefetch(takes int, asksOf func(take int) []Ask) {
	buckets := make([]store.Wanted, 0, store.MaxPrefetch)
	for take := range takes {
		asks := asksOf(take)
		for i := range asks {
			buckets = append(buckets, store.Wanted{Limit: asks[i].Limit, Key: asks[i].Key})
			if len(buckets) == store.MaxPrefetch {
				n.store.Prefetch(buckets)
				buckets = buckets[:0]
			}
		}
	}
	if len(buckets) > 1 {
		n.store.Prefetch(buckets)
	}
}

func (n *Limiter) mayUseBackup(a Ask) bool { return n.backupActive(a.Limit) }

// takeQueue holds the takes of one DrawEach that wait for the coordinator.
type takeQueue struct {
	n           *Limiter
	coordinator batchCoordinator
	began       time.Time // the time of the first flush
	takes       []queuedTake
	ordinary    map[bucketName]bool // the buckets of queued takes that an ordinary take could also use
}

type queuedTake struct {
	asks    []Ask
	allowed *bool
}

// accepts reports whether the leader's result for the take can be used. The result for a non-strict
// take is rejected if the leader missed a block that this node knows of, or if the leader used its
// own backup bucket.
func (t queuedTake) accepts(op *Operation) bool {
	missedBlock := deniedOutright(t.asks) && !deniedOutright(op.Asks)
	return NeedsCoordinator(t.asks) || !missedBlock && !slices.ContainsFunc(op.Asks, func(a Ask) bool { return a.Backup })
}

// set stores the coordinator's result.
func (t queuedTake) set(op *Operation) {
	*t.allowed = op.Allowed
	for i := range t.asks {
		if t.asks[i].TooLarge { // keep the level that Ask.Prepare read, as the coordinator does not open the bucket
			op.Asks[i].Level = t.asks[i].Level
		}
	}
	copy(t.asks, op.Asks)
}

// bucketName identifies a bucket by limit name and key. All buckets of one customer in a
// caller-sized limit have the same bucketName, because they share a lockout.
type bucketName struct{ limit, key string }

// localBuckets iterates over the buckets of asks that a take could also use without the
// coordinator. Those include all quotas of a spending chain, even strict ones and those of an
// exempt address, because a chain reports their sum.
func (q *takeQueue) localBuckets(asks []Ask) iter.Seq[bucketName] {
	return func(yield func(bucketName) bool) {
		for i := range asks {
			a := &asks[i]
			isInChain := a.Limit.Then != "" || len(a.Limit.Preceding()) > 0
			if !isInChain && (a.Exempt || NeedsCoordinator(asks[i:i+1])) {
				continue
			}
			for _, l := range q.n.InForce().AppendChain(make([]*Limit, 0, crdt.MaxChain), a.Limit) {
				if !yield(bucketName{l.Name, l.Shown(a.Key)}) {
					return
				}
			}
		}
	}
}

// overlaps reports whether a queued take uses a bucket of asks.
func (q *takeQueue) overlaps(asks []Ask) bool {
	if len(q.ordinary) == 0 {
		return false
	}
	for name := range q.localBuckets(asks) {
		if q.ordinary[name] {
			return true
		}
	}
	return false
}

func (q *takeQueue) add(asks []Ask, allowed *bool) {
	q.takes = append(q.takes, queuedTake{asks, allowed})
	for i := range asks {
		asks[i].capCost()
	}
	for name := range q.localBuckets(asks) {
		if q.ordinary == nil {
			q.ordinary = map[bucketName]bool{}
		}
		q.ordinary[name] = true
	}
}

// flush decides the queued takes.
func (q *takeQueue) flush() {
	if len(q.takes) == 0 {
		return
	}
	if q.began.IsZero() {
		q.began = time.Now()
	}
	ops := make([]*Operation, len(q.takes))
	for i, t := range q.takes {
		ops[i] = &Operation{Kind: OpTake, Asks: slices.Clone(t.asks)}
	}
	for i, decided := range q.coordinator.ForwardTakes(ops, q.began) {
		t := q.takes[i]
		switch {
		case decided && t.accepts(ops[i]):
			t.set(ops[i])
			q.n.sumExemptChains(t.asks)
		case NeedsCoordinator(t.asks):
			q.n.denyHere(t.asks)
			*t.allowed = false
		default:
			*t.allowed = q.n.DrawHere(t.asks)
			if NeedsCoordinator(t.asks) {
				q.n.denyHere(t.asks)
			}
		}
	}
	q.takes = q.takes[:0]
	clear(q.ordinary)
}
