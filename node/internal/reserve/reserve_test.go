package reserve

import (
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/replica/replicatest"
)

// reserver is a node that has caught up; its clock ticks when told.
func reserver(t testing.TB) *node {
	n := quietNode(t, 1000, "1/h", 10)
	n.Begin()
	return n
}

// node is a limiter with reservations: all that they need.
type node struct {
	*limiter.Limiter
	*Reservations
	Calls
	clock  *refill.Clock
	config replica.Config
}

func quietNode(t testing.TB, capacity int64, per string, maxBuckets uint32, changes ...func(*limiter.Config)) *node {
	t.Helper()
	rate, err := crdt.ParseRate(per)
	if err != nil {
		t.Fatal(err)
	}
	lease, extrapolation, quiet := 3*time.Second, 600*time.Millisecond, 2600*time.Millisecond
	n := &node{clock: refill.New(refill.Config{Lease: lease, MaxExtrapolation: extrapolation})}
	view, writer := func() *gossip.View { return &gossip.View{Self: "edge-1"} }, crdt.NewWriter("edge-1", rand.Uint32())
	cfg := limiter.Config{
		Node: "edge-1", Writer: writer, Refill: n.clock, View: view, Lease: lease, MaxExtrapolation: extrapolation, Quiet: quiet, Logger: slog.New(slog.DiscardHandler),
		Limits: []crdt.Definition{{Name: "bench", Capacity: crdt.Milli(capacity) * crdt.Token, Rate: rate, MaxBuckets: maxBuckets}},
	}
	for _, change := range changes {
		change(&cfg)
	}
	n.Limiter, err = limiter.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	n.Reservations = New(Config{Cluster: "test", Node: "edge-1", Writer: writer, Takes: n.Limiter, Refill: n.clock, View: view, Settled: n.CaughtUp, Wall: time.Now, Quiet: quiet})
	n.Calls = NewCalls(n.Reservations)
	n.config = replica.Config{
		Kinds: []replica.Kind{
			{Collection: n.Items(), Segments: 1, Names: "r%02d", Prefix: "r"}, // as in a backup
			{Collection: n.Buckets(), Segments: limiter.Segments, Names: "b%02d", Prefix: "b"}},
		Together: n.Reservations, Refill: n.clock, View: view,
	}
	return n
}

func newReplica(n *node) *replica.Replica { return replica.New(n.config) }

func newSegments(n *node) *replica.Segments { return replica.NewSegments(n.config) }

func mustReserve(t testing.TB, n *node, key string, cost int64, ttl time.Duration) Reserved {
	t.Helper()
	out, err := n.Reserve("bench", key, cost, ttl)
	if err != nil || !out.Take.Allowed {
		t.Fatalf("reserve %d of %s at %s: %+v, %v", cost, key, n.Node, out, err)
	}
	return out
}

func mustSettle(t testing.TB, n *node, id string, used int64) Settled {
	t.Helper()
	out, err := n.Settle(id, used)
	if err != nil {
		t.Fatalf("settle with %d at %s: %v", used, n.Node, err)
	}
	return out
}

func wantLevel(t testing.TB, n *node, key string, want crdt.Milli) {
	t.Helper()
	b, err := n.Look("bench", key)
	if err != nil || b.Level != want*crdt.Token {
		t.Errorf("%s: %s has %d millitokens, want %d (%v)", n.Node, key, b.Level, want, err)
	}
}

// wantRefusal tells when an error is another refusal, or none.
func wantRefusal(t testing.TB, err error, status int, detail string) {
	t.Helper()
	var r *api.Refusal
	if !errors.As(err, &r) || r.Status != status || !strings.Contains(r.Detail, detail) {
		t.Errorf("%v; want %d: %s", err, status, detail)
	}
}

