package limit

import "sync/atomic"

// Derived is what a caller makes of each limit in force, such as headers that never change. It is kept with the limit.
type Derived[T any] struct{ derive func(*Limit) T }

// NewDerived makes values by derive, each when it is first asked for.
func NewDerived[T any](derive func(*Limit) T) *Derived[T] { return &Derived[T]{derive} }

// derivedValues is a list that only grows. A limit has one value for each front end, so a search is faster than a map.
type derivedValues struct{ first atomic.Pointer[derivedValue] }

type derivedValue struct {
	of, value any // *Derived[T] and *T
	next      *derivedValue
}

// Of is what was made of a limit.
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
