// Package varint reads and writes the formats that consist of varints, and of byte strings that
// follow their length: gossip frames, the cells of sliding windows, and the data of strict limits.
package varint

import (
	"encoding/binary"
	"math"
)

// Append appends unsigned varints.
func Append(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

// AppendBytes appends a length and that many bytes.
func AppendBytes[T ~string | ~[]byte](b []byte, value T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(value))), value...)
}

// Reader decodes values from the front of a slice. After the first failure, it has no bytes left,
// and its methods return zero values.
type Reader struct {
	rest   []byte
	failed bool
}

// NewReader returns a Reader whose results point into b.
func NewReader(b []byte) Reader { return Reader{rest: b} }

// Failed reports whether a value was missing or malformed, or a requirement was not met.
func (r *Reader) Failed() bool { return r.failed }

// Len returns the number of unread bytes.
func (r *Reader) Len() int { return len(r.rest) }

// Require makes the Reader fail unless ok is true, and returns ok.
func (r *Reader) Require(ok bool) bool {
	if !ok {
		r.rest, r.failed = nil, true
	}
	return ok
}

// Uint reads an unsigned varint.
func (r *Reader) Uint() uint64 { return r.UpTo(math.MaxUint64) }

// UpTo is Uint with a maximum. It rejects an encoding with padding, which Append never writes.
func (r *Reader) UpTo(most uint64) uint64 {
	v, n := binary.Uvarint(r.rest)
	isPadded := n > 1 && r.rest[n-1] == 0
	if !r.Require(n > 0 && !isPadded && v <= most) {
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// Count reads the length of a list whose items take at least a byte each.
func (r *Reader) Count() int { return r.CountUpTo(math.MaxInt) }

// CountUpTo is Count with a maximum.
func (r *Reader) CountUpTo(most int) int {
	n := int(r.UpTo(uint64(most)))
	if !r.Require(n <= len(r.rest)) {
		return 0
	}
	return n
}

// Take reads n bytes.
func (r *Reader) Take(n int) (b []byte) {
	if r.Require(n <= len(r.rest)) {
		b, r.rest = r.rest[:n:n], r.rest[n:]
	}
	return b
}

// Bytes reads what AppendBytes has written.
func (r *Reader) Bytes() []byte { return r.Take(r.Count()) }

// Rest returns the unread bytes, and leaves them unread.
func (r *Reader) Rest() []byte { return r.rest }
