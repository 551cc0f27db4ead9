package compact

import (
	"hash/maphash"
	"iter"
)

// This file has the containers that Calls uses. They refer to values by 32-bit numbers, which are
// smaller than pointers, and which the garbage collector does not follow. Their zero values are empty.

// numbered stores values under numbers above 0, and reuses the numbers of removed values.
type numbered[T any] struct {
	values []T
	free   []uint32
}

func (n *numbered[T]) add(v T) (number uint32) {
	if last := len(n.free) - 1; last >= 0 {
		number, n.free = n.free[last], n.free[:last]
		n.values[number] = v
		return number
	}
	if n.values == nil {
		n.values = make([]T, 1)
	}
	n.values = append(n.values, v)
	return uint32(len(n.values) - 1)
}

func (n *numbered[T]) remove(number uint32) {
	var zero T
	n.values[number] = zero
	n.free = append(n.free, number)
}

// dictionary gives equal values the same number, and keeps each until it has been removed as often
// as it was added.
type dictionary[T comparable] struct {
	numbers map[T]uint32
	entries numbered[entry[T]]
	last    uint32 // the last result of add, or 0; comparing with its value is faster than a map lookup
}

type entry[T any] struct {
	value T
	uses  int
}

func (d *dictionary[T]) add(v *T) uint32 {
	number := d.last
	if number == 0 || *d.at(number) != *v {
		number = d.numbers[*v]
	}
	if number == 0 {
		if d.numbers == nil {
			d.numbers = map[T]uint32{}
		}
		number = d.entries.add(entry[T]{value: *v})
		d.numbers[*v] = number
	}
	d.entries.values[number].uses++
	d.last = number
	return number
}

func (d *dictionary[T]) at(number uint32) *T { return &d.entries.values[number].value }

func (d *dictionary[T]) remove(number uint32) {
	e := &d.entries.values[number]
	e.uses--
	if e.uses == 0 {
		delete(d.numbers, e.value)
		d.entries.remove(number)
		d.last = 0
	}
}

// index is a multimap from hashes to numbers above 0. It keeps only a 32-bit tag of each Hash, so
// callers must check what it returns. It is split into many tables, so that growing one of them
// causes only a short pause.
type index [128]table

// table uses linear probing, so an operation usually misses the CPU's cache only once.
type table struct {
	cells []cell // at most 80% are used
	used  int
}

// cell is empty if its number is 0.
type cell struct{ tag, number uint32 }

// tagSeed keeps callers from choosing idempotency keys with the same tag.
var tagSeed = maphash.MakeSeed()

func (x *index) locate(h Hash) (t *table, tag uint32) {
	sum := maphash.Bytes(tagSeed, h[:])
	return &x[sum%uint64(len(x))], uint32(sum >> 32)
}

// home returns the cell at which the search for a tag starts.
func (t *table) home(tag uint32) int { return int(uint64(tag) * uint64(len(t.cells)) >> 32) }

func (t *table) next(i int) int {
	if i+1 == len(t.cells) {
		return 0
	}
	return i + 1
}

func (t *table) put(c cell) {
	i := t.home(c.tag)
	for t.cells[i].number != 0 {
		i = t.next(i)
	}
	t.cells[i] = c
}

func (x *index) add(h Hash, number uint32) {
	t, tag := x.locate(h)
	t.used++
	if t.used*5 > len(t.cells)*4 {
		old := t.cells
		t.cells = make([]cell, 2*t.used)
		for _, c := range old {
			if c.number != 0 {
				t.put(c)
			}
		}
	}
	t.put(cell{tag, number})
}

// remove undoes one add.
func (x *index) remove(h Hash, number uint32) {
	t, tag := x.locate(h)
	gap := t.home(tag)
	for ; t.cells[gap] != (cell{tag, number}); gap = t.next(gap) {
		if t.cells[gap].number == 0 {
			return
		}
	}
	for i := t.next(gap); t.cells[i].number != 0; i = t.next(i) {
		// Move the cell into the gap if a search for it would pass the gap. The distances are
		// unsigned, because searches wrap around.
		if uint(i-t.home(t.cells[i].tag)) >= uint(i-gap) {
			t.cells[gap], gap = t.cells[i], i
		}
	}
	t.cells[gap] = cell{}
	t.used--
}

func (x *index) candidates(h Hash) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		t, tag := x.locate(h)
		for i := t.home(tag); t.used > 0 && t.cells[i].number != 0; i = t.next(i) {
			if t.cells[i].tag == tag && !yield(t.cells[i].number) {
				return
			}
		}
	}
}
