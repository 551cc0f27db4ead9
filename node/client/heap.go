package client

import (
	"cmp"
	"container/heap"
)

// entry holds a value and its position in a minHeap. It belongs to at most one heap at a time.
type entry[T any] struct {
	position
	value T
	heap  *minHeap[T]
	index int
}

type position struct {
	rank    int     // compared first
	order   float64 // compared next
	arrival uint64  // breaks ties
}

func (a position) precedes(b position) bool {
	return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.order, b.order), cmp.Compare(a.arrival, b.arrival)) < 0
}

// remove takes the entry out of its heap, if it is in one.
func (e *entry[T]) remove() {
	if e.heap != nil {
		heap.Remove(&e.heap.entries, e.index)
		e.heap = nil
	}
}

// minHeap is a priority queue from which any entry can be removed in logarithmic time.
type minHeap[T any] struct{ entries entries[T] }

func (h *minHeap[T]) add(e *entry[T]) {
	e.heap = h
	heap.Push(&h.entries, e)
}

// first returns the smallest value, or the zero value if the heap is empty.
func (h *minHeap[T]) first() (value T) {
	if len(h.entries) == 0 {
		return value
	}
	return h.entries[0].value
}

// values returns a copy of the values, in no particular order.
func (h *minHeap[T]) values() []T {
	values := make([]T, len(h.entries))
	for i, e := range h.entries {
		values[i] = e.value
	}
	return values
}

// entries implements heap.Interface.
type entries[T any] []*entry[T]

func (s *entries[T]) Len() int { return len(*s) }

func (s *entries[T]) Less(i, j int) bool { return (*s)[i].precedes((*s)[j].position) }

func (s *entries[T]) Swap(i, j int) {
	all := *s
	all[i], all[j] = all[j], all[i]
	all[i].index, all[j].index = i, j
}

func (s *entries[T]) Push(value any) {
	e, _ := value.(*entry[T])
	e.index = len(*s)
	*s = append(*s, e)
}

func (s *entries[T]) Pop() any {
	last := len(*s) - 1
	e := (*s)[last]
	(*s)[last] = nil
	*s = (*s)[:last]
	return e
}
