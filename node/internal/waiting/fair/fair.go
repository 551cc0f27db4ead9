// Package fair orders requests by priority, and gives the tenants of one priority equal shares of
// the cost. It has no clock, lock or goroutine.
//
// It uses self-clocked fair queueing. Each tenant has a counter. The next turn goes to the tenant
// with the smallest sum of its counter and the cost of its first item. That sum becomes the
// tenant's counter, and the starting counter of new tenants. An operation takes logarithmic time in
// the number of tenants.
package fair

import (
	"cmp"
	"container/heap"
	"slices"
	"sort"
)

const (
	Priorities   = 3
	MaxPerTenant = 1000 // the maximum number of one tenant's items with the same priority
)

// Item is a request. Its fields must not change while it is in a queue.
type Item[T any] struct {
	Value    T
	Tenant   string
	Priority int   // 0 goes first
	Cost     int64 // at least 1
	Arrival  int64 // the arrival time on any clock; it orders the items of one tenant

	turn uint64 // the sequence number of the Pop that first returned the item; 0 if none has
}

// Queue holds items. The zero value is empty.
type Queue[T any] struct {
	levels [Priorities]level[T]
	turns  uint64
}

// level holds the items of one priority.
type level[T any] struct {
	returned []*Item[T] // items that were popped and pushed again, ordered by turn
	byName   map[string]*tenant[T]
	heap     tenants[T]
	counter  int64 // counters may wrap around, so only their differences are used
}

type tenant[T any] struct {
	items   []*Item[T] // never empty
	counter int64
	index   int // in the heap
}

func (t *tenant[T]) finish() int64 { return t.counter + t.items[0].Cost }

// Push adds an item, or returns false if its tenant has too many. An item that was popped earlier
// regains its original position at the front.
func (q *Queue[T]) Push(it *Item[T]) bool {
	l := &q.levels[it.Priority]
	switch t := l.byName[it.Tenant]; {
	case it.turn != 0:
		l.returned = slices.Insert(l.returned, sort.Search(len(l.returned), func(i int) bool { return l.returned[i].turn > it.turn }), it)
	case t == nil:
		if l.byName == nil {
			l.byName = map[string]*tenant[T]{}
		}
		t = &tenant[T]{items: []*Item[T]{it}, counter: l.counter}
		l.byName[it.Tenant] = t
		heap.Push(&l.heap, t)
	case len(t.items) >= MaxPerTenant:
		return false
	default:
		t.items = slices.Insert(t.items, sort.Search(len(t.items), func(i int) bool { return t.items[i].Arrival > it.Arrival }), it)
		heap.Fix(&l.heap, t.index)
	}
	return true
}

// First returns the item whose turn it is, or nil.
func (q *Queue[T]) First() *Item[T] {
	for i := range q.levels {
		if l := &q.levels[i]; len(l.returned) > 0 {
			return l.returned[0]
		} else if len(l.heap) > 0 {
			return l.heap[0].items[0]
		}
	}
	return nil
}

// Lead returns how far the first item is from its turn: the total cost that competing queues may be
// served before it. The queue must not be empty.
func (q *Queue[T]) Lead() int64 {
	it := q.First()
	if it.turn != 0 {
		return 0
	}
	l := &q.levels[it.Priority]
	return max(0, l.heap[0].finish()-l.counter)
}

// Compare orders queues that compete for the same tokens by their first items. An empty queue is last.
func (q *Queue[T]) Compare(rival *Queue[T]) int {
	a, b := q.First(), rival.First()
	switch {
	case a == b:
		return 0
	case a == nil:
		return 1
	case b == nil:
		return -1
	}
	return cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(q.Lead(), rival.Lead()), cmp.Compare(a.Arrival, b.Arrival))
}

// Advance records that a competing queue has served an item with the given priority. lead is what
// that queue's Lead method returned for the item. This gives the tenants of all competing queues
// equal shares.
func (q *Queue[T]) Advance(priority int, lead int64) {
	if it := q.First(); it != nil && it.Priority == priority {
		q.levels[priority].counter += min(lead, q.Lead()) // capped, so that a queue that cannot use its turn does not accumulate credit
	}
}

// Pop removes the first item, and charges its tenant. The queue must not be empty.
func (q *Queue[T]) Pop() *Item[T] {
	it := q.First()
	if it.turn != 0 {
		q.Remove(it)
		return it
	}
	l := &q.levels[it.Priority]
	t := l.heap[0]
	t.counter = t.finish()
	l.counter += max(0, t.counter-l.counter)
	q.Remove(it)
	q.turns++
	it.turn = q.turns
	return it
}

// Remove removes an item that is in the queue, without charging its tenant.
func (q *Queue[T]) Remove(it *Item[T]) {
	l := &q.levels[it.Priority]
	if it.turn != 0 {
		l.returned = without(l.returned, it)
	} else if t := l.byName[it.Tenant]; len(t.items) == 1 {
		heap.Remove(&l.heap, t.index)
		delete(l.byName, it.Tenant)
	} else {
		t.items = without(t.items, it)
		heap.Fix(&l.heap, t.index)
	}
}

func without[T any](items []*Item[T], it *Item[T]) []*Item[T] {
	if i := slices.Index(items, it); i > 0 {
		return slices.Delete(items, i, i+1)
	}
	items[0] = nil
	return items[1:]
}

// tenants implements heap.Interface.
type tenants[T any] []*tenant[T]

func (h *tenants[T]) Len() int { return len(*h) }

func (h *tenants[T]) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	ahead := a.finish() - b.finish()
	return ahead < 0 || ahead == 0 && a.items[0].Arrival < b.items[0].Arrival
}

func (h *tenants[T]) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	all[i].index, all[j].index = i, j
}

func (h *tenants[T]) Push(x any) {
	t := x.(*tenant[T])
	t.index, *h = len(*h), append(*h, t)
}

func (h *tenants[T]) Pop() any {
	*h = slices.Delete(*h, len(*h)-1, len(*h))
	return nil
}
