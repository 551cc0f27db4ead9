// Package items holds what most collections of node/replica consist of: items that keep their place for life.
package items

import (
	"sync"

	"github.com/openclaw/edge/node/internal/bitset"
)

// Table holds items by place. Its lock guards them, too, and is never held across I/O or a channel.
type Table[T any] struct {
	sync.RWMutex
	All     []*T       // by place; 0 is nobody's
	changed bitset.Set // places, since the last Drain
}

const atOnce = 256 // items under one lock

// Add gives an item its place. Caller holds the lock.
func (t *Table[T]) Add(item *T) (place uint32) {
	if t.All == nil {
		t.All = []*T{nil}
	}
	t.All = append(t.All, item)
	return uint32(len(t.All) - 1)
}

// Touch notes that peers are to hear of an item. Caller holds the lock.
func (t *Table[T]) Touch(place uint32) { t.changed.Add(place) }

// Drain appends the places that were touched since the last time, for the first of a round's two calls (replica.Collection).
func (t *Table[T]) Drain(places []uint32, last bool) []uint32 {
	if last {
		return places
	}
	t.Lock()
	defer t.Unlock()
	return t.changed.Drain(places, 0)
}

// Scan appends up to max places from one on, and returns where to go on; 0: there are no more.
func (t *Table[T]) Scan(from uint32, places []uint32, max int) ([]uint32, uint32) {
	t.RLock()
	defer t.RUnlock()
	for place := from; int(place) < len(t.All); place++ {
		if place == 0 {
			continue
		}
		max--
		if max < 0 {
			return places, place
		}
		places = append(places, place)
	}
	return places, 0
}

// Lead calls add for the leading items until one finds no room, and returns how many places that covers.
func (t *Table[T]) Lead(places []uint32, add func(item *T) bool) (covered int) {
	t.RLock()
	defer t.RUnlock()
	for _, place := range places {
		if place > 0 && int(place) < len(t.All) && !add(t.All[place]) {
			break
		}
		covered++
	}
	return covered
}

// Walk calls f for every item, some at a time under the lock, so that nobody waits for long.
func (t *Table[T]) Walk(f func(place uint32, item *T)) {
	for from, more := 1, true; more; from += atOnce {
		t.RLock()
		end := min(from+atOnce, len(t.All))
		for place := from; place < end; place++ {
			f(uint32(place), t.All[place])
		}
		more = end < len(t.All)
		t.RUnlock()
	}
}
