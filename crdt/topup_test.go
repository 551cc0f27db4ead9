package crdt

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
)

// Nodes top up and take from one quota, compact it at random times, and then exchange their
// buckets. The level must be the capacity plus all top-ups minus the usage. The next window starts
// with only the capacity.
func TestTopUpsCountOnceAndForOneWindow(t *testing.T) {
	seeds.Run(t, 200, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 1))
		day := Definition{Capacity: 100 * Token, Window: Day}
		now := time.Date(2026, 5, 5, 12, 0, 0, 0, time.UTC)
		day.Present, _, _, _ = day.Span(now, time.UTC)
		nodes := make([]Bucket, 3)
		var bought, used Milli
		for range 40 {
			i := r.IntN(len(nodes))
			id := SlotID{Writer(i + 1), 1}
			n := Milli(1+r.IntN(30)) * Token
			switch r.IntN(4) {
			case 0:
				nodes[i].TopUp(&day, 0, n, id)
				bought += n
			case 1:
				nodes[i].Advance(&day, 0)
				joinEachOther(nodes)
				if !nodes[i].Regenerate(&day, 0) { // two nodes compact concurrently, because nothing elects a single one
					t.Fatal("no more generations")
				}
				nodes[(i+1)%3].Regenerate(&day, 0)
				joinEachOther(nodes)
			default:
				if _, ok := nodes[i].Take(&day, 0, n, id); ok {
					used += n
				}
			}
		}
		joinEachOther(nodes)
		for i := range nodes {
			if left := nodes[i].Level(&day); left != day.Capacity+bought-used || nodes[i].ToppedUp() != bought || nodes[i].Used() != used {
				t.Fatalf("node %d: %d left, %d topped up, %d used; bought %d, used %d", i, left, nodes[i].ToppedUp(), nodes[i].Used(), bought, used)
			}
		}
		day.Present, _, _, _ = day.Span(now.Add(24*time.Hour), time.UTC)
		if left := nodes[0].LevelAt(&day, 0); left != day.Capacity {
			t.Errorf("%d left on the next day", left)
		}
	})
}

// joinEachOther merges every node's copy of a bucket into all other copies, in two rounds.
func joinEachOther(nodes []Bucket) {
	for range 2 {
		for i := range nodes {
			for j := range nodes {
				if i != j {
					other := nodes[j].Clone()
					nodes[i].Join(&other)
				}
			}
		}
	}
}

// In a partition, each side may spend the same share of a top-up as of the capacity.
func TestATopUpIsDividedByAPartition(t *testing.T) {
	d := Definition{Capacity: 100 * Token, Window: Lifetime, Present: Present{Withheld: 75 * Token}}
	var b Bucket
	b.TopUp(&d, 0, 40*Token, SlotID{1, 1})
	if left, ok := b.Take(&d, 0, 36*Token, SlotID{1, 1}); ok || left != 35*Token {
		t.Errorf("%d of 35 tokens left", left/Token)
	}
}

// Two nodes refund the same 60 tokens, and TakeBack corrects the duplicate. The result must be the
// same whether or not a take has discarded the surplus in between.
func TestTakingBackADoubleRefund(t *testing.T) {
	d := &Definition{Capacity: 100 * Token, Window: Lifetime}
	for _, discard := range []bool{false, true} {
		a := NewBucket(0)
		a.Charge(d, 0, 70*Token, SlotID{1, 1})
		b := a.Clone()
		a.Credit(d, 0, 60*Token, SlotID{1, 1})
		b.Credit(d, 0, 60*Token, SlotID{2, 1})
		a.Join(&b)
		if discard && (!a.Discard() || a.Discard()) {
			t.Error("the surplus was not discarded once")
		}
		a.TakeBack(d, 0, 60*Token, SlotID{1, 1}, Discards{})
		if a.Used() != 10*Token {
			t.Errorf("discarded %v: %d used", discard, a.Used())
		}
	}
}

func TestAnEarlierSurplusDoesNotPayForADoubleRefund(t *testing.T) {
	d := &Definition{Capacity: 100 * Token, Window: Lifetime}
	a := NewBucket(0)
	a.Charge(d, 0, 5*Token, SlotID{1, 1})
	creditTwice(d, &a, 5*Token, 2)
	a.Charge(d, 0, 70*Token, SlotID{1, 1})
	before := a.Discards()
	creditTwice(d, &a, 20*Token, 3)
	a.TakeBack(d, 0, 20*Token, SlotID{1, 1}, before)
	if a.Used() != 50*Token {
		t.Errorf("%d used, want 50 tokens", a.Used()/Token)
	}
}

func TestAnEarlierSurplusDoesNotPayForASecondDoubleRefund(t *testing.T) {
	d := &Definition{Capacity: 100 * Token, Window: Lifetime}
	a := NewBucket(0)
	a.Charge(d, 0, 100*Token, SlotID{1, 1})
	creditTwice(d, &a, 100*Token, 2)
	a.Charge(d, 0, 60*Token, SlotID{1, 1}) // 20 used, and two reservations of 20
	before := a.Discards()
	creditTwice(d, &a, 40*Token, 3)
	a.TakeBack(d, 0, 20*Token, SlotID{1, 1}, before)
	a.TakeBack(d, 0, 20*Token, SlotID{1, 1}, before)
	if a.Used() != 20*Token {
		t.Errorf("%d used, want 20 tokens", a.Used()/Token)
	}
}

// creditTwice credits n on two nodes at once, merges their copies, and discards the surplus.
func creditTwice(d *Definition, a *Bucket, n Milli, other Writer) {
	b := a.Clone()
	a.Credit(d, 0, n, SlotID{1, 1})
	b.Credit(d, 0, n, SlotID{other, 1})
	a.Join(&b)
	a.Discard()
}
