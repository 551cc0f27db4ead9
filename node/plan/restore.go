package plan

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/ledger"
)

// Restore is Load for a batch from a backup, whose tombstones have readings of another refill clock. theirs and ours are what the two clocks read
// now. Left as they are, readings ahead of ours would erase all that the customer uses from now on.
func (r *Records) Restore(batch []byte, theirs, ours crdt.Readings) error {
	return ledger.Each(batch, func(record ledger.Record) {
		if in, ok := record.(*ledger.Erasure); ok {
			r.c.table.RLock()
			known := r.c.erasedAt(in.Who) >= in.At
			r.c.table.RUnlock()
			if known { // converted readings are estimates, and must not replace exact ones
				return
			}
			for p := range in.Clock {
				in.Clock[p] = in.Clock[p].Rebase(theirs[p], ours[p])
			}
		}
		r.c.merge(record, r.c.touch)
	})
}
