// Package codec reads and writes the varints and byte strings of the messages and files of strict
// limits.
package codec

import (
	"encoding/binary"
	"errors"

	"github.com/openclaw/edge/crdt/wire/varint"
)

var ErrMalformed = errors.New("strict: malformed message")

// Writer appends unsigned varints, and byte strings after their length.
type Writer []byte

func (w Writer) Uint(values ...uint64) Writer { return varint.Append(w, values...) }

func (w Writer) Int(n int64) Writer { return binary.AppendVarint(w, n) }

func (w Writer) Bytes(b []byte) Writer { return varint.AppendBytes(w, b) }

func (w Writer) String(s string) Writer { return varint.AppendBytes(w, s) }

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
type Reader struct{ varint.Reader }

// NewReader returns a Reader whose results point into b.
func NewReader(b []byte) *Reader { return &Reader{varint.NewReader(b)} }

// Err returns ErrMalformed if a value could not be read.
func (r *Reader) Err() error {
	if r.Failed() {
		return ErrMalformed
	}
	return nil
}

func (r *Reader) Fail() { r.Require(false) }

func (r *Reader) Int() int64 {
	n := r.Uint()
	return int64(n>>1) ^ -int64(n&1)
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
