package reservations

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/values"
)

const reservedUntil = 1_800_000_000

// idOf returns an ID in the format of the first release, which has a deadline but no creation time.
func idOf(n byte, deadline int64) (id ID) {
	id[0] = n
	binary.BigEndian.PutUint32(id[16:], uint32(deadline))
	return id
}

func reservation(n byte, cost int64, by crdt.Writer) *Reservation {
	r := &Reservation{ID: idOf(n, reservedUntil)}
	r.Estimate = crdt.Estimate{Limit: "per-user", Key: "alice", Node: "edge-1", Cost: cost}
	r.Apply(by, cost)
	return r
}

func clone(r *Reservation) *Reservation {
	c := *r
	c.account = crdt.PNCounter{}
	c.account.Join(&r.account, maxWriters)
	return &c
}

// same reports whether two copies are equal. It ignores the order of slots, which differs between
// nodes.
func same(a, b *Reservation) bool {
	slots := func(r *Reservation) map[crdt.Slot]bool {
		return maps.Collect(func(yield func(crdt.Slot, bool) bool) {
			for _, s := range r.Account() {
				yield(s, true)
			}
		})
	}
	sameFields := a.ID == b.ID && a.used == b.used && a.Estimate == b.Estimate
	return sameFields && a.Net() == b.Net() && maps.Equal(slots(a), slots(b))
}

// Target returns what the bucket has to pay at each stage, from the start of a reservation until
// long after its deadline.
func TestTheTargetOfAReservation(t *testing.T) {
	open := reservation(1, 100, 7)
	settled, apart := reservation(1, 100, 7), reservation(1, 100, 7)
	settled.Settle(30)
	apart.Estimate.Apart, apart.account = true, crdt.PNCounter{}
	apart.Settle(500)
	waiting := &Reservation{ID: open.ID}
	waiting.Settle(30)
	for _, c := range []struct {
		what string
		r    *Reservation
		now  int64
		want int64
	}{
		{"open", open, reservedUntil - 60, 100}, {"in its last second", open, reservedUntil, 100}, {"abandoned", open, reservedUntil + 1, 0},
		{"settled", settled, reservedUntil - 60, 30}, {"settled, long ago", settled, reservedUntil + 200, 30},
		{"apart", apart, reservedUntil - 60, 0}, {"waiting", waiting, reservedUntil - 60, 0},
	} {
		if got := c.r.Target(c.now); got != c.want {
			t.Errorf("%s: the target is %d, want %d", c.what, got, c.want)
		}
	}
	if open.ID.Absent(reservedUntil+300) || !open.ID.Absent(reservedUntil+301) {
		t.Error("remembered for other than five minutes")
	}
}

// mesh holds several nodes' copies of one reservation and of its bucket, which are replicated
// together. Each node charges or credits what its own copy says is missing, regardless of what the
// others do.
type mesh struct {
	nodes  []*Reservation
	bucket []*crdt.PNCounter
}

func (m *mesh) exchange(from, to int) {
	m.nodes[to].Join(m.nodes[from])
	m.bucket[to].Join(m.bucket[from], maxWriters)
}

func (m *mesh) review(i int, now int64) {
	if more := m.nodes[i].Target(now) - m.nodes[i].Net(); more != 0 {
		m.nodes[i].Apply(crdt.Writer(i+1), more)
		m.bucket[i].Raise(crdt.SlotID{Writer: crdt.Writer(i + 1), Serial: 1}, max(0, -more), max(0, more))
	}
}

