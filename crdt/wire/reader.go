// Package wire implements the encoding that the binary formats of this module share. A message is a
// sequence of msgpack values, each in its shortest form, with dictionaries in the order of first
// use. Any content therefore has exactly one encoding, and decoders reject all others.
package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// Reader reads msgpack values, and refuses those that are out of bounds or not in their shortest
// form. After an error, all methods return zero values. Bytes that it returns are part of the
// source. It allocates nothing, and is three times as fast as msgpack's own decoder with a check of
// the form after each value.
type Reader struct {
	src []byte
	at  int // offset of the next byte in src; reslicing src instead would cost a GC write barrier for each byte
	err error
}

// NewReader makes a reader of b, which must not change while it is read.
func NewReader(b []byte) Reader { return Reader{src: b} }

// Err returns the first error.
func (r *Reader) Err() error { return r.err }

// Left returns how many bytes are left.
func (r *Reader) Left() int { return len(r.src) - r.at }

// Fail records the given reason as the reader's error, unless it already has one.
func (r *Reader) Fail(why string) {
	if r.err == nil {
		r.err = errors.New(why)
	}
}

var errShort = errors.New("message too short")

// next returns the next n bytes.
func (r *Reader) next(n int) []byte {
	if r.err == nil && r.Left() < n {
		r.err = errShort
	}
	if r.err != nil {
		return nil
	}
	r.at += n
	return r.src[r.at-n : r.at : r.at]
}

// Format reads a format number, and fails unless it equals want.
func (r *Reader) Format(want uint64) {
	if f := r.Uint(255); f != want {
		r.Fail(fmt.Sprintf("format %d, want %d", f, want))
	}
}

// code returns the first byte of a value.
func (r *Reader) code() byte {
	if r.err == nil && r.at < len(r.src) {
		r.at++
		return r.src[r.at-1]
	}
	if r.err == nil {
		r.err = errShort
	}
	return 0
}

// number reads a big-endian integer of 1, 2, 4 or 8 bytes. It fails if the value is below the
// parameter least, because it then has a shorter encoding.
func (r *Reader) number(size int, least uint64) (v uint64) {
	b := r.next(size)
	if b == nil {
		return 0
	}
	switch size {
	case 1:
		v = uint64(b[0])
	case 2:
		v = uint64(binary.BigEndian.Uint16(b))
	case 4:
		v = uint64(binary.BigEndian.Uint32(b))
	case 8:
		v = binary.BigEndian.Uint64(b)
	}
	if v < least {
		r.Fail("not in its shortest form")
	}
	return v
}

// Uint reads an integer in the range [0, most].
func (r *Reader) Uint(most uint64) uint64 {
	if r.err == nil && r.at < len(r.src) {
		if v := uint64(r.src[r.at]); v <= min(most, math.MaxInt8) { // most values take one byte
			r.at++
			return v
		}
	}
	return r.uintOf(r.code(), most)
}

func (r *Reader) uintOf(code byte, most uint64) (v uint64) {
	switch {
	case code <= msgpcode.PosFixedNumHigh:
		v = uint64(code)
	case code == msgpcode.Uint8:
		v = r.number(1, 1<<7)
	case code == msgpcode.Uint16:
		v = r.number(2, 1<<8)
	case code == msgpcode.Uint32:
		v = r.number(4, 1<<16)
	case code == msgpcode.Uint64:
		v = r.number(8, 1<<32)
	default:
		r.Fail("not an integer")
	}
	return r.within(v, most)
}

func (r *Reader) within(v, most uint64) uint64 {
	if v > most {
		r.Fail("out of bounds")
	}
	if r.err != nil {
		return 0
	}
	return v
}

// Int reads an integer in the range [-most, most].
func (r *Reader) Int(most int64) int64 {
	code := r.code()
	var v, longest int64 // longest is the largest value that needs this encoding; any larger one has a shorter form
	switch {
	case code >= msgpcode.NegFixedNumLow:
		v = int64(int8(code))
	case code == msgpcode.Int8:
		v, longest = int64(int8(r.number(1, 0))), -33
	case code == msgpcode.Int16:
		v, longest = int64(int16(r.number(2, 0))), math.MinInt8-1
	case code == msgpcode.Int32:
		v, longest = int64(int32(r.number(4, 0))), math.MinInt16-1
	case code == msgpcode.Int64:
		v, longest = int64(r.number(8, 0)), math.MinInt32-1
	default:
		return int64(r.uintOf(code, uint64(most)))
	}
	if v > longest {
		r.Fail("not in its shortest form")
	}
	if v < -most {
		r.Fail("out of bounds")
	}
	if r.err != nil {
		return 0
	}
	return v
}

// Array reads the length of an array, and fails if it exceeds the parameter most. The caller reads
// the elements next.
func (r *Reader) Array(most int) int {
	var n uint64
	switch code := r.code(); {
	case msgpcode.IsFixedArray(code):
		n = uint64(code & msgpcode.FixedArrayMask)
	case code == msgpcode.Array16:
		n = r.number(2, 16)
	case code == msgpcode.Array32:
		n = r.number(4, 1<<16)
	default:
		r.Fail("not an array")
	}
	return int(r.within(n, uint64(most)))
}

// Tuple reads the length of an array, which must be n.
func (r *Reader) Tuple(n int) {
	if r.Array(n) != n {
		r.Fail("wrong array length")
	}
}

// Null consumes the next value if it is nil, and reports whether it was.
func (r *Reader) Null() bool {
	if r.err != nil || r.Left() == 0 || r.src[r.at] != msgpcode.Nil {
		return false
	}
	r.at++
	return true
}

// String reads a string whose length in bytes is in the range [least, most].
func (r *Reader) String(least, most int) []byte {
	var n uint64
	switch code := r.code(); {
	case msgpcode.IsFixedString(code):
		n = uint64(code & msgpcode.FixedStrMask)
	case code == msgpcode.Str8:
		n = r.number(1, 32)
	case code == msgpcode.Str16:
		n = r.number(2, 1<<8)
	default:
		r.Fail("not a string")
	}
	if n < uint64(least) {
		r.Fail("out of bounds")
	}
	return r.next(int(r.within(n, uint64(most))))
}

// Bytes reads a byte string whose length is in the range [0, most].
func (r *Reader) Bytes(most int) []byte {
	var n uint64
	switch r.code() {
	case msgpcode.Bin8:
		n = r.number(1, 0)
	case msgpcode.Bin16:
		n = r.number(2, 1<<8)
	case msgpcode.Bin32:
		n = r.number(4, 1<<16)
	default:
		r.Fail("not a byte string")
	}
	return r.next(int(r.within(n, uint64(most))))
}
