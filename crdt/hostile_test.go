package crdt

import (
	"testing"

	"pgregory.net/rapid"
)

// What reachable states look like is plausible to everybody, whatever was given back.
func TestHonestBucketsArePlausible(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := drawHistory(t)
		b := h.draw(t)
		for _, n := range h.nodes {
			if !b.Plausible(n.terms, max(n.r, b.Mark)) || b.Plausible(n.terms, b.Mark-1) {
				t.Fatalf("%+v at %d", b, n.r)
			}
		}
	})
	tr := terms(10*Token, rate(t, "1/d"))
	b := NewBucket(0)
	for range 100_000 { // jobs that all fail and are given back: slots grow, the level does not
		b.Take(tr, second, 10*Token, SlotID{1, 1})
		b.Credit(tr, second, 10*Token, SlotID{1, 1})
	}
	if !b.Plausible(tr, second) {
		t.Fatalf("%+v is refused", b)
	}
}

func TestAbsurdBucketsAreNotPlausible(t *testing.T) {
	tr := terms(10*Token, rate(t, "1"))
	for name, corrupt := range map[string]func(b *Bucket){
		"filled":    func(b *Bucket) { b.Filled += 1 << 40 },
		"empty":     func(b *Bucket) { b.Filled -= 1 << 40 },
		"taken":     func(b *Bucket) { b.Raise(SlotID{1, 1}, 0, 1<<40) },
		"credited":  func(b *Bucket) { b.Raise(SlotID{1, 1}, 1<<40, 0) },
		"future":    func(b *Bucket) { b.Mark += 1 << 40 },
		"past":      func(b *Bucket) { b.Mark = -1 },
		"new state": func(b *Bucket) { b.Gen = 1<<32 - 1 },
	} {
		b := NewBucket(second)
		b.Take(tr, second, Token, SlotID{1, 1})
		if !b.Plausible(tr, second) {
			t.Fatal("refused before it was corrupt")
		}
		if corrupt(&b); b.Plausible(tr, second) {
			t.Errorf("%s: %+v is accepted", name, b)
		}
	}
}

// Reserving and settling at full size without end: an exhausted slot starts a new generation in
// time, so the bucket stays decodable, and no token is won or lost.
func TestWornSlotsStartANewGeneration(t *testing.T) {
	tr := terms(MaxCapacity, rate(t, "1000000"))
	b := NewBucket(0)
	gen := b.Gen
	b.Raise(SlotID{1, 1}, maxSlotValue-int64(MaxCapacity), maxSlotValue-int64(MaxCapacity)) // long ago
	b.own = 1
	for i := range 10 {
		level := b.Level(tr)
		if !took(&b, tr, 0, MaxCapacity, SlotID{1, 1}) || b.Level(tr) != level-MaxCapacity {
			t.Fatalf("take %d of %+v", i, b)
		}
		if got := b.Credit(tr, 0, MaxCapacity-Token, SlotID{1, 1}); got != MaxCapacity-Token {
			t.Fatalf("credit %d gave %d", i, got)
		}
		b.Credit(tr, 0, Token, SlotID{1, 1})
		if !roundTrips(t, &b) || !b.Plausible(tr, second) {
			t.Fatalf("%+v does not travel", b)
		}
	}
	if b.Gen == gen || b.slots[0].N > maxSlotValue {
		t.Fatalf("still %+v", b)
	}
}

// A bucket with thousands of slots and the largest values of honest use still travels.
func TestTheLargestBucketTravels(t *testing.T) {
	tr := terms(MaxCapacity, rate(t, "1000000"))
	b := NewBucket(maxInstant)
	for i := range 127 {
		b.Raise(SlotID{Writer(i + 1), 1}, 0, maxSlotValue)
		b.Filled += maxSlotValue
	}
	for i := 127; i < 4096; i++ {
		b.Raise(SlotID{Writer(i + 1), 1<<32 - 1}, maxSlotValue, maxSlotValue)
	}
	if !roundTrips(t, &b) || !b.Plausible(tr, maxInstant) {
		t.Fatal("refused")
	}
}

// A take of nothing takes nothing: it asks. Less than nothing gives nothing back.
func TestATakeOfNothingOnlyAsks(t *testing.T) {
	tr := terms(10*Token, rate(t, "1"))
	b := NewBucket(0)
	for _, n := range []Milli{0, -1, -1 << 62} {
		if !took(&b, tr, second, n, SlotID{1, 1}) || len(b.Slots()) != 0 || b.Level(tr) != 10*Token {
			t.Fatalf("take of %d: %+v", n, b)
		}
		if got := b.Credit(tr, second, n, SlotID{1, 1}); got != 0 || len(b.Slots()) != 0 {
			t.Fatalf("credit of %d: %+v", n, b)
		}
	}
	b.Take(tr, second, 10*Token, SlotID{1, 1})
	b.Raise(SlotID{2, 1}, 0, 5)
	if took(&b, tr, second, 0, SlotID{1, 1}) {
		t.Fatal("a bucket in debt has nothing to give, and says it has")
	}
}