// A node reviews a reservation by charging or crediting what its own copy says is missing. Any
// nodes may do so, in any order, any number of times, and with stale copies. Once all copies are
// merged and one node has reviewed it again, the bucket has paid exactly what was used.
func TestWhoeverBearsItTheBucketEndsAtTheTarget(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &mesh{}
		for range 4 {
			m.nodes = append(m.nodes, &Reservation{ID: idOf(1, reservedUntil)})
			m.bucket = append(m.bucket, &crdt.PNCounter{})
		}
		cost := rapid.Int64Range(1, 1000).Draw(t, "cost")
		m.nodes[0] = reservation(1, cost, 1)
		m.bucket[0].Raise(crdt.SlotID{Writer: 1, Serial: 1}, 0, cost)
		now, most := int64(reservedUntil-60), int64(-1)
		node := rapid.IntRange(0, len(m.nodes)-1)
		for range rapid.IntRange(0, 40).Draw(t, "steps") {
			i := node.Draw(t, "node")
			switch rapid.IntRange(0, 4).Draw(t, "what") {
			case 0:
				used := rapid.Int64Range(0, 2000).Draw(t, "used")
				m.nodes[i].Settle(used)
				most = max(most, used)
			case 1:
				now = max(now, reservedUntil-60+rapid.Int64Range(0, 120).Draw(t, "now"))
			case 2:
				m.exchange(i, node.Draw(t, "to"))
			default:
				m.review(i, now)
			}
		}
		meet := func() {
			for range len(m.nodes) {
				for i := range m.nodes {
					m.exchange(i, (i+1)%len(m.nodes))
				}
			}
		}
		meet()
		m.review(2, now)
		meet()
		want := cost
		if most >= 0 {
			want = most
		} else if now > reservedUntil {
			want = 0
		}
		for i, r := range m.nodes {
			bears := -m.bucket[i].Value()
			if r.Net() != want || r.Target(now) != want || bears != want || !same(r, m.nodes[0]) {
				t.Fatalf("node %d: the bucket bears %d, the account says %d, want %d", i, bears, r.Net(), want)
			}
		}
	})
}

func draw(t *rapid.T) *Reservation {
	r := &Reservation{ID: idOf(rapid.Byte().Draw(t, "id"), reservedUntil)}
	if rapid.Bool().Draw(t, "settled") {
		r.Settle(rapid.Int64Range(0, crdt.MaxUsed).Draw(t, "used"))
	}
	if r.used > 0 && rapid.IntRange(0, 3).Draw(t, "known") == 0 {
		return r
	}
	name := rapid.SampledFrom([]string{"per-user", "per-ip", "edge-1", "edge-2"})
	r.Estimate = crdt.Estimate{Limit: name.Draw(t, "limit"), Key: rapid.StringN(1, 20, 80).Draw(t, "key"), Node: name.Draw(t, "node"),
		Cost: rapid.Int64Range(1, crdt.MaxUsed).Draw(t, "cost"), Apart: rapid.IntRange(0, 3).Draw(t, "apart") == 0}
	if !r.Apart {
		for w := range rapid.IntRange(1, 4).Draw(t, "writers") {
			r.Apply(crdt.Writer(w*w+1), rapid.Int64Range(1, crdt.MaxUsed).Draw(t, "n"))
			r.Apply(crdt.Writer(w*w+1), -rapid.Int64Range(0, crdt.MaxUsed).Draw(t, "p"))
		}
	}
	if rapid.Bool().Draw(t, "finalized") {
		r.Finalize()
	}
	return r
}

func TestReservationsJoinByTheLaws(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b, c := draw(t), draw(t), draw(t)
		b.ID, c.ID = a.ID, a.ID
		values.Semilattice(t, func(a, b *Reservation) *Reservation {
			out := clone(a)
			if grew := out.Join(b); out.Join(b) || grew && same(out, a) {
				t.Fatal("learnt what it knew")
			}
			return out
		}, same, a, b, c)
	})
}

// An update reports a change only if it has changed the reservation, so that only real changes are
// replicated.
func TestAChangeOfAReservationIsTold(t *testing.T) {
	a, b := reservation(1, 100, 7), reservation(1, 100, 7)
	if _, settled := a.Used(); settled || a.Join(b) {
		t.Error("a copy brings something new")
	}
	if !a.Settle(30) || a.Settle(30) || a.Settle(20) {
		t.Error("only the larger of two settlements changes something")
	}
	if used, settled := a.Used(); used != 30 || !settled {
		t.Errorf("%d used, %v", used, settled)
	}
	if !b.Join(a) || b.Join(a) {
		t.Error("a settlement is news once")
	}
	b.Apply(8, 5)
	if !a.Join(b) || a.Join(b) {
		t.Error("so is what another writer has moved")
	}
	bare := &Reservation{ID: a.ID}
	if !bare.Join(a) || bare.Join(&Reservation{ID: a.ID}) || !same(bare, a) {
		t.Error("so is the estimate")
	}
	var p Packer
	p.Add(&Reservation{}, 1000)
	if len(p.Take(nil)) > 0 {
		t.Error("a reservation of which nothing is known is packed")
	}
}