// One node, from the estimate to the use, whichever is more; a second settlement says so.
func TestASettlementReplacesTheEstimate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := reserver(t)
		less, more := mustReserve(t, n, "alice", 100, time.Minute), mustReserve(t, n, "alice", 200, time.Minute)
		if left := time.Until(less.Expires); left < time.Minute || left > time.Minute+time.Second || less.ID == more.ID {
			t.Errorf("expires in %v", left)
		}
		wantLevel(t, n, "alice", 700)
		for i, c := range []struct {
			id    string
			used  int64
			again bool
			left  crdt.Milli
		}{{less.ID, 30, false, 770}, {less.ID, 30, true, 770}, {more.ID, 950, false, 20}, {more.ID, 950, true, 20}} {
			out := mustSettle(t, n, c.id, c.used)
			if !out.Known || !out.Applied || out.Again != c.again || out.Used != c.used || out.Estimate.Key != "alice" || out.Estimate.Limit != "bench" {
				t.Errorf("step %d: %+v", i, out)
			}
			wantLevel(t, n, "alice", c.left)
		}
		_, err := n.Settle(less.ID, 31)
		wantRefusal(t, err, 409, "already settled with 30 tokens")
		none := mustReserve(t, n, "alice", 20, time.Minute)
		mustSettle(t, n, none.ID, 0)
		wantLevel(t, n, "alice", 20)
		if out, err := n.Reserve("bench", "alice", 21, time.Minute); err != nil || out.Take.Allowed || out.ID != "" {
			t.Errorf("a dry bucket: %+v, %v", out, err)
		}
		time.Sleep(7 * time.Minute)
		n.Reservations.Tick()
		wantLevel(t, n, "alice", 20)
		if c := n.Reservations.counts; c.reserved.Load() != 3 || c.settled.Load() != 3 || c.repeated.Load() != 2 || c.contradicted.Load() != 1 || c.refused.Load() != 1 || c.freed.Load() != 0 {
			t.Errorf("%+v", c)
		}
	})
}

// A caller that never settles gets the estimate back, once, and not before its time. One that settles within five
// minutes after it pays; later is too late.
func TestAnAbandonedReservationFreesItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := reserver(t)
		out := mustReserve(t, n, "alice", 100, 90*time.Second)
		late := mustReserve(t, n, "bob", 100, time.Second)
		end := mustReserve(t, n, "carol", 100, 1500*time.Millisecond)
		time.Sleep(time.Until(out.Expires))
		for range 3 {
			n.Reservations.Tick()
		}
		wantLevel(t, n, "alice", 900)
		wantLevel(t, n, "bob", 1000)
		time.Sleep(time.Second)
		for range 3 {
			n.Reservations.Tick()
			wantLevel(t, n, "alice", 1000)
		}
		if s := n.Reservations.inStates(); s != [reservationStates]int{reservationFreed: 3} || n.Reservations.counts.freed.Load() != 3 {
			t.Errorf("in states %v, freed %d", s, n.Reservations.counts.freed.Load())
		}
		time.Sleep(time.Until(late.Expires.Add(reservations.Kept)))
		if s := mustSettle(t, n, late.ID, 40); !s.Applied || s.Again {
			t.Errorf("%+v", s)
		}
		wantLevel(t, n, "bob", 960)
		time.Sleep(2 * time.Second)
		_, err := n.Settle(end.ID, 40)
		wantRefusal(t, err, 410, "record the usage")
		wantLevel(t, n, "carol", 1000)
		time.Sleep(2 * time.Minute)
		n.Reservations.Tick()
		r := n.Reservations
		if r.held.Load() != 0 || r.count()+len(r.due)+len(r.queue)+len(r.unapplied) > 0 || r.states != [reservationStates]int{} {
			t.Errorf("at the end: %+v", r)
		}
		wantLevel(t, n, "bob", 960)
		again := mustReserve(t, n, "alice", 100, time.Second)
		mustSettle(t, n, again.ID, 10)
		wantLevel(t, n, "alice", 990)
	})
}

func TestIDsThatAreNoneAreRefused(t *testing.T) {
	n, other := reserver(t), reserver(t)
	other.Cluster = "another"
	id := mustReserve(t, n, "alice", 100, time.Minute).ID
	if len(id) != 32 || strings.Contains(id, "alice") {
		t.Errorf("%q", id)
	}
	for range 1000 {
		if text := idText(n.newID(0, 0)); text[0] == '-' {
			t.Fatalf("%q is an option, for a shell", text)
		}
	}
	raw, _ := base64.RawURLEncoding.DecodeString(id)
	for i := range raw { // every bit counts
		b := slices.Clone(raw)
		b[i] ^= 1 << (i % 8)
		_, err := n.Settle(base64.RawURLEncoding.EncodeToString(b), 1)
		wantRefusal(t, err, 404, "no such reservation")
	}
	_, err := other.Settle(id, 1)
	wantRefusal(t, err, 404, "no such reservation")
	for _, text := range []string{"", "x", id[:31], id + "A", id[:31] + "=", strings.Repeat("/", 32), strings.Repeat("x", 5000)} {
		_, err := n.Settle(text, 1)
		wantRefusal(t, err, 400, "expected 32 letters")
	}
	for _, used := range []int64{-1, crdt.MaxUsed + 1} {
		_, err := n.Settle(id, used)
		wantRefusal(t, err, 400, "expected an integer from 0 to 1000000000")
	}
	future := n.newID(time.Now().Unix(), time.Now().Add(2*time.Hour).Unix())
	_, err = n.Settle(idText(future), 1)
	wantRefusal(t, err, 404, "no such reservation")
	for _, ttl := range []time.Duration{0, -time.Second, time.Second - 1, time.Hour + 1} {
		_, err := n.Reserve("bench", "alice", 1, ttl)
		wantRefusal(t, err, 400, "(1s to 1h0m0s)")
	}
	_, err = n.Reserve("bench", "alice", 1001, time.Minute)
	wantRefusal(t, err, 400, "more than the capacity")
	if _, err := n.Reserve("nope", "alice", 1, time.Minute); !errors.Is(err, limiter.ErrUnknownLimit) {
		t.Error(err)
	}
	wantLevel(t, n, "alice", 900)
	if held := n.Reservations.count(); held != 1 {
		t.Errorf("%d reservations: what was refused is remembered", held)
	}
}

