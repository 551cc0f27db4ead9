package reserve

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/replica/replicatest"
	"github.com/openclaw/edge/testnet/seeds"
)

// gateway is a node with a group of two quotas and a concurrency limit. Its wall clock advances by
// one second for every 2,000 calls.
type gateway struct {
	*node
	t         testing.TB
	now       time.Time
	customers int
}

func newGateway(t testing.TB, customers int) *gateway {
	g := &gateway{t: t, now: time.Now(), customers: customers}
	g.node = quietNode(t, 1_000_000_000, "1/h", 10_000, func(c *limiter.Config) {
		quota := c.Limits[0]
		quota.Rate, quota.Groups = crdt.Rate{}, []string{"chat"}
		calls := quota
		quota.Window, quota.Amount = crdt.Lifetime, "tokens"
		calls.InFlight, calls.Capacity = true, 100*crdt.Token
		c.Limits = []crdt.Definition{quota, quota, calls}
		c.Limits[0].Name, c.Limits[1].Name, c.Limits[2].Name = "customer", "model", "running"
	})
	g.Reservations.Wall = func() time.Time { return g.now }
	g.clock.State.Store(&refill.Authority{Members: 1, Reachable: 1, Speeds: [crdt.Policies]float64{1, 1, 1}})
	g.Limiter.Tick(true)
	g.Begin()
	for i := range customers { // create the buckets first, so that they are not measured as the memory of calls
		if asks := g.operation(limiter.OpTake, i).Asks; !g.DrawHere(asks) {
			t.Fatalf("denied: %+v", asks)
		}
	}
	return g
}

func (g *gateway) operation(kind limiter.OpKind, i int) *limiter.Operation {
	sum, customer := sha256.Sum256(fmt.Append(nil, kind, i)), fmt.Sprintf("org-%032d", i%g.customers)
	op := &limiter.Operation{Kind: kind, Group: "chat", TTL: 2 * time.Minute, Key: hash(sum[:]), Asks: []limiter.Ask{
		{Key: customer, Decision: limiter.Decision{Limit: g.Find("customer"), Cost: 1500}},
		{Key: "large-model", Decision: limiter.Decision{Limit: g.Find("model"), Cost: 1500}},
		{Key: customer, Decision: limiter.Decision{Limit: g.Find("running"), Cost: 1}},
	}}
	if kind != limiter.OpReserve {
		op.Asks = op.Asks[:2]
	}
	return op
}

func (g *gateway) call(i int, keyed bool) (id string) {
	op := g.operation(limiter.OpReserve, i)
	var err error
	if keyed {
		err = Keyed{g.Reservations}.Do(op)
	} else {
		var out Reserved
		out, err = g.ReserveScreened(op.Group, op.Asks, op.TTL)
		op.ID = out.ID
	}
	if err == nil {
		_, err = g.SettleTogether(op.ID, used(200))
	}
	if err != nil {
		g.t.Fatalf("call %d: %v", i, err)
	}
	g.step(time.Second / 2000)
	return op.ID
}

// step stands in for a tick and a round of gossip.
func (g *gateway) step(d time.Duration) {
	g.now = g.now.Add(d)
	g.clock.Local.Add(int64(d))
	g.Reservations.Tick()
	for _, items := range []*Items{g.Items(), Keyed{g.Reservations}.Items()} {
		items.Drain(items.Drain(nil, false), true)
	}
}

// heapOf returns by how many bytes f grows the live heap.
func (g *gateway) heapOf(f func()) int {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	f()
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(g)
	return int(after.HeapAlloc) - int(before.HeapAlloc)
}

// finish makes and finishes calls, and returns the heap bytes per call that the node still holds.
func (g *gateway) finish(calls int, keyed bool) int {
	heap := g.heapOf(func() {
		for i := range calls {
			g.call(i, keyed)
		}
	})
	held := g.count() / 3
	if held < min(calls, 840_000) || heap/held > 400 {
		g.t.Errorf("keyed=%v: %d calls of %d bytes each; want at most 400", keyed, held, heap/held)
	}
	return heap / held
}

// BenchmarkFinishedCalls runs until the records of all calls from the first seven minutes have been
// replaced by newer ones.
func BenchmarkFinishedCalls(b *testing.B) {
	for _, keyed := range []bool{false, true} {
		b.Run(fmt.Sprint("keyed=", keyed), func(b *testing.B) {
			for range b.N {
				g := newGateway(b, 5000)
				b.ReportMetric(float64(g.finish(2*840_000, keyed)), "B/call")
				b.ReportMetric(float64(g.count()/3), "calls")
			}
		})
	}
}

func TestFinishedCallsAreSmall(t *testing.T) {
	seeds.SkipSlow(t)
	for _, keyed := range []bool{false, true} {
		g := newGateway(t, 50)
		g.bounds = bounds{all: defaultBounds.all / 100, share: 1}
		g.finish(8400, keyed)
		for range 20 {
			g.step(10 * time.Minute)
		}
		if g.count() != 0 || len(g.due) != 0 {
			t.Errorf("%d records have not expired", g.count())
		}
	}
}

