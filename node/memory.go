package node

import (
	"time"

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
	reservations, keys := private.ReservationBytes(n.Reservations)
	ratings, own, copied := private.RatingBytes(n.Ratings)
	for name, bytes := range map[string]int64{
		"customers":        int64(records.Customers+records.Tombstones) * heapPerCustomer,
		"top-ups":          int64(records.Grants) * heapPerTopUp,
		"reservations":     reservations,
		"idempotency keys": keys,
		"ratings":          ratings,
	} {
		sizes.Tables[name] = bytes
		sizes.Saved += memory.SavedBytes(bytes)
	}
	sizes.Added.Own += own
	sizes.Added.Copied += copied
	view := n.gossip.View()
	for i := range view.Members {
		// An overloaded peer can be silent for longer than a lease.
		if m := &view.Members[i]; m.Node != view.Self && time.Since(m.HeardAt) < time.Minute {
			sizes.Lags = append(sizes.Lags, m.Lag+time.Since(view.At))
		}
	}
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
