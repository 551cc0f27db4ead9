package protocol

import "encoding/binary"

// reader decodes values from the front of b. Once a value is missing or malformed, bad is set and
// stays set.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) take(n int) []byte {
	if r.bad || n > len(r.b) {
		r.bad = true
		return nil
	}
	v := r.b[:n:n]
	r.b = r.b[n:]
	return v
}

// uint reads a big-endian integer that is the given number of bytes long.
func (r *reader) uint(bytes int) (v uint64) {
	for _, b := range r.take(bytes) {
		v = v<<8 | uint64(b)
	}
	return v
}

// uvarint reads a uvarint, and rejects encodings that are longer than necessary.
func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if r.bad || n <= 0 || n > 1 && r.b[n-1] == 0 {
		r.bad = true
		return 0
	}
	r.b = r.b[n:]
	return v
}

// count reads a uvarint that must exceed neither max nor the number of bytes left.
func (r *reader) count(max int) int {
	n := r.uvarint()
	if n > uint64(max) || n > uint64(len(r.b)) {
		r.bad = true
		return 0
	}
	return int(n)
}

func (r *reader) bytes(max int) []byte { return r.take(r.count(max)) }

// rest consumes and returns all remaining bytes. If there are none, the result is empty but not nil.
func (r *reader) rest() []byte { return r.take(len(r.b)) }

func appendBytes[T ~string | ~[]byte](b []byte, s T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}
