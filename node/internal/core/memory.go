package core

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/diagnostics/findings"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// The average heap of a record in the table of customers, in bytes.
const (
	heapPerCustomer = 205
	heapPerTopUp    = 400
)

// measure returns the sizes of all replicated tables, for the memory budget.
func (n *Node) measure(all bool) memory.Sizes {
	sizes := n.Limiter.Store().Measure(all)
	records := n.customers.Len()
	reservations, keys := n.Reservations.HeapBytes()
	ratings, own, copied := n.Ratings.HeapBytes()
	for name, bytes := range map[string]int64{
		"customers":         int64(records.Customers+records.Tombstones) * heapPerCustomer,
		"top-ups":           int64(records.Grants) * heapPerTopUp,
		"reservations":      reservations,
		"idempotency keys":  keys,
		memory.Ratings.Name: ratings,
	} {
		sizes.Tables[memory.Table{Name: name}] = bytes
		sizes.Besides[memory.Table{Name: name}] = memory.SavedBytes(bytes)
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

// recallMemory asks the peers of a starting node which tables have grown, until one with the same
// memory limit has responded. Its own disk may be empty, and has not seen the downtime.
func (n *Node) recallMemory(ctx context.Context) {
	asked := map[string]bool{n.cfg.Node: true}
	for isLast := n.memory.Max() == 0; !isLast; {
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return
		}
		isLast = n.CaughtUp()
		for _, m := range n.gossip.View().Members {
			if asked[m.Node] || m.HeardAt.IsZero() {
				continue
			}
			asked[m.Node] = true
			if n.recallMemoryOf(ctx, m) {
				return
			}
		}
	}
}

func (n *Node) recallMemoryOf(ctx context.Context, m gossip.Member) (hasSameLimit bool) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Lease)
	defer cancel()
	state, err := n.gossip.Call(ctx, m, peerapi.MethodMemoryHistory, nil)
	if err == nil {
		hasSameLimit, _ = n.memory.Recall(state) // it is empty if the peer knows nothing
	}
	return hasSameLimit
}

// shortage returns what the findings about memory need, or nil if there is no reason for one.
func (n *Node) shortage() *findings.Shortage {
	usage, short := n.memory.Usage(), n.memory.Shortage()
	if short == nil && !usage.IsHigh() {
		return nil
	}
	m := &findings.Shortage{Load: usage.Load, Grown: usage.Grown.String(), AdvisedBytes: max(usage.AdvisedBytes, n.memory.Max())}
	if l := n.limitOf(usage.Grown); l != nil {
		kept := usage.Kept[usage.Grown]
		if short == nil && isBounded(l) && kept < int64(l.MaxBuckets) {
			return nil // it grows no further, and any other limit is reported before it is closed
		}
		m.GrownLimit, m.AdvisedBuckets = l.Name, advisedBuckets(l, usage.Keep)
		if m.AdvisedBuckets <= kept { // new keys would find nothing to replace
			m.AdvisedBuckets = 0
		}
	}
	for _, t := range usage.Largest {
		m.Largest = append(m.Largest, t.String())
	}
	if short == nil {
		return m
	}
	m.IsFull, m.RatingsAreFull = true, slices.Contains(short.Full, memory.Ratings)
	for _, t := range short.Full {
		if l := n.limitOf(t); l != nil {
			m.Limits = append(m.Limits, findings.FullLimit{Name: l.Name, Buckets: l.Held.Load(), IsBounded: isBounded(l)})
		}
	}
	return m
}

// limitOf returns the active limit whose buckets a table has, or nil.
func (n *Node) limitOf(t memory.Table) *limit.Limit {
	if !t.IsLimit {
		return nil
	}
	return n.InForce().Find(t.Name)
}

func isBounded(l *limit.Limit) bool { return l.Held.Load() >= int64(l.MaxBuckets) }

// advisedBuckets returns a round max_buckets that keeps a part of a limit's buckets. It returns 0
// if that would free nothing, as for a limit that has not come down to its max_buckets.
func advisedBuckets(l *limit.Limit, keep float64) int64 {
	held := l.Held.Load()
	if previous := l.Previous(); previous != nil {
		held = max(held, previous.Held.Load())
	}
	if l.Strict || keep >= 1 || held > int64(l.MaxBuckets) {
		return 0
	}
	buckets, unit := int64(keep*float64(held)), int64(1)
	for buckets/unit >= 100 {
		unit *= 10
	}
	return buckets / unit * unit
}

var (
	descMemoryLoad = desc("memory_data_ratio", "Size of this node's data, relative to the size at which it is full. Only exported with --max-memory.")
	descMemoryFull = desc("memory_full", "1 if this node's data has reached what --max-memory allows within the last 15 seconds, otherwise 0.")
	descClosed     = desc("memory_closed_buckets",
		"Number of buckets in each limit that --max-memory has closed within the last 15 seconds. Not exported for other limits.", "bucket")

	descGrown = desc("memory_growing_info",
		"Always 1. Names the table that has grown most. Only exported with the finding memory_filling or memory_full.", "table")
	descAdvisedBytes = desc("memory_advised_bytes",
		"A memory limit that leaves this node's data room to grow. Only exported with the finding memory_filling or memory_full.")
	descAdvisedBuckets = desc("memory_advised_max_buckets",
		"A max_buckets for the limit that has grown most. Only exported while a finding advises it.", "bucket")
)

// collectMemory exports how full a node is. m is nil unless it has a finding about that.
func (n *Node) collectMemory(m *findings.Shortage, gauge func(*prometheus.Desc, float64, ...string)) {
	if n.memory.Max() > 0 {
		gauge(descMemoryLoad, n.memory.Usage().Load)
	}
	gauge(descMemoryFull, truthValue(m != nil && m.IsFull))
	if m == nil {
		return
	}
	for _, l := range m.Limits {
		gauge(descClosed, float64(l.Buckets), l.Name)
	}
	gauge(descGrown, 1, m.Grown)
	gauge(descAdvisedBytes, float64(m.AdvisedBytes))
	if m.AdvisedBuckets > 0 {
		gauge(descAdvisedBuckets, float64(m.AdvisedBuckets), m.GrownLimit)
	}
}
