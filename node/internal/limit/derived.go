package limit

import "sync/atomic"

// Derived caches a value that is computed from a Limit, such as response headers that never change.
// The value is stored in the Limit, so it is discarded with it.
type Derived[T any] struct{ derive func(*Limit) T }

// NewDerived returns a Derived that calls derive the first time a limit's value is needed.
func NewDerived[T any](derive func(*Limit) T) *Derived[T] { return &Derived[T]{derive} }

// derivedValues is a lock-free linked list that only grows. A limit has one value for each front
// end, so a linear search is faster than a map.
type derivedValues struct{ first atomic.Pointer[derivedValue] }

type derivedValue struct {
	of, value any // *Derived[T] and *T
	next      *derivedValue
}

// Of returns the value for l, and computes it on first use. For a limit in a caller-supplied size,
// it computes the value on every call.
func (d *Derived[T]) Of(l *Limit) *T {
	if l.derived == nil {
		return new(d.derive(l))
	}
	for {
		first := l.derived.first.Load()
		for v := first; v != nil; v = v.next {
			if of, _ := v.of.(*Derived[T]); of == d {
				return v.value.(*T)
			}
		}
		l.derived.first.CompareAndSwap(first, &derivedValue{d, new(d.derive(l)), first})
	}
}
