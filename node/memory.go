package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/internal/support/memory"
	"github.com/openclaw/edge/node/internal/support/private"
)

// The average heap of a record in the table of customers, in bytes.
const (
	heapPerCustomer = 205
	heapPerTopUp    = 400
)

// measure returns the sizes of all replicated tables, for the memory budget.
func (n *Node) measure(all bool) memory.Sizes {
	sizes := private.Of(n.Limiter).Store().Measure(all)
	records := n.customers.Len()
	sizes.Tables["customers"] = int64(records.Customers+records.Tombstones) * heapPerCustomer
	sizes.Tables["top-ups"] = int64(records.Grants) * heapPerTopUp
	sizes.Tables["ratings"] = private.RatingBytes(n.Ratings)
	sizes.Tables["reservations"], sizes.Tables["idempotency keys"] = private.ReservationBytes(n.Reservations)
	return sizes
}

func (n *Node) memoryFullMetric() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "openclaw_memory_full",
		Help: "1 if --max-memory has left no room for new keys or subjects within the last 15 seconds, otherwise 0.",
	}, func() float64 {
		if n.memory.Shortage() != nil {
			return 1
		}
		return 0
	})
}
