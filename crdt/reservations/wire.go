package reservations

import (
	"math"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/wire"
)

// A batch of reservations:
//
//	┌────────┬─ names ───┬─ writers ─┬─ entries, to the end ──────────────────────┐
//	│ format │ array of  │ array of  │ array of 2 if the estimate is not known,   │
//	│ uint 5 │ string    │ uint64    │ otherwise of 7 + 3·slots:                  │
//	│        │           │           │  id: bin 24   used + 1; 0: not settled     │
//	│        │           │           │  limit: name#  node: name#  key  cost      │
//	│        │           │           │  apart: 0 or 1   … slots …                 │
//	└────────┴───────────┴───────────┴────────────────────────────────────────────┘
//	slot: writer#  P  N, in tokens
//
// An estimate of 0 is written as described in zero_estimate.go.
//
// A batch with a Tagged record has format 9. Such an entry ends with one more element:
// an array of tag, value, tag, value…, in ascending order. Unknown tags are skipped.
const (
	format              = 5
	taggedFormat        = 9
	tagRequest, tagVoid = 1, 2
	tagSplit            = 3 // its value is binary: see Split.Append
	maxTags             = 16
	headSize            = 1 + 5 + 5 // maximum bytes of a batch's header, without names and writers

	bareEntry  = 2 // elements of an entry that has only an ID and a settlement
	wholeEntry = 7 // elements of an entry with an estimate, not counting its slots and tags
)

// Packer builds batches of reservations. The zero value is ready to use.
type Packer struct {
	batch  wire.Packer[string, crdt.Writer]
	tagged bool
}

// Add appends a reservation to the batch. If the batch would exceed max bytes, it adds nothing and
// returns false, except that the first reservation is always added. A record with neither an
// estimate nor a settlement is skipped.
func (p *Packer) Add(r *Reservation, max int) bool {
	if !r.Known() && r.used == 0 {
		return true
	}
	fits := p.batch.Add(max-headSize, func(b []byte) []byte { return p.appendEntry(b, r) })
	p.tagged = p.tagged || fits && r.Tagged()
	return fits
}

func (p *Packer) appendEntry(b []byte, r *Reservation) []byte {
	n := bareEntry
	if r.Known() {
		n = wholeEntry + 3*len(r.Account()) + int(wire.Bit(r.Tagged()))
	}
	b = wire.AppendArray(b, n)
	b = appendBinary(b, r.ID[:])
	b = wire.AppendUint(b, uint64(r.used))
	if !r.Known() {
		return b
	}
	for _, name := range []string{r.Limit, r.Node} {
		known := len(p.batch.Names.Values)
		b = wire.AppendUint(b, p.batch.Names.Number(name))
		if len(p.batch.Names.Values) > known {
			p.batch.Head += 2 + len(name)
		}
	}
	b = wire.AppendString(b, r.Key)
	b = wire.AppendUint(b, uint64(wireCost(&r.Estimate)))
	b = wire.AppendUint(b, wire.Bit(r.Apart))
	for _, s := range r.Account() {
		b = wire.AppendUint(b, p.batch.Writers.Number(s.Writer))
		b = wire.AppendUint(b, uint64(s.P))
		b = wire.AppendUint(b, uint64(s.N))
	}
	if r.Tagged() {
		b = wire.AppendArray(b, 4+2*int(wire.Bit(r.Split != nil)))
		for _, v := range [...]uint64{tagRequest, uint64(r.Request), tagVoid, wire.Bit(r.Void)} {
			b = wire.AppendUint(b, v)
		}
		if r.Split != nil {
			b = wire.AppendUint(b, tagSplit)
			b = appendBinary(b, r.Split.Append(nil))
		}
	}
	return b
}

// appendBinary appends a value of less than 64 KiB.
func appendBinary(b, value []byte) []byte {
	if len(value) <= math.MaxUint8 {
		return append(append(b, msgpcode.Bin8, byte(len(value))), value...)
	}
	return append(append(b, msgpcode.Bin16, byte(len(value)>>8), byte(len(value))), value...)
}