func TestAnAccountHasRoomForSoManyWriters(t *testing.T) {
	r := reservation(1, 100, 1)
	for w := crdt.Writer(2); w <= maxWriters; w++ {
		if !r.Apply(w, 1) {
			t.Fatalf("no room for writer %d", w)
		}
	}
	if r.Apply(maxWriters+1, 1) || !r.Apply(1, 1) || r.Net() != 100+maxWriters {
		t.Errorf("net %d", r.Net())
	}
	if o := reservation(1, 100, maxWriters+1); r.Join(o) || len(r.Account()) != maxWriters {
		t.Errorf("%d writers after a join", len(r.Account()))
	}
	var p Packer
	p.Add(r, 1<<20)
	if out, err := unpack(p.Take(nil)); err != nil || !same(out[0], r) {
		t.Error("not decoded: ", err)
	}
}

func goldenBatch() []byte {
	open, moved, waiting := reservation(1, 800, 1<<40+7), reservation(2, 90, 1<<40+7), &Reservation{ID: idOf(3, reservedUntil)}
	moved.Settle(1000)
	moved.Apply(9, 910)
	moved.Key, moved.Node = "bob", "edge-2"
	waiting.Settle(0)
	apart := &Reservation{ID: idOf(4, reservedUntil+60), Estimate: crdt.Estimate{Limit: "per-ip", Key: "192.0.2.1", Node: "edge-1", Cost: 1, Apart: true}}
	var p Packer
	for _, r := range []*Reservation{open, moved, waiting, apart} {
		p.Add(r, 1<<20)
	}
	return p.Take(nil)
}

func TestGoldenReservations(t *testing.T) { values.Golden(t, "reservations", goldenBatch()) }

func unpack(batch []byte) (all []*Reservation, err error) {
	err = Each(batch, func(r *Reservation) { all = append(all, r) })
	return all, err
}

// A batch decodes to the reservations that were packed, and respects its size limit.
func TestABatchOfReservationsBringsBackWhatWentIn(t *testing.T) {
	var p Packer
	rapid.Check(t, func(t *rapid.T) {
		p.Take(nil)
		var in []*Reservation
		most := rapid.IntRange(60, 600).Draw(t, "most")
		for range rapid.IntRange(1, 8).Draw(t, "draws") {
			if r := draw(t); p.Add(r, most) && (r.Known() || r.used > 0) {
				in = append(in, r)
			}
		}
		wire := p.Take(nil)
		if len(in) > 1 && len(wire) > most {
			t.Fatalf("%d bytes, allowed %d", len(wire), most)
		}
		if len(in) == 0 {
			if len(wire) > 0 {
				t.Fatalf("%x of nothing", wire)
			}
			return
		}
		out, err := unpack(wire)
		if err != nil || !slices.EqualFunc(in, out, same) {
			t.Fatalf("%v\n%+v came back as\n%+v", err, in, out)
		}
	})
	p.Add(reservation(1, 800, 7), 1200)
	one := len(p.Take(nil))
	p.Add(reservation(1, 800, 7), 1200)
	p.Add(reservation(2, 800, 7), 1200)
	two := p.Take(nil)
	if len(two)-one > 45 || bytes.Count(two, []byte("per-user")) != 1 {
		t.Errorf("one more of the same limit, node and key costs %d bytes", len(two)-one)
	}
	n := 0
	for p.Add(reservation(byte(n), 1, crdt.Writer(n)), 1200) {
		n++
	}
	if batch := p.Take(nil); len(batch) > 1200 || n < 20 {
		t.Errorf("%d of them in %d bytes", n, len(batch))
	}
}

func TestAnIDSaysWhenItWasMade(t *testing.T) {
	const now = 1_800_000_000
	id := NewID([12]byte{1, 2, 3}, now, now+90)
	if made, known := id.Made(); made != now || !known || id.Deadline() != now+90 || id[2] != 3 {
		t.Errorf("made at %d (%v), until %d", made, known, id.Deadline())
	}
	older := idOf(7, now)
	copy(older[12:], "\x12\x34\x00\x5a")
	if _, known := older.Made(); known {
		t.Error("an id of an older node says when it was made")
	}
}

// A key can be empty, because an Authorization value of just "Bearer " is normalized to "". If such
// a reservation could not be decoded, the others in its batch would be lost with it.
func TestAReservationWithAnEmptyKeyIsReadBack(t *testing.T) {
	in := []*Reservation{reservation(1, 800, 7), reservation(2, 800, 7)}
	in[0].Key = ""
	var p Packer
	for _, r := range in {
		p.Add(r, 1<<20)
	}
	if out, err := unpack(p.Take(nil)); err != nil || !slices.EqualFunc(in, out, same) {
		t.Errorf("got %+v, %v", out, err)
	}
}
