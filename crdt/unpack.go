package crdt

import (
	"github.com/openclaw/edge/crdt/internal/sliding"
	"github.com/openclaw/edge/crdt/wire"
)

// Entry is a bucket of a batch, or one slot of it.
type Entry struct {
	Limit  string
	Policy Policy
	Key    []byte // part of the batch
	Bucket Bucket // of no use if there is a Taken
	Taken  *Taken // nil: a whole bucket
}

// Unpacker reads a batch: Open, then Next until it returns nil.
type Unpacker struct {
	Edition Edition // of the set that the sender applies
	Set     *Set    // nil: the batch has none, or see BadSet
	BadSet  error   // why the set cannot be read. It may be a later version's, and the buckets are good
	r       wire.Unpacker[packedLimit, Writer]
	bases   []Instant // of the limits in r.Names
	entry   Entry
}

// Open reads the head of a batch, which must not change while it is read.
func (u *Unpacker) Open(batch []byte) error {
	r := &u.r
	r.Open(batch, batchFormat)
	u.Set, u.BadSet, u.bases = nil, nil, u.bases[:0]
	u.Edition = Edition{r.Uint(maxNumber), r.Uint(1<<64 - 1)}
	if !r.Null() {
		if set := r.Bytes(maxSetBytes); r.Err() == nil {
			u.Set, u.BadSet = DecodeSet(set)
		}
	}
	r.Names.Load(&r.Reader, MaxLimits, func() packedLimit {
		r.Tuple(3)
		l := packedLimit{string(r.String(1, MaxName)), Policy(r.Uint(Policies - 1))}
		u.bases = append(u.bases, Instant(r.Uint(uint64(maxInstant))))
		return l
	})
	r.Writers.Load(&r.Reader, maxSlots, func() Writer { return Writer(r.Uint(1<<64 - 1)) })
	return u.r.BatchErr("buckets")
}

// Next returns the next entry, which is valid until the next call. Its Bucket stays valid. Next returns nil at the end.
func (u *Unpacker) Next() (*Entry, error) {
	u.entry.Bucket = Bucket{}
	if ok, err := u.NextInto(&u.entry); !ok {
		return nil, err
	}
	return &u.entry, nil
}

// NextInto reads the next entry into e, and reuses the memory of e's slots. It returns false at the end, and after an error.
func (u *Unpacker) NextInto(e *Entry) (bool, error) {
	setAlone := u.r.Left() == 0 && len(u.bases)+len(u.r.Writers.Values) == 0 && (u.Set != nil || u.BadSet != nil)
	if !setAlone && u.r.More() {
		u.next(e)
		if u.r.Err() == nil {
			return true, nil
		}
	}
	return false, u.r.BatchErr("buckets")
}

func (u *Unpacker) next(e *Entry) {
	r := &u.r
	n := r.Array(6 + 4*maxSlots + 1)
	hasCells := n%2 == 1 // all other entries have an even length
	if hasCells {
		n--
	}
	if n != takenLen && (n < 6 || (n-6)%4 != 0) || n-6 > r.Left() { // no memory is allocated for slots that are not there
		r.Fail("wrong entry length")
		return
	}
	i := r.Names.Refer(&r.Reader)
	if r.Err() != nil {
		return
	}
	base := u.bases[i]
	e.Limit, e.Policy = r.Names.Values[i].name, r.Names.Values[i].policy
	e.Key = r.String(0, MaxKey)
	b := &e.Bucket
	*b = Bucket{PNCounter: PNCounter{slots: b.slots[:0]}}
	gen := uint32(r.Uint(maxGen))
	if e.Taken = nil; n == takenLen {
		e.Taken = u.taken(gen, base)
		if hasCells {
			e.Taken.cells = u.cells()
		}
		return
	}
	b.Gen = gen
	level := r.Int(maxMilli)
	b.Mark = base + Instant(r.Int(int64(maxInstant)))
	b.Touched = b.Mark - Instant(r.Int(int64(maxInstant)))
	if b.Touched < 0 || b.Touched > b.Mark || b.Mark > maxInstant {
		r.Fail("clock values out of order")
	}
	if (n-6)/4 > cap(b.slots) {
		b.slots = make([]Slot, 0, (n-6)/4)
	}
	for range (n - 6) / 4 {
		s := Slot{SlotID: SlotID{r.Writer(), uint32(r.Uint(1<<32 - 1))}, P: u.amount(), N: u.amount()}
		if r.Err() == nil && len(b.slots) < manySlots && b.find(s.SlotID) != nil {
			r.Fail("duplicate slot")
		}
		b.slots = append(b.slots, s)
		b.sum += s.P - s.N
		if b.sum > maxMilli || b.sum < -maxMilli {
			r.Fail("slots overflow")
		}
		if r.Err() != nil {
			return
		}
	}
	if len(b.slots) > manySlots && len(b.index()) < len(b.slots) {
		r.Fail("duplicate slot")
	}
	b.Filled = Milli(level - b.sum)
	if hasCells {
		b.cells = u.cells()
	}
}

func (u *Unpacker) cells() *sliding.Log {
	cells, err := sliding.Decode(u.r.Bytes(u.r.Left()))
	if err != nil {
		u.r.Fail(err.Error())
	}
	return cells
}

func (u *Unpacker) amount() int64 { return int64(u.r.Uint(uint64(maxMilli))) }

func (u *Unpacker) taken(gen uint32, base Instant) *Taken {
	r := &u.r
	t := Taken{Gen: gen, Touched: base + Instant(r.Int(int64(maxInstant)))}
	if t.Touched < 0 || t.Touched > maxInstant {
		r.Fail("clock value out of bounds")
	}
	t.Opened = r.Uint(1) == 1
	t.SlotID, t.N = SlotID{r.Writer(), uint32(r.Uint(1<<32 - 1))}, u.amount()
	return &t
}