// Take appends the batch to dst, if it is not empty, and begins a new one.
func (p *Packer) Take(dst []byte) []byte {
	number := uint64(format)
	if p.tagged {
		number, p.tagged = taggedFormat, false
	}
	return p.batch.Take(dst, func(e *msgpack.Encoder) {
		e.EncodeUint(number)
		e.EncodeArrayLen(len(p.batch.Names.Values))
		for _, name := range p.batch.Names.Values {
			e.EncodeString(name)
		}
		p.batch.EncodeWriters(e)
	})
}

// HasKeys reports whether a batch has Tagged records, such as those of idempotency keys.
func HasKeys(batch []byte) bool { return len(batch) > 0 && batch[0] == taggedFormat }

// Each decodes a batch, and calls the callback for every reservation in it. It stops at the first
// invalid one, and returns an error.
func Each(batch []byte, each func(*Reservation)) error {
	r := reader{tagged: HasKeys(batch)}
	number := uint64(format)
	if r.tagged {
		number = taggedFormat
	}
	r.Open(batch, number)
	r.Names.Load(&r.Reader, 2*crdt.MaxLimits, func() string { return string(r.String(1, crdt.MaxName)) })
	r.LoadWriters()
	for r.More() {
		next := r.reservation()
		if r.Err() == nil {
			each(next)
		}
	}
	return r.BatchErr("reservations")
}

type reader struct {
	wire.Unpacker[string, crdt.Writer]
	tagged bool
}

func (r *reader) reservation() *Reservation {
	out := &Reservation{}
	n := r.Array(wholeEntry + 3*maxWriters + 1)
	if id := r.Bytes(len(out.ID)); len(id) == len(out.ID) {
		out.ID = ID(id)
	} else {
		r.Fail("wrong id length")
	}
	out.used = int64(r.Uint(uint64(crdt.MaxUsed) + 1))
	if n == bareEntry {
		if out.used == 0 {
			r.Fail("empty entry")
		}
		return out
	}
	slots := (n - wholeEntry) / 3
	hasTags := r.tagged && (n-wholeEntry)%3 == 1
	if r.Err() == nil && (n < wholeEntry || (n-wholeEntry)%3 != 0 && !hasTags) {
		r.Fail("wrong entry length")
	}
	out.Limit, out.Node = r.Name(), r.Name()
	out.Key = string(r.String(0, crdt.MaxKey)) // empty for an Authorization value without credentials
	out.Cost = int64(r.Uint(uint64(crdt.MaxUsed)))
	out.Apart = r.Uint(1) == 1
	if out.Cost == 0 || out.Apart == (slots > 0) {
		r.Fail("invalid estimate")
	}
	for ; slots > 0 && r.Err() == nil; slots-- {
		w := r.Writer()
		p, n := int64(r.Uint(maxMoved)), int64(r.Uint(maxMoved))
		if out.AppliedBy(w) || p|n == 0 {
			r.Fail("duplicate or empty slot")
		}
		out.account.Raise(crdt.SlotID{Writer: w}, p, n)
	}
	out.readZero()
	if hasTags {
		r.tags(out)
	}
	return out
}

func (r *reader) tags(out *Reservation) {
	n := r.Array(2 * maxTags)
	for range n / 2 {
		switch r.Uint(math.MaxUint8) {
		case tagRequest:
			out.Request = Request(r.Uint(uint64(Refund)))
		case tagVoid:
			out.Void = r.Uint(1) == 1
		case tagSplit:
			out.Split = DecodeSplit(string(r.Bytes(maxShares * (crdt.MaxName + 32))))
			if out.Split == nil {
				r.Fail("invalid split")
			}
		default:
			r.Uint(math.MaxUint64)
		}
	}
	mustBeSettled := out.Request != Reserve || out.Void
	if n%2 != 0 || !out.Tagged() || mustBeSettled && out.used == 0 {
		r.Fail("invalid request")
	}
}
