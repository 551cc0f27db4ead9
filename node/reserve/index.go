package reserve

import (
	"hash/maphash"
	"iter"
	"slices"
)

// The containers of compact. They refer to values by 32-bit numbers, which are smaller than pointers, and which the garbage collector does not
// follow. Their zero values are empty.

// numbered gives each value a number above 0, and reuses those of removed values.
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
	n.values[number], n.free = zero, append(n.free, number)
}

// dictionary gives equal values the same number, and keeps each until it has been removed as often as it was added.
type dictionary[T comparable] struct {
	numbers map[T]uint32
	entries numbered[entry[T]]
}

type entry[T any] struct {
	value T
	uses  int
}

func (d *dictionary[T]) add(v T) uint32 {
	number := d.numbers[v]
	if number == 0 {
		if d.numbers == nil {
			d.numbers = map[T]uint32{}
		}
		number = d.entries.add(entry[T]{value: v})
		d.numbers[v] = number
	}
	d.entries.values[number].uses++
	return number
}

func (d *dictionary[T]) at(number uint32) *T { return &d.entries.values[number].value }

func (d *dictionary[T]) remove(number uint32) {
	e := &d.entries.values[number]
	if e.uses--; e.uses == 0 {
		delete(d.numbers, e.value)
		d.entries.remove(number)
	}
}

// index is a multimap from hashes to numbers above 0. It keeps only a 32-bit tag of each hash, so callers must check what it returns.
type index struct {
	first map[uint32]uint32
	more  map[uint32][]uint32
}

// tagSeed keeps callers from choosing idempotency keys with the same tag.
var tagSeed = maphash.MakeSeed()

func tagOf(h hash) uint32 { return uint32(maphash.Bytes(tagSeed, h[:])) }

func (x *index) add(h hash, number uint32) {
	if x.first == nil {
		x.first, x.more = map[uint32]uint32{}, map[uint32][]uint32{}
	}
	if tag := tagOf(h); x.first[tag] == 0 {
		x.first[tag] = number
	} else {
		x.more[tag] = append(x.more[tag], number)
	}
}

// remove undoes one add.
func (x *index) remove(h hash, number uint32) {
	tag := tagOf(h)
	more := x.more[tag]
	if len(more) == 0 {
		delete(x.first, tag)
		return
	}
	i := slices.Index(more, number)
	if i < 0 {
		i, x.first[tag] = 0, more[0]
	}
	if x.more[tag] = slices.Delete(more, i, i+1); len(more) == 1 {
		delete(x.more, tag)
	}
}

func (x *index) candidates(h hash) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		tag := tagOf(h)
		if first := x.first[tag]; first == 0 || !yield(first) {
			return
		}
		for _, number := range x.more[tag] {
			if !yield(number) {
				return
			}
		}
	}
}
