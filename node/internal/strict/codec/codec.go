// Package codec reads and writes the varints and byte strings of the messages and files of strict
// limits.
package codec

import (
	"encoding/binary"
	"errors"
)

var ErrMalformed = errors.New("strict: malformed message")

// Writer appends unsigned varints, and byte strings after their length.
type Writer []byte

func (w Writer) Uint(values ...uint64) Writer {
	for _, n := range values {
		w = binary.AppendUvarint(w, n)
	}
	return w
}

func (w Writer) Int(n int64) Writer { return binary.AppendVarint(w, n) }

func (w Writer) Bytes(b []byte) Writer { return append(w.Uint(uint64(len(b))), b...) }

func (w Writer) String(s string) Writer { return append(w.Uint(uint64(len(s))), s...) }

func (w Writer) List(items [][]byte) Writer {
	w = w.Uint(uint64(len(items)))
	for _, item := range items {
		w = w.Bytes(item)
	}
	return w
}

// Sums appends checksums as fixed 8-byte values, because varints would be longer.
func (w Writer) Sums(values []uint64) Writer {
	w = w.Uint(uint64(8 * len(values)))
	for _, n := range values {
		w = binary.BigEndian.AppendUint64(w, n)
	}
	return w
}

// Flags packs booleans into one number, the first in the lowest bit.
func (w Writer) Flags(values ...*bool) Writer {
	var bits uint64
	for i, on := range values {
		if *on {
			bits |= 1 << i
		}
	}
	return w.Uint(bits)
}

// Reader decodes what a Writer has encoded. After a malformed value, its methods return zero values
// and Err returns ErrMalformed. Bytes after the last value are ignored, so that later versions can
// add fields.
type Reader struct {
	b   []byte
	err error
}

// NewReader returns a Reader whose results point into b.
func NewReader(b []byte) *Reader { return &Reader{b: b} }

// Err returns ErrMalformed if a value could not be read.
func (r *Reader) Err() error { return r.err }

// Rest returns the unread bytes.
func (r *Reader) Rest() []byte { return r.b }

func (r *Reader) Fail() { r.b, r.err = nil, ErrMalformed }

func (r *Reader) Uint() uint64 {
	n, size := binary.Uvarint(r.b)
	if size <= 0 {
		r.Fail()
		return 0
	}
	r.b = r.b[size:]
	return n
}

func (r *Reader) Int() int64 {
	n := r.Uint()
	return int64(n>>1) ^ -int64(n&1)
}

// UpTo reads a number that must not exceed most.
func (r *Reader) UpTo(most uint64) uint64 {
	n := r.Uint()
	if n > most {
		r.Fail()
		return 0
	}
	return n
}

// Count reads the length of a list whose items take at least a byte each.
func (r *Reader) Count() int {
	n := r.Uint()
	if n > uint64(len(r.b)) {
		r.Fail()
		return 0
	}
	return int(n)
}

func (r *Reader) Bytes() []byte {
	n := r.Count()
	b := r.b[:n:n]
	r.b = r.b[n:]
	return b
}

func (r *Reader) List() [][]byte {
	items := make([][]byte, r.Count())
	for i := range items {
		items[i] = r.Bytes()
	}
	return items
}

func (r *Reader) Sums() []uint64 {
	b := r.Bytes()
	if len(b) == 0 || len(b)%8 != 0 {
		r.Fail()
		return nil
	}
	values := make([]uint64, len(b)/8)
	for i := range values {
		values[i] = binary.BigEndian.Uint64(b[8*i:])
	}
	return values
}

func (r *Reader) Flags(values ...*bool) {
	bits := r.Uint()
	for i, on := range values {
		*on = bits>>i&1 == 1
	}
}
