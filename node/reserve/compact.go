package reserve

import (
	"encoding/binary"
	"iter"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/limiter"
)

// compact holds the frozen records, which are finished and stored in less memory (see freeze.go). A call is the records, or parts, of one request
// or reservation that count against the same budget. It is encoded as one string, which never leaves this process. Numbers are signed varints, and a
// text is a length followed by its bytes:
//
//	call: ┌ family 20 │ budget 1 │ time │ key: text │ parts… ┐
//	part: ┌ place │ shape# │ body: text ┐
//	body: ┌ check 4 │ bytes shared with the call's key │ rest of the key: text │ used │ numbers… │ P and N of each slot │ split ┐
//
// The zero value is empty.
type compact struct {
	calls  numbered[string]
	index  index // finds calls by the hash of their family, and by the hash of each part
	shapes dictionary[shape]
	counts [budgets]struct{ calls, parts int }

	call, body []byte // reused by add
	writers    string // writers of the last shape, which the next shape usually shares
}

// hash is the start of an ID, which the attempts of a request share.
type hash = [12]byte

// shape holds the fields that many records have in common. Each distinct shape is stored once.
type shape struct {
	limitName, node    string
	writers            string // the writer IDs of the nodes that have moved tokens for the record, 8 bytes each
	limit              *limiter.Limit
	mask               hash // the record's ID xor the ID that the client has
	request            reservations.Request
	apart, void, fresh bool
}

// numbers returns pointers to the fields that a frozen record stores as plain numbers.
func (rec *reservation) numbers() [6]*int64 {
	refunds := rec.refunds.Fields()
	return [...]*int64{&rec.Cost, &rec.keptUntil, refunds[0], refunds[1], refunds[2], refunds[3]}
}

// add stores a settled record, and returns the number of its call.
func (c *compact) add(rec *reservation) uint32 {
	budget := rec.budget()
	f := rec.family
	if !rec.linked {
		f = family(rec.ID[:])
	}
	number := c.findCall(f, budget)
	h := header{time: rec.changed, key: rec.Key}
	if number == 0 {
		number = c.calls.add("")
		c.index.add(hash(f[:]), number)
		c.counts[budget].calls++
		c.call = append(append(c.call[:0], f[:]...), byte(budget))
		c.call = appendText(binary.AppendVarint(c.call, h.time), h.key)
	} else {
		h = c.header(number)
		c.call = append(c.call[:0], c.calls.values[number]...)
	}
	if rec.inFamilies() { // otherwise the record's ID starts like the call's, which is indexed already
		c.index.add(hash(rec.ID[:]), number)
	}
	c.counts[budget].parts++
	c.body = appendBody(c.body[:0], rec, &h)
	shapeNumber := c.shapes.add(c.shapeOf(rec, f))
	c.call = binary.AppendVarint(c.call, int64(rec.place))
	c.call = binary.AppendVarint(c.call, int64(shapeNumber))
	c.call = appendText(c.call, c.body)
	c.calls.values[number] = string(c.call)
	return number
}

func (c *compact) shapeOf(rec *reservation, f family) shape {
	writers := make([]byte, 0, 64)
	for _, slot := range rec.Account() {
		writers = binary.LittleEndian.AppendUint64(writers, uint64(slot.Writer))
	}
	if c.writers != string(writers) {
		c.writers = string(writers)
	}
	return shape{limitName: rec.Limit, node: rec.Node, writers: c.writers, limit: rec.limit,
		mask: xor(hash(rec.ID[:]), hash(f[:])), request: rec.Request, apart: rec.Apart, void: rec.Void, fresh: rec.fresh}
}

func appendBody(b []byte, rec *reservation, h *header) []byte {
	shared := 0
	for shared < min(len(rec.Key), len(h.key)) && rec.Key[shared] == h.key[shared] {
		shared++
	}
	b = append(b, rec.ID[len(family{}):]...)
	b = appendText(binary.AppendVarint(b, int64(shared)), rec.Key[shared:])
	used, _ := rec.Used()
	for _, v := range [...]int64{used, rec.changed - h.time, rec.linkedAt - h.time} {
		b = binary.AppendVarint(b, v)
	}
	for _, v := range rec.numbers() {
		b = binary.AppendVarint(b, *v)
	}
	for _, slot := range rec.Account() {
		b = binary.AppendVarint(binary.AppendVarint(b, slot.P), slot.N-slot.P)
	}
	return rec.Split.Append(b)
}

// read decodes one record of the call with the given number into rec, which must be empty. The parameter place is the record's index in
// Reservations.places.
func (c *compact) read(number, place uint32, rec *reservation) (header, frozenPart) {
	h := c.header(number)
	for p := range h.each() {
		if p.place == place {
			rec.decode(&h, c.shapes.at(p.shape), p.body)
			rec.place = place
			return h, p
		}
	}
	panic("reserve: a call lacks one of its parts")
}

