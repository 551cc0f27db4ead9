package crdt

import (
	"encoding/binary"
	"math"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"

	"github.com/openclaw/edge/crdt/internal/sliding"
	"github.com/openclaw/edge/crdt/wire"
)

// A batch has buckets, single slots of others, and sometimes the set of limits. Names that recur are in its head:
//
//	┌────────┬──────────┬─ limits ──────────────────┬─ writers ─┬─ entries, to the end ───────┐
//	│ format │ set: bin │ array of                  │ array of  │ array of 6 + 4·slots:       │
//	│ number │ or nil   │ [name, policy, base]      │ uint64    │  limit#  key  gen           │
//	│ hash   │          │ base: a reading of the    │           │  level   mark−base          │
//	│        │          │ limit's clock             │           │  mark−touched               │
//	└────────┴──────────┴───────────────────────────┴───────────┴──────────── slots ──────────┘
//	number, hash: the edition of the set that the sender applies
//	slot: writer#  serial  P  N;  level = Filled + ΣP − ΣN: below 0 is what is used
//
// A single slot (Taken) has another length than any bucket:
//
//	┌─ array of 8 ──────────────────────────────────────────────────────────┐
//	│ limit#   key   gen   touched−base   opened: 0, 1  writer#  serial   N │
//	└───────────────────────────────────────────────────────────────────────┘
//
// The entry of a sliding window has one more element: its cells, as bin in the format of package sliding.
const (
	batchFormat = 2
	takenLen    = 8
	headSize    = 1 + 9 + 9 + 1 + 5 + 5 // without set, limits and writers, at most
)

// MaxKey is the longest key of a bucket, in bytes.
const MaxKey = 255

// Decoders accept no more than this. Encoders stay far below: a bucket is compacted after 32 slots of dead writers, and when a slot is exhausted.
// Stored buckets can have more than 4,096 slots.
const (
	maxSlots       = 1 << 20
	maxGen         = 1<<32 - 1
	maxCompactions = 1 << 24            // generations of a bucket that refills
	maxInstant     = Instant(1<<62 - 1) // 146 years
	maxMilli       = int64(1<<62 - 1)   // of levels, slots and their sum: two of them do not overflow
)

// Packer builds batches. The zero value is ready.
type Packer struct {
	cells   []byte // buffer for appendCells
	batch   wire.Packer[packedLimit, Writer]
	bases   []Instant // of the limits in batch.Names
	edition Edition   // of the set that the sender applies
	set     []byte
}

type packedLimit struct {
	name   string
	policy Policy
}

// Reset begins a new batch of a node that applies the set of this edition.
func (p *Packer) Reset(of Edition) {
	p.Take(nil)
	p.edition = of
}

// Grow makes room for so many bytes of buckets.
func (p *Packer) Grow(bytes int) { p.batch.Grow(bytes) }

// Set adds the set of limits.
func (p *Packer) Set(s *Set) {
	p.set = s.Bytes()
	p.batch.Add(0, func(b []byte) []byte { return b }) // a batch may have nothing but a set
	p.batch.Head += len(p.set) + 5
}

// Add appends a bucket, and returns false if the batch has more than max bytes then. Only the first bucket may be larger. base is a reading near
// the bucket's mark.
func (p *Packer) Add(d *Definition, key string, b *Bucket, base Instant, max int) bool {
	return p.batch.Add(max-headSize, func(e []byte) []byte {
		e, base := p.begin(wire.AppendArray(e, 6+4*len(b.slots)+elementsFor(b.cells)), d, key, b.Gen, base)
		e = wire.AppendInt(e, int64(b.Filled)+b.sum)
		e = wire.AppendInt(e, int64(b.Mark-base))
		e = wire.AppendInt(e, int64(b.Mark-b.Touched))
		for i := range b.slots {
			s := &b.slots[i]
			e = wire.AppendUint(e, p.batch.Writers.Number(s.Writer))
			e = wire.AppendUint(e, uint64(s.Serial))
			e = wire.AppendUint(e, uint64(s.P))
			e = wire.AppendUint(e, uint64(s.N))
		}
		return p.appendCells(e, b.cells)
	})
}

// elementsFor returns how many elements the cells add to an entry.
func elementsFor(cells *sliding.Log) int {
	if cells.IsEmpty() {
		return 0
	}
	return 1
}

func (p *Packer) appendCells(e []byte, cells *sliding.Log) []byte {
	if cells.IsEmpty() {
		return e
	}
	p.cells = cells.Append(p.cells[:0])
	switch n := len(p.cells); {
	case n <= math.MaxUint8:
		e = append(e, msgpcode.Bin8, byte(n))
	case n <= math.MaxUint16:
		e = binary.BigEndian.AppendUint16(append(e, msgpcode.Bin16), uint16(n))
	default:
		e = binary.BigEndian.AppendUint32(append(e, msgpcode.Bin32), uint32(n))
	}
	return append(e, p.cells...)
}

// AddTaken appends one slot of a bucket, as Add does a whole bucket.
func (p *Packer) AddTaken(d *Definition, key string, t *Taken, base Instant, max int) bool {
	return p.batch.Add(max-headSize, func(e []byte) []byte {
		e, base := p.begin(wire.AppendArray(e, takenLen+elementsFor(t.cells)), d, key, t.Gen, base)
		e = wire.AppendInt(e, int64(t.Touched-base))
		e = wire.AppendUint(e, wire.Bit(t.Opened))
		e = wire.AppendUint(e, p.batch.Writers.Number(t.Writer))
		e = wire.AppendUint(e, uint64(t.Serial))
		return p.appendCells(wire.AppendUint(e, uint64(t.N)), t.cells)
	})
}

// begin appends the first values of an entry. It also returns the base that the limit has in this batch.
func (p *Packer) begin(e []byte, d *Definition, key string, gen uint32, base Instant) ([]byte, Instant) {
	p.bases = p.bases[:len(p.batch.Names.Values)] // Add may have undone the last entry
	n := p.batch.Names.Number(packedLimit{d.Name, d.Policy})
	if int(n) == len(p.bases) {
		p.bases = append(p.bases, base)
		p.batch.Head += 1 + 2 + len(d.Name) + 1 + 9
	}
	e = wire.AppendUint(e, n)
	e = wire.AppendString(e, key)
	return wire.AppendUint(e, uint64(gen)), p.bases[n]
}

// Take appends the batch to dst, if it is not empty, and begins a new one.
func (p *Packer) Take(dst []byte) []byte {
	dst = p.batch.Take(dst, func(e *msgpack.Encoder) {
		e.EncodeUint(batchFormat)
		e.EncodeUint(p.edition.Number)
		e.EncodeUint(p.edition.Hash)
		if p.set == nil {
			e.EncodeNil()
		} else {
			e.EncodeBytes(p.set)
		}
		e.EncodeArrayLen(len(p.batch.Names.Values))
		for i, l := range p.batch.Names.Values {
			e.EncodeArrayLen(3)
			e.EncodeString(l.name)
			e.EncodeUint(uint64(l.policy))
			e.EncodeUint(uint64(p.bases[i]))
		}
		p.batch.EncodeWriters(e)
	})
	p.bases, p.set = p.bases[:0], nil
	return dst
}
