package crdt

import "testing"

// A request to a group takes from several buckets, and undoes those takes if one of the limits
// denies it.
func TestUndoLeavesTheBucketAsItWas(t *testing.T) {
	d, id := terms(10*Token, rate(t, "1")), SlotID{1, 1}
	for name, before := range map[string]func(b *Bucket){
		"a new slot":                  func(*Bucket) {},
		"a slot with takes":           func(b *Bucket) { b.Take(d, second, 2*Token, id) },
		"a slot that gave all back":   func(b *Bucket) { b.Take(d, second, 2*Token, id); b.Credit(d, second, 2*Token, id) },
		"an empty slot, then another": func(b *Bucket) { b.Charge(d, second, 0, id); b.Raise(SlotID{2, 1}, 0, int64(Token)) },
		"another node's slot":         func(b *Bucket) { b.Raise(SlotID{2, 1}, 0, int64(Token)) },
	} {
		b := NewBucket(0)
		before(&b)
		b.Advance(d, 3*second)
		want := b.Clone()
		if !took(&b, d, 3*second, Token, id) {
			t.Fatal(name)
		}
		b.Undo(Token, want.Touched)
		if !equal(&b, &want) {
			t.Errorf("%s: %+v became %+v", name, want, b)
		}
		if !took(&b, d, 3*second, Token, id) || b.Used() != want.Used()+Token {
			t.Errorf("%s: the next take leaves %+v", name, b)
		}
	}
}

func TestUndoCreditsNoTakeOfAnEndedWindow(t *testing.T) {
	d, id := terms(10*Token, Rate{}), SlotID{1, 1}
	d.Window, d.Count = Day, 64
	var b Bucket
	for _, d.First = range []uint32{64, 128} {
		if !took(&b, d, second, 3*Token, id) {
			t.Fatalf("the take in generation %d is denied", d.First)
		}
	}
	b.Undo(3*Token, 0)
	b.Undo(3*Token, 0)
	if b.sum != 0 || len(b.Slots()) != 0 {
		t.Errorf("the new window is not empty: %+v", b)
	}
}

func TestAChargeRefillsTheBucketFirst(t *testing.T) {
	d := terms(10*Token, rate(t, "1"))
	b := *used(d, 0, 4*Token, 1)
	b.Charge(d, 3*second, 5*Token, SlotID{1, 1})
	if b.Mark != 3*second || b.Level(d) != 4*Token {
		t.Errorf("%d left at %d", b.Level(d), b.Mark)
	}
}

// A credit does not return tokens that the refill has already restored.
func TestACreditRefillsTheBucketFirst(t *testing.T) {
	d := terms(10*Token, rate(t, "1"))
	b := *used(d, 0, 4*Token, 1)
	if n := b.Credit(d, 3*second, 4*Token, SlotID{1, 1}); n != Token {
		t.Errorf("%d given back of the 1 token that was used", n)
	}
	b = NewBucket(0)
	b.Charge(d, 0, 30*Token, SlotID{1, 1})
	if n := b.Refund(d, 5*second, 30*Token, SlotID{1, 1}); n != 25*Token {
		t.Errorf("%d given back of the 25 tokens that were used", n)
	}
}

// Concurrent credits on two nodes can lift a bucket above its capacity. A refill must not remove
// that surplus, because Filled may only grow.
func TestARefillLowersNoBucket(t *testing.T) {
	d := terms(10*Token, rate(t, "1"))
	b := *used(d, 0, 4*Token, 1)
	b.Raise(SlotID{2, 1}, int64(7*Token), 0)
	b.Advance(d, 9*second)
	if b.Filled != 0 {
		t.Errorf("%d has come back", b.Filled)
	}
}

func TestNothingIsCreditedToAWindowThatIsOver(t *testing.T) {
	d := terms(10*Token, Rate{})
	d.Window, d.First, d.Count = Day, 64, 64
	yesterday := Bucket{Gen: 63}
	yesterday.Raise(SlotID{1, 1}, 0, int64(5*Token))
	for name, credit := range map[string]func(*Definition, Instant, Milli, SlotID) Milli{"credit": yesterday.Credit, "refund": yesterday.Refund} {
		if n := credit(d, second, Token, SlotID{1, 1}); n != 0 || yesterday.Gen != 63 {
			t.Errorf("%s: %d given back, in generation %d", name, n, yesterday.Gen)
		}
	}
}