func (rec *reservation) decode(h *header, s *shape, body cursor) {
	rec.Limit = s.limitName
	rec.Node = s.node
	rec.Apart = s.apart
	rec.Request, rec.Void = s.request, s.void
	rec.limit, rec.fresh = s.limit, s.fresh
	rec.state = reservationWaiting
	if rec.Known() {
		rec.linked, rec.family = true, h.family
		rec.state = reservationSettled
	}
	copy(rec.ID[:], h.family[:])
	copy(rec.ID[len(h.family):], body.next(4))
	*(*hash)(rec.ID[:]) = xor(hash(h.family[:]), s.mask)
	rec.Key = h.key[:body.number()] + body.text()
	rec.Settle(body.number())
	rec.changed, rec.linkedAt = h.time+body.number(), h.time+body.number()
	for _, v := range rec.numbers() {
		*v = body.number()
	}
	for writers := cursor(s.writers); writers != ""; {
		w := crdt.Writer(binary.LittleEndian.Uint64([]byte(writers.next(8))))
		p := body.number()
		rec.AddSlot(crdt.Slot{SlotID: crdt.SlotID{Writer: w}, P: p, N: p + body.number()})
	}
	if body != "" {
		rec.Split = reservations.DecodeSplit(string(body))
	}
}

// take is like the read method, and also removes the record. Removing a call's last record removes the call.
func (c *compact) take(number, place uint32, rec *reservation) {
	h, p := c.read(number, place, rec)
	c.shapes.remove(p.shape)
	c.counts[h.budget].parts--
	if rec.inFamilies() {
		c.index.remove(hash(rec.ID[:]), number)
	}
	if p.size < len(h.parts) { // the call has other parts
		call := c.calls.values[number]
		end := len(call) - p.after
		c.calls.values[number] = call[:end-p.size] + call[end:]
		return
	}
	c.calls.remove(number)
	c.index.remove(hash(h.family[:]), number)
	c.counts[h.budget].calls--
}

// findCall returns the number of a call, or 0.
func (c *compact) findCall(f family, budget int) uint32 {
	for number := range c.index.candidates(hash(f[:])) {
		if h := c.header(number); h.family == f && h.budget == budget {
			return number
		}
	}
	return 0
}

// partsOf returns the indexes in Reservations.places of a reservation's frozen records.
func (c *compact) partsOf(f family) (places []uint32) {
	if number := c.findCall(f, reservationsBudget); number != 0 {
		h := c.header(number)
		for p := range h.each() {
			places = append(places, p.place)
		}
	}
	return places
}

// attempts returns the indexes in Reservations.places of the frozen records whose IDs start with the given hash.
func (c *compact) attempts(of hash) (places []uint32) {
	for number := range c.index.candidates(of) {
		h := c.header(number)
		mask := xor(hash(h.family[:]), of)
		for p := range h.each() {
			if c.shapes.at(p.shape).mask == mask && !slices.Contains(places, p.place) {
				places = append(places, p.place)
			}
		}
	}
	slices.Sort(places) // for a deterministic result, because the index's order depends on a random seed
	return places
}

// header is a call whose parts are still encoded.
type header struct {
	family family
	budget int
	time   int64 // the base to which the times of the parts are relative
	key    string
	parts  cursor
}

func (c *compact) header(number uint32) (h header) {
	call := cursor(c.calls.values[number])
	copy(h.family[:], call.next(len(h.family)))
	h.budget = int(call.next(1)[0])
	h.time = call.number()
	h.key = call.text()
	h.parts = call
	return h
}

type frozenPart struct {
	place, shape uint32
	body         cursor
	size, after  int // bytes of the part, and of those that follow it
}

func (h *header) each() iter.Seq[frozenPart] {
	return func(yield func(frozenPart) bool) {
		for rest := h.parts; rest != ""; {
			before := len(rest)
			p := frozenPart{place: uint32(rest.number()), shape: uint32(rest.number()), body: cursor(rest.text())}
			p.size, p.after = before-len(rest), len(rest)
			if !yield(p) {
				return
			}
		}
	}
}

func xor(a, b hash) hash {
	e := binary.LittleEndian
	e.PutUint64(a[:], e.Uint64(a[:])^e.Uint64(b[:]))
	e.PutUint32(a[8:], e.Uint32(a[8:])^e.Uint32(b[8:]))
	return a
}

func appendText[T string | []byte](b []byte, text T) []byte {
	return append(binary.AppendVarint(b, int64(len(text))), text...)
}

// cursor is the unread remainder of a string that compact.add has encoded.
type cursor string

func (c *cursor) next(n int) string {
	s := string(*c)
	*c = cursor(s[n:])
	return s[:n]
}

func (c *cursor) number() int64 {
	s, zigzag := *c, uint64(0)
	for i := 0; ; i++ {
		zigzag |= uint64(s[i]&0x7f) << (7 * i & 63)
		if s[i] < 0x80 {
			*c = (*c)[i+1:]
			return int64(zigzag>>1) ^ -int64(zigzag&1)
		}
	}
}

func (c *cursor) text() string { return c.next(int(c.number())) }
