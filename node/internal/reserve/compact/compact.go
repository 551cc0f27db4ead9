// Package compact stores finished records of reservations in little memory, and finds them by their
// IDs.
//
// A call is the records, or parts, of one request or reservation that count against the same
// budget. It is encoded as one string, which never leaves this process. Numbers are signed varints,
// and a text is a length followed by its bytes:
//
//	call: ┌ family 20 │ budget 1 │ time │ key: text │ parts… ┐
//	part: ┌ place │ shape# │ body: text ┐
//
// The caller encodes each body, and gives each part a unique number, its place.
package compact

import (
	"encoding/binary"
	"iter"
	"slices"
)

// Calls holds calls under numbers above 0. The zero value is empty. It has no lock.
type Calls[F comparable] struct {
	calls  numbered[string]
	index  index // finds calls by the hash of their family, and by the hash of each part
	shapes dictionary[Shape[F]]
	call   []byte // reused by Add
}

// Hash is the start of an ID, which the attempts of a request share.
type Hash = [12]byte

// Shape holds the fields that many records have in common. Each distinct shape is stored once.
type Shape[F comparable] struct {
	Fields F
	Mask   Hash // the record's ID xor the ID that the client has
}

// Header is a call whose parts are still encoded.
type Header struct {
	Number uint32   // 0: the call is not stored yet
	Family [20]byte // the start of the ID that the client has
	Budget int
	Time   int64 // the base to which the times of the parts are relative
	Key    string
	parts  Cursor
}

// Add stores a part, and returns the number of its call. h is either new, or the result of Find
// since the last change.
func (c *Calls[F]) Add(h *Header, place uint32, s *Shape[F], body []byte) uint32 {
	number := h.Number
	if number == 0 {
		number = c.calls.add("")
		c.index.add(Hash(h.Family[:]), number)
		c.call = append(append(c.call[:0], h.Family[:]...), byte(h.Budget))
		c.call = AppendText(binary.AppendVarint(c.call, h.Time), h.Key)
	} else {
		c.call = append(c.call[:0], c.calls.values[number]...)
	}
	if s.Mask != (Hash{}) { // otherwise the record's ID starts like the call's, which is indexed already
		c.index.add(Xor(Hash(h.Family[:]), s.Mask), number)
	}
	c.call = binary.AppendVarint(c.call, int64(place))
	c.call = binary.AppendVarint(c.call, int64(c.shapes.add(s)))
	c.call = AppendText(c.call, body)
	c.calls.values[number] = string(c.call)
	return number
}

// Read returns a part, which must exist. The shape is valid until the next change.
func (c *Calls[F]) Read(number, place uint32) (h Header, s *Shape[F], body Cursor) {
	h = c.header(number)
	p := h.part(place)
	return h, c.shapes.at(p.shape), p.body
}

// Remove removes the part that Read has just returned with h. Removing a call's last part removes
// the call.
func (c *Calls[F]) Remove(h *Header, place uint32) (wasLast bool) {
	p := h.part(place)
	if mask := c.shapes.at(p.shape).Mask; mask != (Hash{}) {
		c.index.remove(Xor(Hash(h.Family[:]), mask), h.Number)
	}
	c.shapes.remove(p.shape)
	if p.size < len(h.parts) { // the call has other parts
		call := c.calls.values[h.Number]
		end := len(call) - p.after
		c.calls.values[h.Number] = call[:end-p.size] + call[end:]
		return false
	}
	c.calls.remove(h.Number)
	c.index.remove(Hash(h.Family[:]), h.Number)
	return true
}

// Find returns a call, or a new header without parts.
func (c *Calls[F]) Find(family [20]byte, budget int) Header {
	for number := range c.index.candidates(Hash(family[:])) {
		if h := c.header(number); h.Family == family && h.Budget == budget {
			return h
		}
	}
	return Header{Family: family, Budget: budget}
}

// Attempts returns the places of the records whose IDs start with the given hash.
func (c *Calls[F]) Attempts(of Hash) (places []uint32) {
	for number := range c.index.candidates(of) {
		h := c.header(number)
		mask := Xor(Hash(h.Family[:]), of)
		for p := range h.each() {
			if c.shapes.at(p.shape).Mask == mask && !slices.Contains(places, p.place) {
				places = append(places, p.place)
			}
		}
	}
	slices.Sort(places) // for a deterministic result, because the index's order depends on a random seed
	return places
}

func (c *Calls[F]) header(number uint32) (h Header) {
	call := Cursor(c.calls.values[number])
	h.Number = number
	copy(h.Family[:], call.Next(len(h.Family)))
	h.Budget = int(call.Next(1)[0])
	h.Time = call.Number()
	h.Key = call.Text()
	h.parts = call
	return h
}

// Places returns the places of the call's parts.
func (h *Header) Places() (places []uint32) {
	for p := range h.each() {
		places = append(places, p.place)
	}
	return places
}

func (h *Header) part(place uint32) part {
	for p := range h.each() {
		if p.place == place {
			return p
		}
	}
	panic("compact: a call lacks one of its parts")
}

type part struct {
	place, shape uint32
	body         Cursor
	size, after  int // bytes of the part, and of those that follow it
}

func (h *Header) each() iter.Seq[part] {
	return func(yield func(part) bool) {
		for rest := h.parts; rest != ""; {
			before := len(rest)
			p := part{place: uint32(rest.Number()), shape: uint32(rest.Number()), body: Cursor(rest.Text())}
			p.size, p.after = before-len(rest), len(rest)
			if !yield(p) {
				return
			}
		}
	}
}

// Xor returns the bitwise difference of two hashes.
func Xor(a, b Hash) Hash {
	e := binary.LittleEndian
	e.PutUint64(a[:], e.Uint64(a[:])^e.Uint64(b[:]))
	e.PutUint32(a[8:], e.Uint32(a[8:])^e.Uint32(b[8:]))
	return a
}

// AppendText appends what Cursor.Text reads.
func AppendText[T string | []byte](b []byte, text T) []byte {
	return append(binary.AppendVarint(b, int64(len(text))), text...)
}

// Cursor is the unread remainder of a string that Calls.Add has encoded.
type Cursor string

// Next reads n bytes.
func (c *Cursor) Next(n int) string {
	s := string(*c)
	*c = Cursor(s[n:])
	return s[:n]
}

// Number reads a signed varint.
func (c *Cursor) Number() int64 {
	n, size := binary.Varint([]byte(*c)) // the conversion copies nothing, because Varint only reads
	*c = (*c)[size:]
	return n
}

// Text reads a length and that many bytes.
func (c *Cursor) Text() string { return c.Next(int(c.Number())) }