// After a later state came in, a writer opens its slot anew: the number of the old one
// belongs to the state that is gone.
func TestALaterStateClosesTheOwnSlot(t *testing.T) {
	tr := terms(10*Token, rate(t, "1"))
	a := NewBucket(0)
	a.Take(tr, 0, Token, SlotID{1, 1})
	later := a.Clone()
	later.Regenerate(tr, 0)
	later.Take(tr, 0, Token, SlotID{2, 1})
	if learnt, lacks := a.Join(&later); !learnt || lacks || a.own != 0 || !equal(&a, &later) {
		t.Fatalf("%+v", a)
	}
	if learnt, lacks := later.Join(&Bucket{}); learnt || !lacks {
		t.Fatal("an earlier state was taken over")
	}
	a.Take(tr, 0, Token, SlotID{1, 9})
	if s := a.find(SlotID{1, 9}); s == nil || s.N != int64(Token) || later.find(SlotID{1, 9}) != nil {
		t.Fatalf("%+v", a)
	}
	a.Take(tr, 0, Token, SlotID{1, 10})
	if len(a.slots) != 2 {
		t.Fatalf("a second slot was opened: %+v", a)
	}
}

// A name that stands twice, or that nobody uses, would give a batch two encodings.
func TestDictionariesAreExact(t *testing.T) {
	tr := terms(10*Token, rate(t, "1"))
	b := busy(tr, 2)
	for name, spoil := range map[string]func(p *Packer){
		"unused writer": func(p *Packer) { p.batch.Writers.Number(77) },
		"unused limit":  func(p *Packer) { p.bases = append(p.bases, 0); p.batch.Names.Number(packedLimit{name: "n"}) },
		"writer twice":  func(p *Packer) { p.batch.Writers.Values[1] = p.batch.Writers.Values[0] },
		"limit twice":   func(p *Packer) { p.batch.Names.Values[1] = p.batch.Names.Values[0] },
		"wild reading":  func(p *Packer) { p.bases[0] = -1 },
		"slot twice": func(p *Packer) {
			b := b.Clone()
			b.slots = append(b.slots, b.slots[0])
			p.Add(tr, "k", &b, 0, 1<<20)
		},
		"writers out of order": func(p *Packer) {
			p.Reset(Edition{})
			p.batch.Writers.Number(b.slots[1].Writer)
			p.Add(tr, "k", &b, 0, 0)
			p.Add(tr, "k", &b, 0, 1<<20)
		},
	} {
		var p Packer
		for _, spoil := range []func(*Packer){nil, spoil} {
			p.Add(tr, "k", &b, b.Mark, 0)
			p.Add(&Definition{Name: "m"}, "k", &b, b.Mark, 1<<20)
			if spoil != nil {
				spoil(&p)
			}
			if _, _, err := unpack(p.Take(nil)); (err != nil) != (spoil != nil) {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

// Values that no honest bucket has do not decode: readings out of order, sums beyond bounds.
func TestImpossibleValuesDoNotDecode(t *testing.T) {
	for name, b := range map[string]Bucket{
		"touched after mark": {Mark: 5, Touched: 6},
		"touched before 0":   {Mark: 5, Touched: -1},
		"mark beyond":        {Mark: maxInstant + 1, Touched: maxInstant},
		"level below":        {Filled: Milli(-maxMilli) - 1},
		"sum beyond": {PNCounter: PNCounter{sum: 0, slots: []Slot{
			{SlotID{1, 1}, maxMilli, 0}, {SlotID{2, 1}, 1, 0}, {SlotID{3, 1}, 0, maxMilli}, {SlotID{4, 1}, 0, 1}}}},
	} {
		var p Packer
		p.Add(terms(Token, Rate{1, 1}), "k", &b, 4, 0)
		if _, _, err := unpack(p.Take(nil)); err == nil {
			t.Errorf("%s: %+v is accepted", name, b)
		}
	}
	for _, touched := range []Instant{-1, maxInstant + 1} {
		var p Packer
		p.AddTaken(terms(Token, Rate{1, 1}), "k", &Taken{Touched: touched}, 4, 0)
		if _, _, err := unpack(p.Take(nil)); err == nil {
			t.Errorf("a slot that was touched at %d is accepted", touched)
		}
	}
}
