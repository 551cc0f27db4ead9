// Package items provides the table on which most collections of node/internal/replica are built. Each item
// has an index that never changes.
package items

import (
	"sync"

	"github.com/openclaw/edge/node/internal/support/bitset"
)

// Table holds items by index. Its lock also guards the items themselves, and is never held across
// I/O or a channel operation.
type Table[T any] struct {
	sync.RWMutex
	All     []*T       // element 0 is unused
	changed bitset.Set // indices of the items that were touched since the last Drain
}

const atOnce = 256 // items that Walk visits before it releases the lock

// Add appends an item and returns its index. Caller holds the lock.
func (t *Table[T]) Add(item *T) (index uint32) {
	if t.All == nil {
		t.All = []*T{nil}
	}
	t.All = append(t.All, item)
	return uint32(len(t.All) - 1)
}

// Touch marks an item as changed, so that it is sent to peers. Caller holds the lock.
func (t *Table[T]) Touch(index uint32) { t.changed.Add(index) }

// Drain appends the indices of the items touched since the previous Drain. It is called twice in
// each round (see replica.Collection), and appends nothing in the second call, in which last is true.
func (t *Table[T]) Drain(indices []uint32, last bool) []uint32 {
	if last {
		return indices
	}
	t.Lock()
	defer t.Unlock()
	return t.changed.Drain(indices, 0)
}

// Scan appends up to max indices, starting at from. It also returns the index to continue from, or
// 0 if there are no more.
func (t *Table[T]) Scan(from uint32, indices []uint32, max int) ([]uint32, uint32) {
	t.RLock()
	defer t.RUnlock()
	for index := from; int(index) < len(t.All); index++ {
		if index == 0 {
			continue
		}
		max--
		if max < 0 {
			return indices, index
		}
		indices = append(indices, index)
	}
	return indices, 0
}

// Lead calls add for the item at each index in indices, until add returns false. It returns the
// number of indices consumed before that, including those that have no item.
func (t *Table[T]) Lead(indices []uint32, add func(item *T) bool) (covered int) {
	t.RLock()
	defer t.RUnlock()
	for _, index := range indices {
		if index > 0 && int(index) < len(t.All) && !add(t.All[index]) {
			break
		}
		covered++
	}
	return covered
}

// Walk calls f for every item under the read lock. It releases the lock after every atOnce items,
// so that writers do not wait long.
func (t *Table[T]) Walk(f func(index uint32, item *T)) {
	for from, more := 1, true; more; from += atOnce {
		t.RLock()
		end := min(from+atOnce, len(t.All))
		for index := from; index < end; index++ {
			f(uint32(index), t.All[index])
		}
		more = end < len(t.All)
		t.RUnlock()
	}
}