// Beyond the bounds nothing is taken and nothing noted; what peers say has a quarter more room.
func TestReservationsAreBounded(t *testing.T) {
	n, peer := reserver(t), reserver(t)
	n.Reservations.bounds = bounds{all: 8, waiting: 2, share: 8}
	unknown := func() string { return idText(n.newID(time.Now().Unix(), time.Now().Add(time.Minute).Unix())) }
	first := unknown()
	if out := mustSettle(t, n, first, 5); out.Known || out.Applied || out.Again {
		t.Errorf("%+v", out)
	}
	if out := mustSettle(t, n, first, 5); out.Known || !out.Again {
		t.Errorf("%+v", out)
	}
	mustSettle(t, n, unknown(), 5)
	_, err := n.Settle(unknown(), 5)
	wantRefusal(t, err, 503, "no record of the reservation")
	for range 8 {
		mustReserve(t, n, "alice", 10, time.Minute)
	}
	_, err = n.Reserve("bench", "alice", 10, time.Minute)
	wantRefusal(t, err, 503, "shorter ttl")
	wantLevel(t, n, "alice", 920)
	for range 5 {
		mustReserve(t, peer, "alice", 10, time.Minute)
	}
	replicatest.Exchange(t, newReplica(peer), newReplica(n), 1200)
	if held, c := n.Reservations.count(), n.Reservations.counts; held != 12 || c.noMemory.Load() != 3 || c.full.Load() != 2 {
		t.Errorf("%d held, %d not kept, %d times full", held, c.noMemory.Load(), c.full.Load())
	}
	wantLevel(t, n, "alice", 870) // its bucket came all the same
}

// Settled ones do not count.
func TestOneKeyCannotUseUpTheReservations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, peer := reserver(t), reserver(t)
		n.Reservations.bounds = bounds{all: 100, waiting: 25, share: 4}
		for range 2 {
			mustReserve(t, peer, "alice", 1, time.Second)
			mustReserve(t, n, "alice", 1, time.Second)
			for range 5 {
				mustSettle(t, n, mustReserve(t, n, "alice", 1, time.Second).ID, 0)
			}
		}
		replicatest.Exchange(t, newReplica(peer), newReplica(n), 1200)
		_, err := n.Reserve("bench", "alice", 1, time.Second)
		wantRefusal(t, err, 503, "this key has reached its maximum of 4 reservations")
		mustReserve(t, n, "bob", 1, time.Hour)
		time.Sleep(time.Second + reservations.Kept + 2*time.Second)
		n.Reservations.Tick()
		mustReserve(t, n, "alice", 1, time.Second)
		if shares := len(n.Reservations.shares.of["bench"].keys); shares != 2 {
			t.Errorf("%d keys are counted, and two have reservations", shares)
		}
	})
}

// A peer's reservation that ends later than any can is not kept: it would stay for years.
func TestWhatEndsTooLateIsNotKept(t *testing.T) {
	n, peer := reserver(t), reserver(t)
	now := time.Now()
	for _, ends := range []time.Duration{time.Minute, 2 * time.Hour} {
		id := peer.newID(now.Unix(), now.Add(ends).Unix())
		rec := peer.Reservations.getOrCreate(id, reservations.Reserve, now.Unix())
		rec.Settle(5)
		peer.Reservations.touch(rec, false)
	}
	replicatest.Exchange(t, newReplica(peer), newReplica(n), 1200)
	if held, early := n.Reservations.count(), n.Reservations.counts.early.Load(); held != 1 || early != 1 {
		t.Errorf("%d held, %d refused as too late; want one of each", held, early)
	}
}

