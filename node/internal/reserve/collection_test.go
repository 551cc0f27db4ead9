package reserve

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/replica/replicatest"
)

// crowd is a node with reservations of many keys, some of them settled, beside takes.
func crowd(t testing.TB, count int) (n *node, ids []string) {
	n = quietNode(t, 1_000_000, "1/h", 10_000)
	n.Begin()
	for i := range count {
		ids = append(ids, mustReserve(t, n, fmt.Sprint("key-", i%50), int64(1+i), time.Minute).ID)
		if i%3 == 0 {
			mustSettle(t, n, ids[i], int64(i/2))
		}
		n.Take("bench", fmt.Sprint("other-", i), 1)
	}
	mustSettle(t, n, idText(n.newID(time.Now().Unix(), time.Now().Add(time.Minute).Unix())), 7)
	return n, ids
}

// wantSame compares what two nodes hold of reservations, and of what their buckets bear.
func wantSame(t testing.TB, a, b *node) {
	t.Helper()
	r, o := a.Reservations, b.Reservations
	if r.count() != o.count() || r.states != o.states {
		t.Fatalf("%d %v and %d %v", r.count(), r.states, o.count(), o.states)
	}
	for at := range r.places {
		rec := r.at(uint32(at))
		if rec == nil {
			continue
		}
		if other := o.peek(rec.ID); other == nil || sumReservation(&rec.Reservation, 1) != sumReservation(&other.Reservation, 1) {
			t.Fatalf("%+v\nand %+v", rec, other)
		}
	}
	for i := range 50 {
		mine, _ := a.Look("bench", fmt.Sprint("key-", i))
		theirs, _ := b.Look("bench", fmt.Sprint("key-", i))
		if mine.Level != theirs.Level {
			t.Fatalf("key-%d: %d and %d", i, mine.Level, theirs.Level)
		}
	}
}

// Payloads of every size have reservations, ratings and buckets side by side, within their bound,
// and bring all of it.
func TestReservationsTravelBesideTheRest(t *testing.T) {
	for _, most := range []int{200, 450, 1200, 1 << 18} {
		a, _ := crowd(t, 300)
		b := quietNode(t, 1_000_000, "1/h", 10_000)
		b.Begin()
		from, to := newReplica(a), newReplica(b)
		if n := replicatest.Exchange(t, from, to, most); most > 1<<16 && n != 1 {
			t.Errorf("%d payloads", n)
		}
		wantSame(t, a, b)
		if len(to.Drain(nil)) > 1 {
			t.Error("what a peer said is told as a change of this node's own")
		}
	}
}

// What a bucket bears more goes out before the reservation, and what it bears less behind it.
func TestTheSafeSideGoesOutFirst(t *testing.T) {
	n, _ := crowd(t, 0)
	rep := newReplica(n)
	rep.Drain(nil)
	place := func(id string) uint32 {
		rid, _ := n.parseID(id, 0)
		return n.Reservations.find(rid).place
	}
	at := func(ids []uint32, id uint32) int { return slices.Index(ids, id) }
	bucket := func(ids []uint32) int {
		return slices.IndexFunc(ids, func(id uint32) bool { return id>>30 == 1 })
	}
	id := mustReserve(t, n, "alice", 100, time.Minute).ID
	if ids := rep.Drain(nil); at(ids, place(id)) != 1 || bucket(ids) != 0 {
		t.Errorf("reserved: %x", ids)
	}
	mustSettle(t, n, id, 10)
	if ids := rep.Drain(nil); at(ids, place(id)) != 0 || bucket(ids) != 1 {
		t.Errorf("credited: %x", ids)
	}
	more := mustReserve(t, n, "alice", 100, time.Minute).ID
	rep.Drain(nil)
	mustSettle(t, n, more, 300)
	if ids := rep.Drain(nil); at(ids, place(more)) != 1 || bucket(ids) != 0 || len(ids) != 2 {
		t.Errorf("charged: %x", ids)
	}
	if len(rep.Drain(nil)) > 0 {
		t.Error("told again")
	}
}

func TestAScanHasEveryReservation(t *testing.T) {
	a, _ := crowd(t, 300)
	b := quietNode(t, 1_000_000, "1/h", 10_000)
	b.Begin()
	replicatest.Sync(t, newReplica(a), newReplica(b))
	wantSame(t, a, b)
}

