package sliding

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// twin is a Log and its reference, which get the same calls.
type twin struct {
	log   *Log
	plain *plainLog
}

func newTwin() twin { return twin{new(Log), new(plainLog)} }

// plainCopy converts a log to the reference's type.
func plainCopy(l *Log) *plainLog {
	u := l.unpackedCopy(allCells)
	p := &plainLog{total: l.Total()}
	for _, c := range u.cells {
		p.cells = append(p.cells, plainCell(c))
	}
	return p.Clone()
}

// history applies random operations to the logs of three nodes.
type history struct {
	*rand.Rand
	t       *testing.T
	seed    uint64
	nodes   [3]twin
	window  Window
	now     time.Duration
	round   time.Duration // gossip's clock
	writers int
	rough   bool // with wrong clocks, edits of the window and huge amounts
}

func (h *history) equal(what string, got, want any) {
	if got != want {
		h.t.Helper()
		h.t.Fatalf("seed %d: %s is %v, want %v", h.seed, what, got, want)
	}
}

func (h *history) upTo(d time.Duration) time.Duration { return time.Duration(h.Int64N(int64(d))) }

func (h *history) amount() int64 {
	if h.rough && h.IntN(20) == 0 {
		return 1 + h.Int64N(2*maxShare)
	}
	return 1 + h.Int64N(1<<h.IntN(16))
}

// clock returns a node's window and time.
func (h *history) clock() (Window, time.Duration) {
	w, length := h.window, time.Duration(h.window)
	switch n := h.IntN(100); {
	case h.rough && n == 0:
		return 3 * w, h.now
	case h.rough && n == 1:
		return w, max(0, h.now+h.upTo(6*length)-3*length)
	case n < 30:
		return w, h.now + h.upTo(3*w.step())
	}
	return w, h.now
}

func (h *history) join(x, o twin) {
	learned, lacks := x.log.Join(o.log)
	wantLearned, wantLacks := x.plain.Join(o.plain)
	h.equal("Join", [2]bool{learned, lacks}, [2]bool{wantLearned, wantLacks})
}

func (h *history) step() {
	h.now += h.upTo(h.window.step() << h.IntN(2) >> h.IntN(4))
	if h.IntN(300) == 0 {
		h.now += h.upTo(time.Duration(h.window) * 5 / 4)
	}
	i := h.IntN(len(h.nodes))
	x, peer := h.nodes[i], h.nodes[(i+1+h.IntN(2))%3]
	by, n := Writer{uint64(i+1) << 60, uint32(h.IntN(h.writers))}, h.amount()
	w, now := h.clock()
	take := Take{now - h.upTo(time.Duration(w)), n}
	if cells := x.plain.cells; len(cells) > 0 && h.IntN(4) > 0 {
		take.At = cells[h.IntN(len(cells))].last + h.upTo(2*maxError)>>h.IntN(12)
	}
	switch h.IntN(30) {
	case 0:
		h.equal("RefundNewest", x.log.RefundNewest(by, n), x.plain.RefundNewest(by, n))
	case 1:
		h.equal("Has", x.log.Has(w, take.At), x.plain.Has(w, take.At))
		h.equal("Refund", x.log.Refund(w, now, by, take), x.plain.Refund(w, now, by, take))
	case 2:
		x.log.Recharge(w, now, by, take)
		x.plain.Recharge(w, now, by, take)
	case 3:
		x.log.RechargeNewest(by, n)
		x.plain.RechargeNewest(by, n)
	case 4:
		x.log.Omit(take)
		x.plain.Omit(take)
	case 5:
		if h.IntN(4) == 0 {
			h.equal("Reset", x.log.Reset(), x.plain.Reset())
		}
	case 6:
		h.takeAndUndo(x, by, now, 1+h.IntN(3))
	case 7:
		h.join(x, peer)
	case 8:
		h.nodes[i] = twin{x.log.Clone(), x.plain.Clone()}
		x.log.Reset() // must not affect the clone
	case 9:
		if decoded, err := Decode(x.plain.Append(nil)); err == nil && h.IntN(4) == 0 {
			h.nodes[i] = twin{decoded, x.plain}
			for j := range x.plain.cells {
				x.plain.cells[j].sent = 0
			}
		}
	case 10, 11, 12, 13, 14:
		h.round++
		x.log.MarkSent(h.round)
		x.plain.MarkSent(h.round)
		since := max(0, h.round+1-h.upTo(1<<h.IntN(7)))
		got, want := x.log.TakenBy(by.Run, since), x.plain.TakenBy(by.Run, since)
		omits, _ := plainCopy(got).Join(want)
		invents, _ := x.plain.TakenBy(by.Run, 0).Join(plainCopy(got))
		h.equal("that TakenBy omits or invents a take", omits || invents, false)
		h.join(peer, twin{got, plainCopy(got)})
		h.compare(peer)
	case 15, 16, 17, 18:
		x.log.Expire(w, now)
		x.plain.Expire(w, now)
	default:
		x.log.Add(w, now, by, n)
		x.plain.Add(w, now, by, n)
	}
	h.compare(h.nodes[i])
}

