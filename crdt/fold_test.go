package crdt

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/openclaw/edge/testnet/seeds"
)

// lastGeneration returns the bucket of a lifetime quota in its last generation. One token was used
// in earlier generations, and one more by each node process. The parameter runs is the number of
// those processes.
func lastGeneration(runs int) *quotaCopy {
	h := &quotaCopy{quota: Definition{Capacity: MaxCapacity, Window: Lifetime, Present: Present{First: Generations, Count: Generations}}, writer: 1}
	h.charge(Token)
	for range Generations - 1 {
		h.nextGeneration(&h.quota)
	}
	for range runs {
		h.writer++
		h.slots = append(h.slots, Slot{SlotID{h.writer, 1}, 0, int64(Token)})
		h.sum -= int64(Token)
	}
	return h
}

// peer returns a copy of the bucket as another node process, with writer ID w, would hold it.
func (h *quotaCopy) peer(w Writer) *quotaCopy { return &quotaCopy{h.Clone(), h.quota, w} }

// compactFully performs both steps of a fold, as two sweeps of the store would.
func (h *quotaCopy) compactFully() {
	h.Regenerate(&h.quota, 0)
	h.Regenerate(&h.quota, 0)
}

func TestQuotaStaysSmallForAnyNumberOfRuns(t *testing.T) {
	seeds.SkipSlow(t)
	const runs = 100_000 // enough for the tags of periods to wrap around
	h := newQuotaCopy(1)
	var old []Bucket
	for run := range runs {
		h = h.peer(Writer(run + 1))
		h.charge(3 * Token)
		h.Credit(&h.quota, 0, Token, SlotID{h.writer, 1})
		h.TopUp(&h.quota, 0, Token, SlotID{h.writer, 1})
		if run%997 == 0 {
			old = append(old, h.Clone())
		}
		if len(h.slots) > 24 {
			h.Regenerate(&h.quota, 0)
		}
		if len(h.slots) > 32 {
			t.Fatalf("%d slots after %d runs", len(h.slots), run)
		}
	}
	for i, b := range old {
		if learnt, lacks := h.Join(&b); learnt || !lacks {
			t.Fatalf("old copy %d: learnt %v, lacks %v", i, learnt, lacks)
		}
		h.restore(b, i)
		h.want(t, "after an old copy", 2*runs*Token, runs*Token)
		b.Join(&h.Bucket)
		if !equal(&b, &h.Bucket) || !roundTrips(t, &b) {
			t.Fatalf("old copy %d became %+v, want %+v", i, b, h.Bucket)
		}
	}
	elsewhere := newQuotaCopy(runs + 1)
	for made := range 2 {
		elsewhere.restore(h.Bucket, made)
		elsewhere.want(t, "in another cluster", 2*runs*Token, runs*Token)
		h.compactFully()
	}
}

func TestOversizedBucketOpensWholeAndShrinks(t *testing.T) {
	const runs = 70_000
	h := lastGeneration(runs)
	var p Packer
	p.Add(&Definition{Name: "l"}, "k", &h.Bucket, 0, 0)
	entries, _, err := unpack(p.Take(nil))
	if err != nil {
		t.Fatal(err)
	}
	if learnt, lacks := h.Join(&entries[0].Bucket); learnt || lacks {
		t.Fatal("the decoded bucket differs")
	}
	h.compactFully()
	h.Join(&entries[0].Bucket)
	if len(h.slots) > 8 {
		t.Fatalf("%d slots are left", len(h.slots))
	}
	h.want(t, "compacted", (runs+1)*Token, 0)
}

// Nodes take, restart and compact at once, and any earlier message can arrive again. All messages
// are delivered between two sweeps.
func TestFoldingIsExactUnderConcurrentChanges(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 0))
		first := lastGeneration(5)
		nodes := []*quotaCopy{first.peer(1 << 32), first.peer(2 << 32), first.peer(3 << 32)}
		used := first.Used()
		copies, singles := []Bucket{first.Clone()}, []Taken{{}}
		for range 30 {
			step := nodes[0].foldStep()
			for range 30 {
				n := nodes[r.IntN(len(nodes))]
				switch r.IntN(6) {
				case 0:
					*n = *n.peer(n.writer + 1)
				case 1:
					n.Join(&copies[r.IntN(len(copies))])
				case 2:
					n.JoinTaken(&singles[len(singles)-1])
					n.JoinTaken(&singles[r.IntN(len(singles))])
				case 3:
					if n.foldStep() == step {
						n.Regenerate(&n.quota, 0)
					}
				default:
					n.charge(Token)
					taken, _ := n.Taken()
					taken.Opened = true
					used += Token
					copies = append(copies, n.Clone())
					singles = append(singles, taken)
				}
			}
			for i := range 2 * len(nodes) {
				nodes[(i+1)%len(nodes)].Join(&nodes[i%len(nodes)].Bucket)
			}
			for _, n := range nodes {
				if n.Used() != used || !equal(&n.Bucket, &nodes[0].Bucket) {
					t.Fatalf("seed %d: %d used, want %d\n%+v\n%+v", seed, n.Used(), used, n.Bucket, nodes[0].Bucket)
				}
			}
		}
	}
}

