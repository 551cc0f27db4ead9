package limiter

import (
	"fmt"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/ledger"
	"github.com/openclaw/edge/node/limit"
)

// Restore merges a batch that Save made at a time, maybe in another cluster. theirs is what the refill clock of that cluster would read now, had it
// run on since. That clock is not imported: a jump would refill every bucket here.
func (b *Buckets) Restore(batch []byte, made time.Time, theirs crdt.Readings) error {
	ours := b.n.refill.Readings()
	// An erasure may be older than this cluster's clock, and then load cannot tell what preceded it.
	erasedSince := func(e ledger.Erasure) bool { return e.At > 0 && !made.After(e.At.Time()) }
	return b.eachSaved(batch, func(in *crdt.Entry) {
		then, now := theirs[in.Policy], ours[in.Policy]
		if l := b.n.force.Load().Of(in.Limit, in.Policy); l != nil {
			if l.Steps() {
				return // the backup does not say which step its clock showed, and the window has usually ended
			}
			if erasedSince(l.Erasure(string(in.Key))) {
				return
			}
			if now = ours[l.Policy]; !catchUp(l, in, then) {
				return
			}
		} else if erasedSince(b.n.Erasure(in.Limit, string(in.Key))) {
			return
		}
		in.Bucket.Mark, in.Bucket.Touched = in.Bucket.Mark.Rebase(then, now), in.Bucket.Touched.Rebase(then, now)
		in.Bucket.ForgetErasure()
		b.load(in, made, ours)
	})
}

// catchUp refills a bucket from a backup up to a reading of the backup's clock, and tells whether it is still needed. That has to precede the
// change of clocks: this cluster may be younger than the backup, and its readings cannot express earlier times.
func catchUp(l *Limit, in *crdt.Entry, r crdt.Instant) bool {
	if l.Window != crdt.NoWindow || l.Stale(&in.Bucket) {
		return true // load finds its window
	}
	l = l.For(string(in.Key))
	in.Bucket.Advance(&l.Definition, r)
	return !l.Expired(&in.Bucket, r)
}

// Count decodes a batch that Save made, and adds its buckets to a count by the name of their limit.
func (b *Buckets) Count(batch []byte, byLimit map[string]int) error {
	return b.eachSaved(batch, func(in *crdt.Entry) {
		if !limit.IsLocksName(in.Limit) {
			byLimit[in.Limit]++
		}
	})
}

func (b *Buckets) eachSaved(batch []byte, visit func(*crdt.Entry)) error {
	if err := b.loader.Open(batch); err != nil {
		return fmt.Errorf("limiter: %w", err)
	}
	for {
		e, err := b.loader.Next()
		if err != nil {
			return fmt.Errorf("limiter: %w", err)
		}
		if e == nil {
			return nil
		}
		visit(e)
	}
}