func (h *history) takeAndUndo(x twin, by Writer, now time.Duration, takes int) {
	if takes == 0 {
		return
	}
	before := x.plain.Last()
	x.log.Add(h.window, now, by, 7)
	x.plain.Add(h.window, now, by, 7)
	h.takeAndUndo(x, by, now+h.window.step(), takes-1)
	x.log.Undo(by, 7, before)
	x.plain.Undo(by, 7, before)
}

func (h *history) compare(x twin) {
	h.equal("that the encoding is the same", bytes.Equal(x.log.Append(nil), x.plain.Append(nil)), true)
	h.equal("Hash", x.log.Hash(), x.plain.Hash())
	h.equal("IsEmpty", x.log.IsEmpty(), x.plain.IsEmpty())
	h.equal("Total", x.log.Total(), x.plain.Total())
	h.equal("Last", x.log.Last(), x.plain.Last())
	w := h.window
	for _, now := range []time.Duration{h.now, h.now + h.upTo(4*time.Duration(w)) - 5*time.Duration(w)/2} {
		used := x.plain.Used(w, now)
		most := h.Int64N(max(0, used)/int64(1+h.IntN(3)) + 1)
		h.equal("Used", x.log.Used(w, now), used)
		h.equal("Wait", x.log.Wait(w, now, most), x.plain.Wait(w, now, most))
		h.equal("UntilEmpty", x.log.UntilEmpty(w, now), x.plain.UntilEmpty(w, now))
	}
}

func TestAPackedLogBehavesLikeAPlainOne(t *testing.T) {
	for seed := range uint64(40) {
		h := history{Rand: rand.New(rand.NewPCG(seed, 2)), t: t, seed: seed, nodes: [3]twin{newTwin(), newTwin(), newTwin()}}
		h.window = []Window{Window(time.Second), minute, Window(1000 * time.Hour)}[h.IntN(3)]
		h.now = []time.Duration{0, today}[h.IntN(2)]
		h.writers = []int{1, 1, 2, 40}[h.IntN(4)]
		h.rough = h.IntN(2) == 0
		for range 500 {
			h.step()
		}
	}
}

func TestAnUpdateHasNoMoreCellsThanAPeerMayLack(t *testing.T) {
	for _, cellsPerRound := range []int{1, 4} {
		x, now := newTwin(), today
		for round := time.Duration(1); round <= 40; round++ {
			for range cellsPerRound {
				now += minute.step()
				x.log.Add(minute, now, a, 1)
				x.plain.Add(minute, now, a, 1)
			}
			x.log.MarkSent(round)
			x.plain.MarkSent(round)
			x.log.Refund(minute, now, a, Take{now - 9*minute.step(), 1}) // repacks all cells
			for since := round - 1; since <= round+1; since++ {
				if got, want := x.log.TakenBy(a.Run, since), x.plain.TakenBy(a.Run, since); got.Hash() != want.Hash() {
					t.Fatalf("round %d, since %d: %d cells, want %d", round, since, len(got.cells), len(want.cells))
				}
			}
		}
	}
}

func TestTheUsualOperationsOnAFullLogDoNotAllocate(t *testing.T) {
	l, now := busyLog(33, 3, 10)
	update := &Log{cells: slices.Clone(l.Clone().cells)}
	allocs := testing.AllocsPerRun(10, func() {
		l.Expire(minute, now)
		l.Add(minute, now, a, 1)
		l.Wait(minute, now, l.Used(minute, now)/2)
		l.UntilEmpty(minute, now)
		l.MarkSent(now)
		l.Join(update)
	})
	if allocs > 0 {
		t.Errorf("%v allocations", allocs)
	}
}

func TestALogIsAsSmallOnAPeer(t *testing.T) {
	l, _ := busyLog(33, 3, 3)
	decoded, err := Decode(l.Append(nil))
	if err != nil {
		t.Fatal(err)
	}
	for how, other := range map[string]*Log{"decoded": decoded, "joined": joined(l), "cloned": l.Clone()} {
		if other.Bytes() > l.Bytes() {
			t.Errorf("%s: %d bytes, want at most %d", how, other.Bytes(), l.Bytes())
		}
	}
}

func TestAFullLogIsSmallAndKnowsItsSize(t *testing.T) {
	for _, c := range []struct {
		cells, writers int
		most           int64
	}{{1, 1, 144}, {5, 1, 480}, {33, 1, 950}, {33, 5, 1800}} {
		l, _ := busyLog(c.cells, c.writers, 3)
		heap := heapPerLog(500, c.cells, c.writers, 3)
		if size := l.Bytes(); size > c.most || heap < 0.9*float64(size) || heap > 1.1*float64(size) {
			t.Errorf("%+v: Bytes is %d, and the heap has %.0f", c, size, heap)
		}
	}
}