func TestSyncAndLoadLeaveCallsFrozen(t *testing.T) {
	g, synced, loaded := newGateway(t, 5), newGateway(t, 5), newGateway(t, 5)
	var id string
	for i := range 100 {
		id = g.call(i, i%2 == 0)
	}
	for range 2 {
		ids, _ := g.Items().Scan(0, nil, 1000)
		batch, _ := g.Items().PackFor(nil, ids, 1<<20, 0)
		if err := synced.Items().Join(batch, func(uint32) {}); err != nil {
			t.Fatal(err)
		}
		if err := g.Items().Save(t.Context(), nil, 1000, func(_ int, batch []byte) error {
			return loaded.Items().Load(batch, g.now, crdt.Readings{})
		}); err != nil {
			t.Fatal(err)
		}
	}
	told := newGateway(t, 5)
	replicatest.Exchange(t, newReplica(loaded.node), newReplica(told.node), 1200)
	for _, n := range []*gateway{g, synced, loaded, told} {
		if len(n.byHash)+len(n.queue) > 0 || n.frozen.counts[reservationsBudget].calls != 100 {
			t.Errorf("%d full records, and frozen: %v", len(n.byHash), n.frozen.counts)
		}
		wantSame(t, g.node, n.node)
		if out, err := n.SettleTogether(id, used(200)); err != nil || len(out) != 3 || !out[0].Again || !out[0].Applied {
			t.Errorf("a repeated settlement: %+v, %v", out, err)
		}
	}
}

func TestRestoreKeepsFinishedCallsSmall(t *testing.T) {
	const calls = 2000
	g, restored := newGateway(t, 5), newGateway(t, 5)
	for i := range calls {
		g.call(i, false)
	}
	ids, _ := g.Items().Scan(0, nil, 3*calls)
	batch, _ := g.Items().Pack(nil, ids, 1<<20)
	var backup *Backup
	heap := restored.heapOf(func() {
		var err error
		if backup, err = ReadBackup(restored.Reservations, [][]byte{batch}); err != nil {
			t.Fatal(err)
		}
	})
	backup.Merge()
	if heap > 50*calls {
		t.Errorf("reading the backup took %d bytes per call", heap/calls)
	}
	wantSame(t, g.node, restored.node)
}

func TestFloodOfKeysStaysWithinItsMemory(t *testing.T) {
	const most = 5000
	g := newGateway(t, 50)
	g.bounds.keys, g.bounds.share = most, 1
	keyed := Keyed{g.Reservations}
	send := func(kind limiter.OpKind, i int) limiter.Repeat {
		op := g.operation(kind, i)
		ok, err := keyed.Accepts(op, kind != limiter.OpTake)
		if ok {
			err = keyed.Do(op)
		}
		if err != nil {
			t.Fatal(err)
		}
		g.step(time.Millisecond)
		return op.Repeat
	}
	heap := g.heapOf(func() {
		for halves, kind := range []limiter.OpKind{limiter.OpTake, limiter.OpCharge} {
			for i := range 2 * most {
				send(kind, i)
			}
			if got, want := g.requests(keysBudget), (halves+1)*most/2; got != want {
				t.Errorf("%d requests are held, want %d", got, want)
			}
		}
	})
	if ignored := g.counts.keysIgnored.Load(); heap > 350*most || ignored != 3*most {
		t.Errorf("%d bytes per request, and %d keys ignored", heap/most, ignored)
	}
	if send(limiter.OpCharge, 0) != limiter.Again {
		t.Error("a known key was ignored")
	}
	for i := range most / 8 {
		if send(limiter.OpRefund, i) != limiter.Unknown {
			t.Fatal("a refund has lost its key")
		}
	}
	if _, err := keyed.Accepts(g.operation(limiter.OpRefund, most), true); err == nil {
		t.Error("a refund without room was not rejected")
	}
	g.call(0, true)
}

func TestCompactKeepsEveryField(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	number := func() int64 { return random.Int64N(1 << random.IntN(50)) }
	signed := func() int64 { return number() * (1 - 2*random.Int64N(2)) }
	limits := []*limiter.Limit{nil, {}}
	var c frozenRecords
	held, calls := map[uint32]*reservation{}, map[uint32]uint32{}
	take := func(at uint32) {
		var got reservation
		want := held[at]
		if !slices.Contains(c.attempts(hash(want.ID[:])), at) {
			t.Fatalf("%+v is not indexed", want)
		}
		c.take(calls[at], at, &got)
		if !reflect.DeepEqual(&got, want) {
			t.Fatalf("got  %+v\nwant %+v", got, want)
		}
		delete(held, at)
	}
	for range 5000 {
		at := random.Uint32N(200)
		if held[at] != nil {
			take(at)
			continue
		}
		rec := &reservation{place: at, state: reservationWaiting, changed: number(), keptUntil: number()}
		rec.ID = reservations.NewID(hash{byte(at % 7)}, 0, int64(at%2))
		rec.Settle(number())
		if at%10 != 0 {
			rec.Estimate = crdt.Estimate{Limit: fmt.Sprint(at % 3), Key: "acme/models"[random.IntN(2) : 1+random.IntN(10)], Node: "n", Cost: number(), Apart: at&4 == 0}
			rec.state, rec.linked, rec.family, rec.linkedAt = reservationSettled, true, family(rec.ID[:]), number()
			rec.Request, rec.Void, rec.fresh, rec.limit = reservations.Request(at%6), at&8 == 0, at&16 == 0, limits[at%2]
			rec.ID = xorLimit(rec.ID, rec.Limit)
			rec.ID[23] = byte(at)
			for _, field := range rec.refunds.Fields() {
				*field = signed()
			}
			for range random.IntN(12) {
				rec.Apply(crdt.Writer(number()), signed())
			}
		}
		held[at], calls[at] = rec, c.add(rec)
	}
	for at := range held {
		take(at)
	}
	if c.counts != new(frozenRecords).counts {
		t.Errorf("the counts are %v", c.counts)
	}
}