// What the backup or the overflow bucket served is not given back to the key's own.
func TestWhatWasServedApartStaysApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := reserver(t)
		def := n.Find("bench").Definition
		def.Backup, def.MaxBuckets = &crdt.Backup{Capacity: 50 * crdt.Token, Rate: def.Rate}, 1
		if err := n.Replace([]crdt.Definition{def}, 2); err != nil {
			t.Fatal(err)
		}
		mustReserve(t, n, "alice", 1000, time.Hour)
		n.SetFailover(true)
		out := mustReserve(t, n, "alice", 20, time.Minute)
		if !out.Take.Backup {
			t.Errorf("%+v", out)
		}
		if s := mustSettle(t, n, out.ID, 5); !s.Applied || s.Estimate.Cost != 20 {
			t.Errorf("%+v", s)
		}
		abandoned := mustReserve(t, n, "alice", 20, time.Minute)
		over := mustReserve(t, n, "bob", 300, time.Minute)
		if s := mustSettle(t, n, over.ID, 200); !s.Estimate.Apart {
			t.Errorf("what the overflow bucket served is not told apart: %+v", s)
		}
		time.Sleep(time.Until(abandoned.Expires) + 2*time.Second)
		n.Reservations.Tick()
		wantLevel(t, n, "alice", 0)
		n.SetFailover(false)
		n.clock.State.Store(&refill.Authority{Speeds: [crdt.Policies]float64{1, 1, 1}})
		b, _ := n.Look("bench", "bob")
		all, _ := n.Take("bench", "bob", 800)
		more, _ := n.Take("bench", "bob", 1)
		if b.Level != 1000*crdt.Token || !all.Allowed || more.Allowed {
			t.Errorf("the overflow bucket does not have exactly the usage: %+v, %+v", all, more)
		}
	})
}

// A settlement that overtakes its reservation waits for it.
func TestASettlementMayOvertakeItsReservation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := reserver(t), reserver(t)
		from, to := newReplica(a), newReplica(b)
		out := mustReserve(t, a, "alice", 100, time.Minute)
		if s := mustSettle(t, b, out.ID, 30); s.Known || s.Applied {
			t.Errorf("%+v", s)
		}
		if _, err := b.Settle(out.ID, 31); err == nil {
			t.Error("two figures on one node")
		}
		replicatest.Exchange(t, from, to, 1200)
		b.Reservations.Tick()
		replicatest.Exchange(t, to, from, 1200) // both call themselves edge-1: either may bear it
		a.Reservations.Tick()
		replicatest.Exchange(t, from, to, 1200)
		b.Reservations.Tick()
		wantLevel(t, a, "alice", 970)
		wantLevel(t, b, "alice", 970)
		if s := b.Reservations.inStates(); s != [reservationStates]int{reservationSettled: 1} {
			t.Errorf("in states %v", s)
		}
	})
}

// A node that has started again leaves a reservation alone until it has caught up: a
// bucket that is still to come would look full, and have no room for a credit.
func TestARestartedNodeWaitsForItsPast(t *testing.T) {
	a, b := reserver(t), quietNode(t, 1000, "1/h", 10)
	id := mustReserve(t, a, "alice", 100, time.Minute).ID
	from, to := newReplica(a), newReplica(b)
	ids := from.Drain(nil)
	pass := func(ids []uint32) {
		payload, _ := from.Pack(nil, ids, 1<<16, 0)
		if _, err := to.Unpack(payload, nil); err != nil {
			t.Fatal(err)
		}
	}
	pass(ids[len(ids)-1:]) // the reservation alone
	mustSettle(t, b, id, 30)
	b.Reservations.Tick()
	wantLevel(t, b, "alice", 1000)
	pass(ids)
	b.Reservations.Tick()
	wantLevel(t, b, "alice", 900)
	b.Begin()
	b.Reservations.Tick()
	wantLevel(t, b, "alice", 970)
}