// The audit finds what is missing, once it has rested, and nothing near its end.
func TestTheAuditSeesReservations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := crowd(t, 100)
		b := quietNode(t, 1_000_000, "1/h", 10_000)
		b.Begin()
		from, to := newReplica(a), newReplica(b)
		replicatest.Exchange(t, from, to, 1200)
		audited := func() (n int) {
			from.Kinds[0].Sums(crdt.Readings{}, func(_ uint32, _, state uint64) { n += int(min(state, 1)) })
			return n
		}
		if audited() > 0 {
			t.Error("audited before it rested")
		}
		if n := replicatest.Mend(t, from, to); n > 0 || audited() == 0 {
			t.Errorf("%d items differ of %d", n, audited())
		}
		mustReserve(t, a, "alice", 1, time.Minute)
		if n := replicatest.Mend(t, from, to); n == 0 {
			t.Errorf("the audit brought %d items, and not the reservation that is missing", n)
		}
		wantSame(t, a, b)
		time.Sleep(time.Minute + reservations.Kept/2 + 2*time.Second)
		if audited() > 0 {
			t.Error("audited near its end, when clocks may differ about it")
		}
	})
}

func TestPayloadsOfReservationsOfOtherFormsAreRefused(t *testing.T) {
	n, _ := crowd(t, 1)
	rep := newReplica(n)
	good, _ := rep.Pack(nil, rep.Drain(nil), 1200, 0)
	for name, b := range map[string][]byte{
		"cut off": good[:good[1]], "a longer length": append([]byte{good[0], good[1] | 0x80, 0}, good[2:]...), "no length": {0}, "nothing": {0, 0},
		"reservations cut off": {0, 1, 5},
	} {
		if learnt, err := (newReplica(reserver(t))).Unpack(b, nil); err == nil || len(learnt) > 0 {
			t.Errorf("%s: %d learnt, %v", name, learnt, err)
		}
	}
}

// What is packed is joined, to be told to peers.
func TestReservationsAreStoredAndRestored(t *testing.T) {
	a, ids := crowd(t, 300)
	g := newSegments(a)
	mustSettle(t, a, ids[1], 5)
	b := quietNode(t, 1_000_000, "1/h", 10_000)
	b.Begin()
	h, kept := newSegments(b), replicatest.Store(t, g)
	kept.Restore(t, h, g.Clock(), time.Now())
	kept.Restore(t, h, g.Clock(), time.Now())
	wantSame(t, a, b)
	c := quietNode(t, 1_000_000, "1/h", 10_000)
	c.Begin()
	replicatest.Exchange(t, newReplica(b), newReplica(c), 1200)
	wantSame(t, a, c)
}

// While a snapshot is packed a bucket may bear more, but not less: what is stored of it is no
// less than what the reservations beside it say.
func TestCreditsWaitForASnapshot(t *testing.T) {
	n, _ := crowd(t, 0)
	less, more := mustReserve(t, n, "alice", 100, time.Minute), mustReserve(t, n, "bob", 100, time.Minute)
	which := []int{0}
	packed := 0
	newSegments(n).Pack(t.Context(), which, func(int, []byte) error {
		if packed++; packed > 1 {
			return nil
		}
		if out := mustSettle(t, n, less.ID, 30); out.Applied || !out.Known {
			t.Errorf("%+v", out)
		}
		mustSettle(t, n, more.ID, 130)
		n.Reservations.Tick()
		return nil
	})
	level := func(key string) int64 {
		b, _ := n.Look("bench", key)
		return int64(1_000_000*crdt.Token-b.Level) / int64(crdt.Token)
	}
	if level("alice") != 100 || level("bob") != 130 {
		t.Errorf("alice bears %d, bob %d", level("alice"), level("bob"))
	}
	n.Reservations.Tick()
	if level("alice") != 30 {
		t.Errorf("alice bears %d", level("alice"))
	}
}

// What memory a reservation costs, and what the daemon's tick with many of them.
func TestWhatAReservationCosts(t *testing.T) {
	n := reserver(t)
	if a := testing.AllocsPerRun(100, n.Reservations.Tick); a > 0 {
		t.Errorf("%v allocations a tick without reservations", a)
	}
	n, _ = crowd(t, 3000)
	for range 3000/reviewMost + 1 {
		n.Reservations.Tick()
	}
	if q := len(n.Reservations.queue); q > 0 {
		t.Errorf("%d in the queue after so many ticks as it needs", q)
	}
}

// Whatever of the three kinds comes first, and whatever follows: no payload is over its bound but
// that of one item.
func TestNoOrderOfItemsOverfillsAPayload(t *testing.T) {
	n, _ := crowd(t, 6)
	rep := newReplica(n)
	all := slices.DeleteFunc(rep.Drain(nil), func(id uint32) bool { return id == 1<<30 })
	for most := 30; most < 300; most += 3 {
		for _, first := range all {
			for _, next := range all {
				if payload, covered := rep.Pack(nil, []uint32{first, next}, most, 0); covered < 1 || covered > 1 && len(payload) > most {
					t.Fatalf("%x, %x: %d items in %d bytes of %d", first, next, covered, len(payload), most)
				}
			}
		}
	}
}
