package store

import "github.com/openclaw/edge/crdt"

// A window shorter than a minute carries its overshoot over to the next one. The refund of an
// earlier estimate may reduce that, but not the takes of the current window, and a bucket only has
// their sum. So before a bucket changes, each node notes how much of its usage was carried over.
// Only buckets with an overshoot have such a note, and it is neither stored nor replicated.

// carried is the part of a bucket's usage that is from earlier windows.
type carried struct {
	tokens crdt.Milli
	step   crdt.Instant // the reading of the current window
	filled crdt.Milli   // Bucket.Filled when tokens was computed. Within a window, it rises only if carried usage is forgiven
	gen    uint32       // the generation that filled refers to
}

// noteCarried must precede each change of an active bucket at reading r.
func (b row) noteCarried(l *Limit, r crdt.Instant) {
	if l.Steps() {
		b.updateCarried(l, r)
	}
}

func (b row) updateCarried(l *Limit, r crdt.Instant) {
	r = max(r, b.Mark) // a peer may have begun the next window
	was := b.shard.carried[b.pos]
	if b.Touched >= r && was.tokens == 0 {
		return
	}
	used := b.UsedAt(&l.Definition, r)
	now := carried{step: r, filled: -crdt.Milli(b.Value()) - used, gen: b.Gen}
	switch {
	case b.Touched < r: // the key has not been used in this window
		now.tokens = used
	case was.step != r:
	case was.gen != now.gen:
		now.tokens = min(used, was.tokens)
	default:
		now.tokens = min(used, was.tokens-(now.filled-was.filled))
	}
	if now.tokens <= 0 {
		delete(b.shard.carried, b.pos)
		return
	}
	if b.shard.carried == nil {
		b.shard.carried = map[uint32]carried{}
	}
	b.shard.carried[b.pos] = now
}

// RefundCarried gives back up to an amount of the usage that earlier windows have carried over to a
// key's short window.
func RefundCarried(s *Store, l *Limit, key string, amount crdt.Milli) {
	b := s.Open(l.For(key), key, Find)
	defer b.Close()
	if b.Bucket == nil {
		return
	}
	c := b.row.shard.carried[b.row.pos]
	amount = min(amount, c.tokens)
	if touched := b.Touched; touched < c.step {
		b.Credit(&b.Limit.Definition, c.step, amount, b.OwnSlot())
		b.Touched = touched // the key is still unused
	} else {
		b.Forgive(b.Used() - amount) // peers would take a credit for the refund of a current take, and give back the same overshoot again
	}
}