// A bucket that was evicted meanwhile is full: a credit finds no room there, and a charge does.
func TestABucketThatIsGoneIsFull(t *testing.T) {
	n := reserver(t)
	less, more := mustReserve(t, n, "alice", 100, time.Minute), mustReserve(t, n, "bob", 100, time.Minute)
	def := n.Find("bench").Definition
	def.Policy = crdt.Share // its buckets begin anew
	if err := n.Replace([]crdt.Definition{def}, 2); err != nil {
		t.Fatal(err)
	}
	if s := mustSettle(t, n, less.ID, 30); !s.Applied {
		t.Errorf("%+v", s)
	}
	mustSettle(t, n, more.ID, 130)
	wantLevel(t, n, "alice", 1000)
	wantLevel(t, n, "bob", 970)
}

// A limit is missing from the config for a while. What is settled meanwhile counts once it is back.
func TestASettlementWaitsForItsLimit(t *testing.T) {
	n := reserver(t)
	r, def := mustReserve(t, n, "alice", 500, time.Minute), n.Find("bench").Definition
	other := def
	other.Name = "other"
	for version, limits := range [][]crdt.Definition{{other}, {def, other}} {
		if err := n.Replace(limits, uint64(version+2)); err != nil {
			t.Fatal(err)
		}
		if version == 0 {
			if s := mustSettle(t, n, r.ID, 100); s.Applied {
				t.Errorf("%+v", s)
			}
		}
		n.Reservations.Tick()
	}
	wantLevel(t, n, "alice", 900)
}

// The node that made a reservation answers for it, as long as it is heard. Otherwise one of those that hear each other does, the same for
// all of them, and another one for another reservation.
func TestAReservationHasOneOwner(t *testing.T) {
	n := reserver(t)
	v, share := viewOf("edge-1", "edge-2", "edge-3", "edge-4"), map[string]int{}
	var all, some refill.Members
	for i := range v.Members {
		all.Add(i)
		if i != 3 {
			some.Add(i)
		}
	}
	for range 300 {
		rec := &reservation{Reservation: reservations.Reservation{ID: n.newID(0, 1), Estimate: crdt.Estimate{Node: "edge-4"}}}
		owners := map[string]bool{}
		for _, v.Self = range []string{"edge-1", "edge-2", "edge-3"} {
			if name := fallbackOwner(v, all, rec); name != "edge-4" {
				t.Fatalf("%s answers for a reservation of edge-4, which %s hears", name, v.Self)
			}
			owners[fallbackOwner(v, some, rec)] = true
		}
		for name := range owners {
			share[name]++
		}
		if len(owners) != 1 {
			t.Fatalf("several answer for one reservation: %v", owners)
		}
	}
	if len(share) != 3 || share["edge-1"] < 60 || share["edge-2"] < 60 || share["edge-3"] < 60 {
		t.Error(fmt.Sprint(share))
	}
}

func viewOf(names ...string) *gossip.View {
	v := &gossip.View{}
	for _, name := range names {
		v.Members = append(v.Members, gossip.Member{Node: name})
	}
	return v
}

// A machine without a battery starts in 1970, until it hears what time it is.
func TestAClockThatIsSetForwardHoldsNobodyUp(t *testing.T) {
	n, now := reserver(t), time.Unix(1000, 0)
	n.Wall = func() time.Time { return now }
	mustReserve(t, n, "alice", 1, time.Minute)
	now = time.Unix(1_000_000_000, 0)
	mustReserve(t, n, "bob", 1, time.Minute)
	n.Reservations.Tick()
	n.Reservations.Tick()
	if held := n.held.Load(); held != 1 {
		t.Errorf("%d reservations are held, 1 has not ended", held)
	}

	now = time.Unix(1<<50, 0) // a tick that visits every second on the way would take months
	done := make(chan struct{})
	go func() {
		defer close(done)
		n.Reservations.Tick()
	}()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("the tick does not end")
	}
}

func TestAClockThatIsSetBackReopensAndExpiresReservations(t *testing.T) {
	n, now := reserver(t), time.Unix(1_000_000_000, 0)
	n.Wall = func() time.Time { return now }
	mustReserve(t, n, "alice", 1, 10*time.Second)
	mustReserve(t, n, "bob", 1, 10*time.Second)
	for _, p := range n.places[1:] { // as if they had arrived while the clock was a minute ahead
		n.restate(p.rec, now.Unix()+60)
	}
	n.queue, n.second = nil, n.second+60
	for _, p := range n.places[1:] {
		p.rec.queued = false
	}
	for _, step := range []struct {
		after time.Duration
		open  int
	}{{0, 2}, {12 * time.Second, 0}} {
		now = now.Add(step.after)
		n.Reservations.Tick()
		if open := n.inStates()[reservationOpen]; open != step.open {
			t.Errorf("after %v, %d reservations are open, want %d", step.after, open, step.open)
		}
	}
}
