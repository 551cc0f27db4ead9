package memory

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	idleInterval    = 100 * time.Millisecond // between measurements
	growingInterval = 10 * time.Millisecond  // the same, while the data grows quickly

	// shortageLasts is how long a table counts as full after it was last closed. A flood refills
	// the room of dropped buckets, and should be one event. It must exceed the time in which all
	// buckets are swept.
	shortageLasts = 15 * time.Second
)

// A Shortage describes a node whose data is at the threshold, or was a moment ago. It is immutable.
type Shortage struct {
	Full   []Table // the tables that are closed, or were a moment ago, the largest first
	closed map[Table]bool
}

// A Budget compares the data of a node with --max-memory, and closes the tables that fill it; see
// reserve.go. A nil Budget admits everything.
//
// The tables report their own sizes. The garbage collector's figure would include snapshots,
// backups, transfers to peers and the heap of a program that embeds the node, and none of those may
// change a verdict.
type Budget struct {
	max      *ceiling
	usage    atomic.Pointer[Usage]
	shortage atomic.Pointer[Shortage]
	grown    chan struct{}

	recalled atomic.Pointer[history] // from before the start
	history  atomic.Pointer[history] // nil until the start has ended

	mu      sync.Mutex // serializes the calls of measure
	measure func(all bool) Sizes

	// Only Run uses these.
	baseline baseline
	resumed  *history // the last value of recalled that baseline was set to
	backlog  backlog
	fullAt   time.Time
	closedAt map[Table]time.Time
}

// NewBudget returns a Budget for a process that should stay below the given number of bytes, and
// below its hard limit. With 0, it admits everything. Unless all is true, measure may reuse recent
// results.
func NewBudget(bytes int64, measure func(all bool) Sizes) *Budget {
	return &Budget{max: newCeiling(bytes), measure: measure, grown: make(chan struct{}, 1), closedAt: map[Table]time.Time{}}
}

// Max returns --max-memory, or the hard limit if that is lower.
func (b *Budget) Max() int64 { return b.max.bytes() }

// Admits reports whether a table has room for a new key or subject.
func (b *Budget) Admits(t Table) bool {
	s := b.Shortage()
	return s == nil || !s.closed[t]
}

// AdmitsKnown is like Admits for an item that belongs to an earlier key or subject. Such items get
// more room.
func (b *Budget) AdmitsKnown(t Table) bool {
	return b.Admits(t) || b.Usage().Load < knownEnd
}

// IsFull reports whether a table is closed, or was a moment ago.
func (b *Budget) IsFull(t Table) bool {
	s := b.Shortage()
	return s != nil && slices.Contains(s.Full, t)
}

// NoteGrowth asks for a measurement now, because a flood can fill a small node within one interval.
// It never blocks.
func (b *Budget) NoteGrowth() {
	if b == nil {
		return
	}
	select {
	case b.grown <- struct{}{}:
	default:
	}
}

// Shortage returns nil unless the data is at the threshold, or was a moment ago.
func (b *Budget) Shortage() *Shortage {
	if b == nil {
		return nil
	}
	return b.shortage.Load()
}

// Limit is like the function Limit, but includes --max-memory.
func (b *Budget) Limit() float64 {
	if b.Max() == 0 {
		return Limit()
	}
	return min(Limit(), float64(b.Max()))
}

func (b *Budget) sizes(all bool) Sizes {
	if b.measure == nil {
		return Sizes{}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.measure(all)
}

// Run measures the data until ctx ends. Without --max-memory, it returns at once.
func (b *Budget) Run(ctx context.Context) {
	if b.Max() == 0 {
		return
	}
	wait := growingInterval
	for before := int64(0); ; {
		select {
		case <-time.After(wait):
		case <-b.grown:
		case <-ctx.Done():
			return
		}
		b.max.refresh()
		most := threshold(b.Max())
		load := b.judge(b.sizes(false), most, time.Now())
		wait = min(idleInterval, wait+growingInterval)
		if load-before > most/500 {
			wait = growingInterval
		}
		before = load
	}
}

// judge publishes the Shortage for a measurement, and returns its load in bytes.
func (b *Budget) judge(sizes Sizes, threshold int64, now time.Time) int64 {
	bytes := sizes.load(sizes.total(threshold))
	coming := b.backlog.estimate(sample{now, bytes, sizes.Added}, sizes.Lags)
	backlog := max(0, float64(coming)/float64(threshold)-backlogAllowance)
	load := float64(bytes) / float64(threshold)
	tables, sum := sizes.weights(threshold)
	perByte := load / max(1, sum)
	load += backlog

	r := b.charge(tables, perByte, backlog, sizes.IsStarting)
	closed := r.closed()
	usage := r.usage(closed, load, perByte, threshold)
	usage.Kept = sizes.Kept
	b.usage.Store(usage)
	if load >= 1 || len(closed) > 0 {
		b.fullAt = now
	}
	for t := range closed {
		b.closedAt[t] = now
	}
	maps.DeleteFunc(b.closedAt, func(_ Table, at time.Time) bool { return now.Sub(at) > shortageLasts })
	if now.Sub(b.fullAt) > shortageLasts {
		b.shortage.Store(nil)
	} else {
		b.shortage.Store(&Shortage{slices.DeleteFunc(r.bySize(), func(t Table) bool { return b.closedAt[t].IsZero() }), closed})
	}
	return bytes
}
