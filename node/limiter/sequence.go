package limiter

import (
	"iter"
	"slices"
	"time"
)

// batchCoordinator is a Coordinator that can send several takes at once.
type batchCoordinator interface {
	// ForwardTakes is Forward for takes that are decided in order, against this node's usage of their ordinary buckets too. It reports which
	// were decided. The time limit for all of them runs from began.
	ForwardTakes(ops []*Operation, began time.Time) (decided []bool)
}

// DrawEach is Draw for several takes in order, and stores whether each was allowed. It waits for the coordinator no longer than one Draw may,
// and normally only once. It is for use within this module.
//
// Takes that need the coordinator are queued, and sent together. An ordinary take may overtake them only if it shares no bucket with them.
// Otherwise it joins the queue, and is decided here after all if the coordinator does not respond.
func (n *Limiter) DrawEach(takes iter.Seq2[[]Ask, *bool]) {
	q := takeQueue{n: n}
	q.coordinator, _ = n.cfg.Coordinator.(batchCoordinator)
	for asks, allowed := range takes {
		switch strict := NeedsCoordinator(asks); {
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

func (n *Limiter) mayUseBackup(a Ask) bool { return n.backupActive(a.Limit) }

// takeQueue holds the takes of one DrawEach that wait for the coordinator.
type takeQueue struct {
	n           *Limiter
	coordinator batchCoordinator
	began       time.Time // of the first flush
	takes       []queuedTake
	ordinary    map[bucketName]bool // the buckets of takes that an ordinary take could use too
}

type queuedTake struct {
	asks    []Ask
	allowed *bool
}

// accepts reports whether the coordinator's result counts. For an ordinary take, it does not if the coordinator has missed a block that this
// node knows, or has used its own backup bucket.
func (t queuedTake) accepts(op *Operation) bool {
	missedBlock := deniedOutright(t.asks) && !deniedOutright(op.Asks)
	return NeedsCoordinator(t.asks) || !missedBlock && !slices.ContainsFunc(op.Asks, func(a Ask) bool { return a.Backup })
}

// set stores the coordinator's result.
func (t queuedTake) set(op *Operation) {
	*t.allowed = op.Allowed
	for i := range t.asks {
		if t.asks[i].TooLarge { // only Ask.Prepare has read its bucket
			op.Asks[i].Level = t.asks[i].Level
		}
	}
	copy(t.asks, op.Asks)
}

// bucketName identifies a bucket. The buckets that a sized limit has for one customer have one name, because they share a lockout.
type bucketName struct{ limit, key string }

func bucketNameOf(a *Ask) bucketName { return bucketName{a.Limit.Name, a.Limit.Shown(a.Key)} }

// overlaps reports whether a queued take uses a bucket of asks.
func (q *takeQueue) overlaps(asks []Ask) bool {
	if len(q.ordinary) == 0 {
		return false
	}
	asks = AppendFollowers(q.n, slices.Clip(asks), asks)
	for i := range asks {
		if a := &asks[i]; !a.Exempt && q.ordinary[bucketNameOf(a)] {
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
	asks = AppendFollowers(q.n, slices.Clip(asks), asks)
	for i := range asks {
		a := &asks[i]
		if a.Exempt || a.Limit.Strict && !a.Limit.Unlimited {
			continue
		}
		if q.ordinary == nil {
			q.ordinary = map[bucketName]bool{}
		}
		q.ordinary[bucketNameOf(a)] = true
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
		switch t := q.takes[i]; {
		case decided && t.accepts(ops[i]):
			t.set(ops[i])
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
