package node

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/internal/diagnostics/findings"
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
		"customers":         int64(records.Customers+records.Tombstones) * heapPerCustomer,
		"top-ups":           int64(records.Grants) * heapPerTopUp,
		"reservations":      reservations,
		"idempotency keys":  keys,
		memory.Ratings.Name: ratings,
	} {
		sizes.Tables[memory.Table{Name: name}] = bytes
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

// shortage returns what the finding memory_full needs, or nil.
func (n *Node) shortage() *findings.Shortage {
	short := n.memory.Shortage()
	if short == nil {
		return nil
	}
	m := &findings.Shortage{Grown: short.Grown.String(), RatingsAreFull: slices.Contains(short.Full, memory.Ratings)}
	for _, t := range short.Full {
		if l := n.InForce().Find(t.Name); l != nil && t.IsLimit {
			m.Limits = append(m.Limits, findings.FullLimit{Name: l.Name, Buckets: l.Held.Load()})
		}
	}
	for _, t := range short.Largest {
		m.Largest = append(m.Largest, t.String())
	}
	return m
}

var (
	descMemoryFull = desc("memory_full", "1 if this node's data has reached what --max-memory allows within the last 15 seconds, otherwise 0.")
	descClosed     = desc("memory_closed_buckets", "Number of buckets in each limit that --max-memory has closed within the last 15 seconds. Not exported for other limits.", "bucket")
)

// collectMemory exports the shortage of a node's memory, which is nil if there is none.
func collectMemory(m *findings.Shortage, gauge func(*prometheus.Desc, float64, ...string)) {
	gauge(descMemoryFull, truthValue(m != nil))
	if m != nil {
		for _, l := range m.Limits {
			gauge(descClosed, float64(l.Buckets), l.Name)
		}
	}
}
