package strict

import (
	"encoding/binary"
	"errors"
)

var errMalformed = errors.New("strict: malformed message")

// writer appends unsigned varints, and byte strings after their length.
type writer []byte

func (w writer) uint(values ...uint64) writer {
	for _, n := range values {
		w = binary.AppendUvarint(w, n)
	}
	return w
}

func (w writer) int(n int64) writer { return binary.AppendVarint(w, n) }

func (w writer) bytes(b []byte) writer { return append(w.uint(uint64(len(b))), b...) }

func (w writer) string(s string) writer { return append(w.uint(uint64(len(s))), s...) }

func (w writer) list(items [][]byte) writer {
	w = w.uint(uint64(len(items)))
	for _, item := range items {
		w = w.bytes(item)
	}
	return w
}

// sums appends checksums, which varints would make longer.
func (w writer) sums(values []uint64) writer {
	w = w.uint(uint64(8 * len(values)))
	for _, n := range values {
		w = binary.BigEndian.AppendUint64(w, n)
	}
	return w
}

// flags packs booleans into one number, the first in the lowest bit.
func (w writer) flags(values ...*bool) writer {
	var bits uint64
	for i, on := range values {
		if *on {
			bits |= 1 << i
		}
	}
	return w.uint(bits)
}

// reader is the reverse of writer. After a malformed value it returns zeros, and err says so. It ignores what follows the last value, so that
// later versions can add fields.
type reader struct {
	b   []byte
	err error
}

func (r *reader) fail() { r.b, r.err = nil, errMalformed }

func (r *reader) uint() uint64 {
	n, size := binary.Uvarint(r.b)
	if size <= 0 {
		r.fail()
		return 0
	}
	r.b = r.b[size:]
	return n
}

func (r *reader) int() int64 {
	n := r.uint()
	return int64(n>>1) ^ -int64(n&1)
}

// upTo reads a number that must not exceed most.
func (r *reader) upTo(most uint64) uint64 {
	n := r.uint()
	if n > most {
		r.fail()
		return 0
	}
	return n
}

// count reads the length of a list whose items take at least a byte each.
func (r *reader) count() int {
	n := r.uint()
	if n > uint64(len(r.b)) {
		r.fail()
		return 0
	}
	return int(n)
}

func (r *reader) bytes() []byte {
	n := r.count()
	b := r.b[:n:n]
	r.b = r.b[n:]
	return b
}

func (r *reader) list() [][]byte {
	items := make([][]byte, r.count())
	for i := range items {
		items[i] = r.bytes()
	}
	return items
}

func (r *reader) sums() []uint64 {
	b := r.bytes()
	if len(b) == 0 || len(b)%8 != 0 {
		r.fail()
		return nil
	}
	values := make([]uint64, len(b)/8)
	for i := range values {
		values[i] = binary.BigEndian.Uint64(b[8*i:])
	}
	return values
}

func (r *reader) flags(values ...*bool) {
	bits := r.uint()
	for i, on := range values {
		*on = bits>>i&1 == 1
	}
}
