package reserve

import (
	"encoding/binary"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve/compact"
)

// frozenRecords holds the records that are finished and stored in less memory (see freeze.go). Each
// is a part of package compact, with this body:
//
//	┌ check 4 │ bytes shared with the call's key │ rest of the key: text │ used │ numbers… │ P and N of each slot │ split ┐
//
// The zero value is empty.
type frozenRecords struct {
	calls  compact.Calls[shape]
	counts [budgets]struct{ calls, parts int }

	body    []byte // reused by add
	writers string // writers of the last shape, which the next shape usually shares
}

type hash = compact.Hash

// shape holds the fields that many records have in common.
type shape struct {
	limitName, node    string
	writers            string // the writer IDs of the nodes that have moved tokens for the record, 8 bytes each
	limit              *limiter.Limit
	request            reservations.Request
	apart, void, fresh bool
}

// numbers returns pointers to the fields that a frozen record stores as plain numbers.
func (rec *reservation) numbers() [6]*int64 {
	refunds := rec.refunds.Fields()
	return [...]*int64{&rec.Cost, &rec.keptUntil, refunds[0], refunds[1], refunds[2], refunds[3]}
}

// add stores a settled record, and returns the number of its call.
func (c *frozenRecords) add(rec *reservation) uint32 {
	budget := rec.budget()
	f := rec.family
	if !rec.linked {
		f = family(rec.ID[:])
	}
	h := c.calls.Find(f, budget)
	if h.Number == 0 {
		h.Time, h.Key = rec.changed, rec.Key
		c.counts[budget].calls++
	}
	c.counts[budget].parts++
	c.body = appendBody(c.body[:0], rec, &h)
	return c.calls.Add(&h, rec.place, &compact.Shape[shape]{Fields: c.shapeOf(rec), Mask: compact.Xor(hash(rec.ID[:]), hash(f[:]))}, c.body)
}

func (c *frozenRecords) shapeOf(rec *reservation) shape {
	writers := make([]byte, 0, 64)
	for _, slot := range rec.Account() {
		writers = binary.LittleEndian.AppendUint64(writers, uint64(slot.Writer))
	}
	if c.writers != string(writers) {
		c.writers = string(writers)
	}
	return shape{limitName: rec.Limit, node: rec.Node, writers: c.writers, limit: rec.limit,
		request: rec.Request, apart: rec.Apart, void: rec.Void, fresh: rec.fresh}
}

func appendBody(b []byte, rec *reservation, h *compact.Header) []byte {
	shared := 0
	for shared < min(len(rec.Key), len(h.Key)) && rec.Key[shared] == h.Key[shared] {
		shared++
	}
	b = append(b, rec.ID[len(family{}):]...)
	b = compact.AppendText(binary.AppendVarint(b, int64(shared)), rec.Key[shared:])
	used, _ := rec.Used()
	for _, v := range [...]int64{used, rec.changed - h.Time, rec.linkedAt - h.Time} {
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

// read decodes one record of the call with the given number into rec, which must be empty. The
// parameter place is the record's index in Reservations.places.
func (c *frozenRecords) read(number, place uint32, rec *reservation) compact.Header {
	h, shared, body := c.calls.Read(number, place)
	s := &shared.Fields
	rec.place = place
	rec.Limit = s.limitName
	rec.Node = s.node
	rec.Apart = s.apart
	rec.Request, rec.Void = s.request, s.void
	rec.limit, rec.fresh = s.limit, s.fresh
	rec.state = reservationWaiting
	if rec.Known() {
		rec.linked, rec.family = true, h.Family
		rec.state = reservationSettled
	}
	copy(rec.ID[:], h.Family[:])
	copy(rec.ID[len(h.Family):], body.Next(4))
	*(*hash)(rec.ID[:]) = compact.Xor(hash(h.Family[:]), shared.Mask)
	rec.Key = h.Key[:body.Number()] + body.Text()
	rec.Settle(body.Number())
	rec.changed, rec.linkedAt = h.Time+body.Number(), h.Time+body.Number()
	for _, v := range rec.numbers() {
		*v = body.Number()
	}
	for writers := compact.Cursor(s.writers); writers != ""; {
		w := crdt.Writer(binary.LittleEndian.Uint64([]byte(writers.Next(8))))
		p := body.Number()
		rec.AddSlot(crdt.Slot{SlotID: crdt.SlotID{Writer: w}, P: p, N: p + body.Number()})
	}
	if body != "" {
		rec.Split = reservations.DecodeSplit(string(body))
	}
	return h
}

// take is like the read method, and also removes the record. Removing a call's last record removes
// the call.
func (c *frozenRecords) take(number, place uint32, rec *reservation) {
	h := c.read(number, place, rec)
	c.counts[h.Budget].parts--
	if c.calls.Remove(&h, place) {
		c.counts[h.Budget].calls--
	}
}

// partsOf returns the indexes in Reservations.places of a reservation's frozen records.
func (c *frozenRecords) partsOf(f family) []uint32 {
	h := c.calls.Find(f, reservationsBudget)
	return h.Places()
}

// attempts returns the indexes in Reservations.places of the frozen records whose IDs start with
// the given hash.
func (c *frozenRecords) attempts(of hash) []uint32 { return c.calls.Attempts(of) }
