package memory

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	programBytes = 56 << 20 // what a busy node without data needs: the mapped executable, the runtime, garbage and emptyHeap
	emptyHeap    = 8 << 20
)

// A Class is a kind of item that a request can add. Its value is the size of the data, in percent of the threshold, from which such items are rejected.
// The classes differ so that a flood of new keys leaves room for those who were there before.
type Class int64

// The classes.
const (
	New      Class = 100 // a key or a subject that the node does not have
	KnownKey Class = 120 // a bucket for a key that has one in another limit, as in a group or a spending chain
	NewRater Class = 130 // a further vote on an existing subject
)

const (
	idleInterval    = 100 * time.Millisecond // between measurements
	growingInterval = 10 * time.Millisecond  // the same, while the data grows quickly
	growthPeriod    = 10 * time.Minute       // over which the growth of tables is compared

	// shortageLasts is how long a Shortage outlasts the last rejection. A flood refills the room of expired buckets, and should be one event.
	// It must exceed the time in which all buckets are swept.
	shortageLasts = 15 * time.Second
)

// Sizes is the heap that a node's data needs, in bytes.
type Sizes struct {
	Tables map[string]int64 // by a name for operators
	Spare  int64            // left by removed buckets; only other buckets can reuse it
	Saved  int64            // the size of a backup
	Notes  int64            // what the tables need in addition once that backup is restored

	Added Added
	Lags  []time.Duration // of the replication to each running peer; see backlog.go
}

// A Shortage describes the data at the moment when the node stopped admitting new keys.
type Shortage struct {
	Grown   string   // the table that had grown most
	Largest []string // up to three tables, the largest first
}

// A Budget compares the data of a node with --max-memory. A nil Budget admits everything.
//
// The tables report their own sizes. The garbage collector's figure would include snapshots, backups, transfers to peers and the heap of a program that
// embeds the node, and none of those may change a verdict.
type Budget struct {
	max      int64
	percent  atomic.Int64 // the size of the data, relative to the threshold
	shortage atomic.Pointer[Shortage]
	grown    chan struct{}

	mu      sync.Mutex // serializes the calls of measure
	measure func(all bool) Sizes

	// Only Run uses these.
	averages map[string]float64 // the moving average of each table's size
	backlog  backlog
	fullAt   time.Time
}

// NewBudget returns a Budget for a process that should stay below the given number of bytes, and below its hard limit. With 0, it admits everything.
// Unless all is true, measure may reuse recent results.
func NewBudget(bytes int64, measure func(all bool) Sizes) *Budget {
	if bytes > 0 {
		bytes = int64(min(float64(bytes), hardLimit(), unlimited))
	}
	return &Budget{max: bytes, measure: measure, grown: make(chan struct{}, 1), averages: map[string]float64{}}
}

// Max returns --max-memory, or the hard limit if that is lower.
func (b *Budget) Max() int64 { return b.max }

// Admits reports whether there is room for an item.
func (b *Budget) Admits(c Class) bool { return b == nil || b.percent.Load() < int64(c) }

// NoteGrowth asks for a measurement now, because a flood can fill a small node within one interval. It never blocks.
func (b *Budget) NoteGrowth() {
	if b == nil {
		return
	}
	select {
	case b.grown <- struct{}{}:
	default:
	}
}

// Shortage returns nil unless the node admits no new keys, or did so a moment ago.
func (b *Budget) Shortage() *Shortage {
	if b == nil {
		return nil
	}
	return b.shortage.Load()
}

// Limit is like the function Limit, but includes --max-memory.
func (b *Budget) Limit() float64 {
	if b.max == 0 {
		return Limit()
	}
	return min(Limit(), float64(b.max))
}

// threshold returns the load at which a node with a limit stops admitting new keys. The other half is for garbage, snapshots and replication.
func threshold(limit int64) int64 { return max(1, (limit-programBytes)/2) }

// total returns the heap of the data. Spare memory counts only in part, because it never shrinks: the node must admit keys again
// after a flood has expired, but other tables must not fill the whole room a second time.
func (s Sizes) total(threshold int64) int64 {
	sum := max(0, min(s.Spare, threshold)-threshold/4)
	for _, bytes := range s.Tables {
		sum += bytes
	}
	return sum
}

// load returns what counts against the threshold for so many bytes of heap. It follows the peak of a restore, which exceeds that of a snapshot or a
// backup. At the threshold, that peak is nine tenths of an empty node's Room.Working, so the backup of a full node fits into one of the same size.
func (s Sizes) load(heap int64) int64 {
	restore := Need{Data: heap + s.Notes, Working: s.Saved + SnapshotBuffers(s.Saved)}.withSnapshot()
	return (restore.Data + restore.Working) * 2 / 3
}

// SavedBytes estimates the size in a backup of data other than buckets.
func SavedBytes(heap int64) int64 { return heap / 2 }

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
	if b.max == 0 {
		return
	}
	most, wait := threshold(b.max), growingInterval
	for before := int64(0); ; {
		began := time.Now()
		select {
		case <-time.After(wait):
		case <-b.grown:
		case <-ctx.Done():
			return
		}
		sizes := b.sizes(false)
		total := sizes.load(sizes.total(most))
		coming := b.backlog.estimate(sample{time.Now(), total, sizes.Added}, sizes.Lags)
		b.percent.Store(max(total*100/most, (total+coming)*100/most-backlogAllowance))
		b.noteShortage(sizes.Tables, min(time.Since(began), wait))
		wait = min(idleInterval, wait+growingInterval)
		if total-before > most/500 {
			wait = growingInterval
		}
		before = total
	}
}

// noteShortage starts or ends a Shortage.
func (b *Budget) noteShortage(tables map[string]int64, elapsed time.Duration) {
	for name, bytes := range tables {
		b.averages[name] += (float64(bytes) - b.averages[name]) * elapsed.Seconds() / growthPeriod.Seconds()
	}
	maps.DeleteFunc(b.averages, func(name string, _ float64) bool { return tables[name] == 0 })
	if b.Admits(New) {
		if time.Since(b.fullAt) > shortageLasts {
			b.shortage.Store(nil)
		}
		return
	}
	b.fullAt = time.Now()
	if b.Shortage() != nil || len(b.averages) == 0 {
		return
	}
	growth := func(name string) float64 { return float64(tables[name]) - b.averages[name] }
	names := slices.SortedFunc(maps.Keys(b.averages), func(x, y string) int { return cmp.Compare(tables[y], tables[x]) })
	grown := slices.MaxFunc(names, func(x, y string) int { return cmp.Compare(growth(x), growth(y)) })
	b.shortage.Store(&Shortage{Grown: grown, Largest: names[:min(3, len(names))]})
}
