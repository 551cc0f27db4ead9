package plan

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// Restore is like Load, but for a batch from a backup, whose erasure tombstones have readings of a
// different refill clock. The parameters theirs and ours are the current readings of that clock and
// of this cluster's clock. Restore converts the tombstones' readings, because readings ahead of
// this cluster's clock would also erase the customer's future usage.
func (r *Records) Restore(batch []byte, theirs, ours crdt.Readings) error {
	return ledger.Each(batch, func(record ledger.Record) {
		if in, ok := record.(*ledger.Erasure); ok {
			var known ledger.Erasure
			r.c.table.RLock()
			if e := r.c.erasures.get(in.Who); e != nil {
				known = e.Erasure
			}
			r.c.table.RUnlock()
			if known.At >= in.At { // converted readings are estimates, and must not replace exact ones
				return
			}
			in.Steady = max(0, r.c.steady(0)-crdt.Instant(max(0, r.c.Now().Sub(in.At.Time())))) // the strict clock advances at the rate of real time
			for p := range in.Clock {
				// All times before this cluster's clock began convert to 0. Keep the reading above
				// that of the previous tombstone, so that the erasure still covers what earlier
				// backups have restored.
				in.Clock[p] = max(in.Clock[p].Rebase(theirs[p], ours[p]), known.Clock[p]+crdt.Instant(time.Millisecond))
			}
		}
		r.c.merge(record, r.c.touch)
	})
}