func TestFoldKeepsChangesOfNodeThatMissedIt(t *testing.T) {
	h := lastGeneration(40)
	away := h.peer(100)
	away.Reset(&away.quota, 0)
	away.charge(7 * Token)
	h.compactFully()
	h.charge(Token)
	h.Join(&away.Bucket)
	h.want(t, "after the partition", 8*Token, 0)
}

// A node of an older release joins all slots, including folded ones, and opens its own slot without
// a period tag.
func TestFoldedBucketPassesThroughReleasedNode(t *testing.T) {
	h := lastGeneration(40)
	for range 3 {
		stale := h.Clone()
		h.charge(Token)
		h.compactFully()
		used := h.Used()

		stale.PNCounter.Join(&h.PNCounter, math.MaxInt)
		h.Join(&stale)
		h.want(t, "after folded slots have come back", used, 0)

		rolledBack := h.Clone()
		rolledBack.Raise(SlotID{1000, 1}, 0, int64(Token))
		h.Join(&rolledBack)
		h.charge(Token)
		h.compactFully()
		h.Join(&rolledBack)
		h.want(t, "after a take on a released node", used+2*Token, 0)
		h.charge(Token)
	}
}

func TestDeadSlotsAreThoseThatCompactionRemoves(t *testing.T) {
	for _, h := range []*quotaCopy{newQuotaCopy(1), lastGeneration(0)} {
		h.charge(Token)
		for origin := range 20 {
			other := &quotaCopy{quota: h.quota, writer: Writer(100 + origin)}
			other.charge(Token)
			h.restore(other.Bucket, 0)
		}
		h.compactFully()
		h.charge(Token)
		if live, dead := h.DeadSlots([]Writer{h.writer}), h.DeadSlots(nil); live != 0 || dead != 1 {
			t.Errorf("%d dead slots while the writer runs and %d afterwards, want 0 and 1", live, dead)
		}
	}
}

func TestCompactionKeepsConcurrentChanges(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*quotaCopy)
		used   Milli
	}{
		"take":   {func(h *quotaCopy) { h.charge(7 * Token) }, 47},
		"credit": {func(h *quotaCopy) { h.Credit(&h.quota, 0, 7*Token, SlotID{h.writer, 1}) }, 33},
		"reset":  {func(h *quotaCopy) { h.Reset(&h.quota, 0) }, 0},
	} {
		for concurrentStep := range 2 {
			h := newQuotaCopy(1)
			for range 40 {
				h = h.peer(h.writer + 1)
				h.charge(Token)
			}
			other := h.peer(100)
			for step := range 2 {
				h.Regenerate(&h.quota, 0)
				if step == concurrentStep {
					c.change(other)
				}
				h.Join(&other.Bucket)
				other.Join(&h.Bucket)
			}
			h.want(t, name, c.used*Token, 0)
			other.want(t, name, c.used*Token, 0)
			if dead := h.DeadSlots(nil); dead > 1 {
				t.Errorf("%s: %d slots are left", name, dead)
			}
		}
	}
}

func TestCorrectionOfAQuotaCountsOnceAndKeepsConcurrentUsage(t *testing.T) {
	h := newQuotaCopy(1)
	for round := range Milli(2 * Generations) {
		h.charge(5000 * Token)
		twin, busy := h.peer(2), h.peer(3)
		h.Refund(&h.quota, 0, 5000*Token, SlotID{h.writer, 1})
		twin.Refund(&h.quota, 0, 5000*Token, SlotID{twin.writer, 1})
		busy.charge(Token)
		h.Join(&twin.Bucket)
		h.Join(&busy.Bucket)
		h.want(t, "after the correction", (round+1)*Token, 0)
	}
}
