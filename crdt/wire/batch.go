package wire

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/vmihailenco/msgpack/v5"
)

// Limits on the dictionaries of a batch. Decoders may accept larger ones.
const (
	MaxNames   = 1000
	MaxWriters = 4096
)

// ErrBatch is wrapped by every error that reports an invalid batch.
var ErrBatch = errors.New("crdt: invalid batch")

// Bit returns 1 for true and 0 for false. The wire formats encode booleans as integers.
func Bit(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// Dictionary numbers values in the order of their first use.
type Dictionary[V comparable] struct {
	Values []V
	used   int       // while decoding, the number of values that have been referenced
	later  map[V]int // index of the values from position maxSearched on; may have stale entries for values since removed from Values
}

// maxSearched is how many values of a dictionary are found by a linear search.
const maxSearched = 1024

// Number returns the number of a value, and adds it if it is new.
func (d *Dictionary[V]) Number(v V) uint64 {
	n := len(d.Values)
	if i := slices.Index(d.Values[:min(n, maxSearched)], v); i >= 0 {
		return uint64(i)
	}
	if n >= maxSearched {
		if n == maxSearched || d.later == nil {
			d.later = map[V]int{}
			for i := maxSearched; i < n; i++ {
				d.later[d.Values[i]] = i
			}
		}
		if i, ok := d.later[v]; ok && i < n && d.Values[i] == v {
			return uint64(i)
		}
		d.later[v] = n
	}
	d.Values = append(d.Values, v)
	return uint64(n)
}

// Load decodes a dictionary from r, calling the function read for each value. The parameter most
// limits the number of values.
func (d *Dictionary[V]) Load(r *Reader, most int, read func() V) {
	for n := r.Array(most); n > 0 && r.err == nil; n-- {
		if next := uint64(len(d.Values)); d.Number(read()) != next {
			r.Fail("duplicate name")
		}
	}
}

// Value reads the number of a value, and returns the value.
func (d *Dictionary[V]) Value(r *Reader) (v V) {
	i := d.Refer(r)
	if r.err == nil {
		v = d.Values[i]
	}
	return v
}

// Refer reads a reference to a value, and returns the value's index in Values. After an error it
// returns 0, which may be out of range.
func (d *Dictionary[V]) Refer(r *Reader) int {
	i := int(r.Uint(1 << 20))
	if r.err == nil && (i >= len(d.Values) || i > d.used) {
		r.Fail("name out of order")
	}
	if r.err != nil {
		return 0
	}
	d.used = max(d.used, i+1)
	return i
}

// Packer builds a batch: a head, and entries that refer to names and writers in the head. The zero
// value is ready.
type Packer[N comparable, W ~uint64] struct {
	Names   Dictionary[N]
	Writers Dictionary[W]
	Head    int // upper bound on the size of the head in bytes, not counting the writers

	entries int
	body    []byte
}

// Add adds the entry that the function entry appends to b. If the batch then exceeds max bytes,
// MaxNames or MaxWriters, Add removes the entry again and returns false. The first entry of a batch
// is always accepted.
func (p *Packer[N, W]) Add(max int, entry func(b []byte) []byte) bool {
	names := len(p.Names.Values)
	writers := len(p.Writers.Values)
	head := p.Head
	body := len(p.body)
	p.body = entry(p.body)
	size := p.Head + 9*len(p.Writers.Values) + len(p.body)
	if p.entries > 0 && (size > max || len(p.Writers.Values) > MaxWriters || len(p.Names.Values) > MaxNames) {
		p.Names.Values = p.Names.Values[:names]
		p.Writers.Values = p.Writers.Values[:writers]
		p.Head = head
		p.body = p.body[:body]
		return false
	}
	p.entries++
	return true
}

// Grow makes room for so many bytes of entries. Without it, a large batch leaves four times its
// size as garbage while it grows.
func (p *Packer[N, W]) Grow(bytes int) { p.body = slices.Grow(p.body, bytes) }

// Take appends the batch to dst and starts a new batch. The function head encodes the part before
// the entries. Take appends nothing if there are no entries.
func (p *Packer[N, W]) Take(dst []byte, head func(e *msgpack.Encoder)) []byte {
	if p.entries > 0 {
		var b bytes.Buffer
		head(msgpack.NewEncoder(&b))
		dst = append(append(dst, b.Bytes()...), p.body...)
	}
	p.Names.Values = p.Names.Values[:0]
	p.Writers.Values = p.Writers.Values[:0]
	p.Head = 0
	p.entries = 0
	p.body = p.body[:0]
	return dst
}

// EncodeWriters encodes the writers, which end the head.
func (p *Packer[N, W]) EncodeWriters(e *msgpack.Encoder) {
	e.EncodeArrayLen(len(p.Writers.Values))
	for _, w := range p.Writers.Values {
		e.EncodeUint(uint64(w))
	}
}

// Unpacker reads what a Packer has built.
type Unpacker[N comparable, W ~uint64] struct {
	Reader
	Names   Dictionary[N]
	Writers Dictionary[W]
	entries int
}

// Open starts to read a batch, and records an error unless it has the given format. The batch must
// not be modified while it is read.
func (u *Unpacker[N, W]) Open(batch []byte, format uint64) {
	*u = Unpacker[N, W]{Reader: NewReader(batch), Names: Dictionary[N]{Values: u.Names.Values[:0]}, Writers: Dictionary[W]{Values: u.Writers.Values[:0]}}
	u.Format(format)
}

// BatchErr returns the first decoding error, wrapped in ErrBatch, or nil. The parameter values
// names the batch's content in the error message.
func (u *Unpacker[N, W]) BatchErr(values string) error {
	if u.err == nil {
		return nil
	}
	return fmt.Errorf("%w of %s: %w", ErrBatch, values, u.err)
}

// LoadWriters reads the writers, which end the head.
func (u *Unpacker[N, W]) LoadWriters() {
	u.Writers.Load(&u.Reader, MaxWriters, func() W { return W(u.Uint(1<<64 - 1)) })
}

// Writer reads a reference to a writer.
func (u *Unpacker[N, W]) Writer() W { return u.Writers.Value(&u.Reader) }

// Name reads a reference to a name.
func (u *Unpacker[N, W]) Name() N { return u.Names.Value(&u.Reader) }

// More reports whether there is another entry. At the end, it checks that there was one, and that
// all names were used.
func (u *Unpacker[N, W]) More() bool {
	switch {
	case u.err != nil:
		return false
	case u.Left() > 0:
		u.entries++
		return true
	case u.entries == 0:
		u.Fail("empty batch")
	case u.Names.used < len(u.Names.Values) || u.Writers.used < len(u.Writers.Values):
		u.Fail("unused names")
	}
	return false
}
