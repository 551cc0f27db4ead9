package statecopy

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
)

const (
	// reservationBit is set in the name of a reservation, so that buckets sort first.
	reservationBit = 1 << 63
	// keepIndex is how long an index stays in memory. It takes 24 bytes for each item.
	keepIndex = 10 * time.Second
)

// item is a strict bucket or reservation. name is a hash that is the same on all nodes, and selects
// its part and its range in that part.
type item struct {
	name, sum uint64
	id        uint32 // the item's ID in its collection
}

// summary has the number of items in each part, and the sum of their checksums.
type summary [copyParts]struct{ count, sum uint64 }

// index holds the checksums of this node's strict state. It is immutable once built, except for the
// field journaled.
type index struct {
	number  uint64
	at      time.Time
	edition crdt.Edition // an edit of the limits can give buckets other IDs
	summary summary
	parts   [copyParts][]item

	// journaled holds one value: whether the journal has every item in the index. Receiving the
	// value also acts as a lock.
	journaled chan bool
}

// indexes lets concurrent copies share an index.
type indexes struct {
	building sync.Mutex
	begun    atomic.Uint64 // the number of the newest index, which may not be complete
	latest   atomic.Pointer[index]
}

// expire frees an index, unless a newer one has replaced it.
func (x *indexes) expire(number uint64) {
	if i := x.latest.Load(); i != nil && i.number == number {
		x.latest.CompareAndSwap(i, nil)
	}
}

// index returns an index that is at most maxAge old, and builds one if necessary. If maxAge is 0,
// the index includes everything that this node held at the time of the call.
func (c *Copier) index(maxAge time.Duration) *index {
	x := &c.indexes
	before := x.begun.Load()
	x.building.Lock()
	defer x.building.Unlock()
	if i := x.latest.Load(); i != nil && i.edition == c.Limiter.Edition() && (i.number > before || time.Since(i.at) < maxAge) {
		return i
	}
	i := &index{number: x.begun.Add(1), at: time.Now(), edition: c.Limiter.Edition(), journaled: make(chan bool, 1)}
	i.journaled <- false
	// Index the buckets before the reservations, so that for every refund in an indexed bucket, the
	// reservation that records it is indexed too.
	c.Limiter.Buckets().StrictSums(func(id uint32, name, sum uint64) { i.add(item{name &^ reservationBit, sum, id}) })
	c.Reservations.Items().StrictSums(func(id uint32, name, sum uint64) { i.add(item{name | reservationBit, sum, id}) })
	x.latest.Store(i)
	number := i.number // the timer must not keep the index alive
	time.AfterFunc(keepIndex, func() { x.expire(number) })
	return i
}

func (i *index) add(it item) {
	part := it.name % copyParts
	i.parts[part] = append(i.parts[part], it)
	i.summary[part].count++
	i.summary[part].sum += it.sum
}

func (it item) rangeOf(ranges int) uint64 { return it.name / copyParts % uint64(ranges) }

// sums divides a part into ranges, and returns their checksums.
func (i *index) sums(part uint64, ranges int) []uint64 {
	sums := make([]uint64, ranges)
	for _, it := range i.parts[part] {
		sums[it.rangeOf(ranges)] += it.sum
	}
	return sums
}

// differing returns the items from c.cursor on that are in ranges whose checksums differ from those
// in c. They are sorted by name, so a cursor is also valid in a later index.
func (i *index) differing(c *comparison) (items []item) {
	own := i.sums(c.part, len(c.sums))
	for _, it := range i.parts[c.part] {
		if r := it.rangeOf(len(own)); own[r] != c.sums[r] && it.name >= c.cursor {
			items = append(items, it)
		}
	}
	slices.SortFunc(items, func(a, b item) int { return cmp.Compare(a.name, b.name) })
	return items
}
