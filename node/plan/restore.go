package plan

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/ledger"
)

// Restore is Load for a batch from a backup, whose tombstones have readings of another refill clock. theirs and ours are what the two clocks read
// now. Left as they are, readings ahead of ours would erase all that the customer uses from now on.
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
			in.Steady = max(0, r.c.steady(0)-crdt.Instant(max(0, r.c.Now().Sub(in.At.Time())))) // that clock runs at real time
			for p := range in.Clock {
				// All times before our clock began convert to 0. The erasure still has to cover what earlier backups have restored.
				in.Clock[p] = max(in.Clock[p].Rebase(theirs[p], ours[p]), known.Clock[p]+crdt.Instant(time.Millisecond))
			}
		}
		r.c.merge(record, r.c.touch)
	})
}
