package limiter

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/store"
)

// quotas is the limiter of a node with a quota of 100 a day, and two peers.
type quotas struct {
	*Limiter
	t     testing.TB
	wall  time.Time
	view  gossip.View
	state refill.Authority
}

func newQuotas(t testing.TB, p crdt.Policy) *quotas {
	q := &quotas{t: t, wall: time.Date(2026, 12, 31, 12, 0, 0, 0, time.UTC)}
	q.view = gossip.View{Self: "b", Phase: gossip.Synced, Members: []gossip.Member{{Node: "a", RTT: 1}, {Node: "b"}, {Node: "c", RTT: 1}}}
	q.Limiter = quietNode(t, 100, "1", 1000)
	q.clock.Wall = func() time.Time { return q.wall }
	q.cfg.View = func() *gossip.View { return &q.view }
	q.clock.View, q.limits.View = q.cfg.View, q.cfg.View
	q.reach(3)
	q.Tick(true)
	if err := q.Force([]crdt.Definition{{Name: "bench", Capacity: 100 * crdt.Token, Window: crdt.Day, Policy: p, MaxBuckets: 1000}}, 2); err != nil {
		t.Fatal(err)
	}
	q.Tick(true)
	return q
}

// reach makes the node reach the first n members.
func (q *quotas) reach(n int) {
	q.state = refill.Authority{Members: 3, Reachable: n, Speeds: [crdt.Policies]float64{crdt.Quorum: 0, crdt.Share: float64(n) / 3, crdt.Open: 1}}
	if n > 1 {
		q.state.Speeds[crdt.Quorum] = 1
	}
	for i := range n {
		q.state.Reach.Add(i)
	}
	q.refill.State.Store(&q.state)
}

// pass lets time pass.
func (q *quotas) pass(d time.Duration) {
	q.wall = q.wall.Add(d)
	q.refill.Local.Add(int64(d))
	q.Tick(true)
}

func (q *quotas) take(cost int64, allowed bool, left crdt.Milli) (d Decision) {
	q.t.Helper()
	d, err := q.Take("bench", "alice", cost)
	if err != nil || d.Allowed != allowed || d.Level != left*crdt.Token {
		q.t.Errorf("%v: a take of %d: %v, %d left, %v; want %v, %d", q.wall, cost, d.Allowed, d.Level/crdt.Token, err, allowed, left)
	}
	return d
}

func TestAQuotaBeginsAnewWithItsWindow(t *testing.T) {
	q := newQuotas(t, crdt.Quorum)
	q.take(70, true, 30)
	q.pass(time.Hour)
	d := q.take(31, false, 30)
	if d.ResetAfter != 11*time.Hour || d.RetryAfter < d.ResetAfter || d.RetryAfter > d.ResetAfter+30*time.Second {
		t.Errorf("eleven hours to midnight: %v, and come back in %v", d.ResetAfter, d.RetryAfter)
	}
	q.pass(11*time.Hour - time.Millisecond)
	q.take(31, false, 30)
	q.pass(time.Millisecond)
	q.take(31, true, 69)
	q.pass(5 * 24 * time.Hour)
	if b, err := q.Look("bench", "alice"); err != nil || b.Level != 100*crdt.Token {
		t.Errorf("a look at a new day: %d, %v", b.Level, err)
	}
}

// Our clock is slow by half a minute, and is set right twelve seconds before midnight.
func TestAClockThatIsSetRightBeginsNoQuotaTooEarly(t *testing.T) {
	q := newQuotas(t, crdt.Quorum)
	skew := func(d time.Duration) { q.view.Members[0].Skew, q.view.Members[2].Skew = d, d }
	skew(30 * time.Second)
	q.pass(2 * time.Second)
	q.pass(12*time.Hour - 44*time.Second)
	q.take(60, true, 40)
	q.wall = q.wall.Add(30 * time.Second)
	for range 11 {
		q.pass(time.Second)
		skew(0) // as packets say by then
		q.take(60, false, 40)
	}
	q.pass(time.Second)
	q.take(60, true, 40)
}

// What was used of a quota stays used, whatever happens to its number.
func TestALoweredQuotaGivesNothingBack(t *testing.T) {
	q := newQuotas(t, crdt.Quorum)
	q.take(70, true, 30)
	for i, capacity := range []crdt.Milli{10, 100} {
		if err := q.Force([]crdt.Definition{{Name: "bench", Capacity: capacity * crdt.Token, Window: crdt.Day, MaxBuckets: 1000}}, uint64(3+i)); err != nil {
			t.Fatal(err)
		}
		for shard := range store.Shards {
			q.Begin()
			q.store.Sweep(shard, false)
		}
	}
	q.take(31, false, 30)
}

// A partition does not move midnight. It decides how much of a new quota this side may spend; of the old one it keeps what
// was left.
func TestAQuotaBehindAPartition(t *testing.T) {
	for policy, c := range map[crdt.Policy]struct{ alone, two crdt.Milli }{crdt.Quorum: {0, 100}, crdt.Share: {33, 66}, crdt.Open: {100, 100}} {
		q := newQuotas(t, policy)
		q.take(70, true, 30)
		q.reach(1)
		q.pass(time.Second)
		q.take(1, true, 29)
		q.pass(24 * time.Hour)
		if b, _ := q.Look("bench", "alice"); b.Level/crdt.Token != c.alone {
			t.Errorf("%s, one of three: %d of a new quota, want %d", policy, b.Level, c.alone)
		}
		q.reach(2)
		q.pass(time.Second)
		q.reach(1)
		q.pass(time.Second)
		if b, _ := q.Look("bench", "alice"); b.Level/crdt.Token != c.two {
			t.Errorf("%s, two of three for a moment: %d of the quota, want %d", policy, b.Level, c.two)
		}
	}
}

// The middle one of the clocks that a node reaches says which day it is.
func TestAWrongClockMovesNobodysMidnight(t *testing.T) {
	const year = 365 * 24 * time.Hour
	q := newQuotas(t, crdt.Quorum)
	q.take(70, true, 30)
	q.view.Members[0].Skew, q.view.Members[2].Skew = year, 800*time.Millisecond
	q.pass(time.Hour)
	q.take(1, true, 29)
	q.pass(11*time.Hour - 700*time.Millisecond) // by the middle clock it is midnight
	q.take(1, true, 99)

	// Our own clock is wrong, and we are alone with it for a while: one more quota at worst.
	q.view.Members[0].Skew, q.view.Members[2].Skew = -year, -year
	q.view.Members[0].RTT = 0
	q.wall = q.wall.Add(year)
	q.reach(1)
	q.pass(time.Second)
	q.pass(time.Minute)
	if q.Now().Year() != 2028 {
		t.Errorf("alone, it goes by its own clock: not %v", q.Now())
	}
	serial := serialOf(q.Limiter)
	q.view.Members[0].RTT = 1
	q.reach(3)
	q.pass(time.Second)
	q.take(1, true, 98)
	if got := serialOf(q.Limiter); got != serial+1 {
		t.Errorf("back on a day it has been in before, its new slots have serial %d, not %d", got, serial+1)
	}
}

// A side of a partition has the same part of a quota whatever the number, and of buckets that begin anew no more than that.
func TestAQuotaThatIsChangedBehindAPartition(t *testing.T) {
	for policy, want := range map[crdt.Policy]crdt.Milli{crdt.Quorum: 0, crdt.Share: 333, crdt.Open: 1000} {
		for _, before := range []crdt.Policy{policy, crdt.Open} {
			q := newQuotas(t, before)
			q.reach(1)
			q.pass(24 * time.Hour)
			if err := q.Force([]crdt.Definition{{Name: "bench", Capacity: 1000 * crdt.Token, Window: crdt.Day, Policy: policy, MaxBuckets: 1000}}, 3); err != nil {
				t.Fatal(err)
			}
			if b, _ := q.Look("bench", "alice"); b.Level/crdt.Token != want {
				t.Errorf("%s, then %s, one of three: %d left of 1,000 instead of 100, want %d", before, policy, b.Level/crdt.Token, want)
			}
		}
	}
}

// What others may spend is not used.
func TestNothingIsUsedOfAQuotaForOthers(t *testing.T) {
	q := newQuotas(t, crdt.Share)
	if err := q.Force([]crdt.Definition{{Name: "bench", Capacity: 100 * crdt.Token, Window: crdt.Day, Policy: crdt.Share, WarnAt: 50, MaxBuckets: 1000}}, 3); err != nil {
		t.Fatal(err)
	}
	q.reach(1)
	q.pass(24 * time.Hour)
	if d, _ := q.Take("bench", "alice", 1); d.Warns() {
		t.Error("a warning at the first take")
	}
	if b, _ := q.Look("bench", "alice"); b.Used != crdt.Token || b.Debt != 0 {
		t.Errorf("%d used, %d in debt, want 1 token", b.Used, b.Debt)
	}
}

// What was used two windows ago is over, also for a peer that asks for all buckets before they are swept.
func TestBucketsBeforeThePreviousWindowAreNotTold(t *testing.T) {
	q := newQuotas(t, crdt.Quorum)
	q.take(70, true, 30)
	held := &q.Find("bench").Held
	q.pass(24 * time.Hour)
	q.pass(24 * time.Hour)
	q.Begin()
	ids, _ := q.Buckets().Scan(0, nil, 100)
	batch, _ := q.Buckets().Pack(nil, ids, 1<<16)
	peer := newQuotas(t, crdt.Quorum)
	peer.pass(48 * time.Hour)
	if learnt := learn(t, peer.Buckets(), batch); len(learnt) > 0 {
		t.Errorf("a peer keeps %d buckets", len(learnt))
	}
	for shard := range store.Shards {
		q.store.Sweep(shard, false)
	}
	if n := held.Load(); n != 0 {
		t.Errorf("%d buckets live on", n)
	}
}

// Answers list the limits of a group by name, also after a window has begun.
func TestAGroupKeepsItsOrder(t *testing.T) {
	n := groupOf(t, nil, 5)
	quota := crdt.Definition{Name: "0", Capacity: crdt.Token, Window: crdt.Day, Groups: []string{"api"}, MaxBuckets: 1000} // younger than a
	if err := n.Force(append(n.InForce().Set.Limits, quota), 3); err != nil {
		t.Fatal(err)
	}
	n.clock.Wall = func() time.Time { return time.Now().Add(24 * time.Hour) }
	n.Tick(true)
	if l := n.Named("api"); len(l) != 2 || l[0].Name != "0" {
		t.Errorf("%s is the first of %d", l[0].Name, len(l))
	}
}

// A client that is refused only because of a partition is told to come back soon, and not tomorrow.
func TestARefusalByAPartitionIsShort(t *testing.T) {
	q := newQuotas(t, crdt.Quorum)
	q.reach(1)
	q.pass(24 * time.Hour)
	if d := q.take(1, false, 0); d.ResetAfter != q.cfg.Lease || d.RetryAfter > time.Minute {
		t.Errorf("come back in %v", d.RetryAfter)
	}
	q.reach(3)
	q.pass(time.Second)
	q.take(100, true, 0)
	if d := q.take(1, false, 0); d.RetryAfter < 11*time.Hour {
		t.Errorf("an empty quota: come back in %v", d.RetryAfter)
	}
}

// A refused request has asked one key twice, and midnight was in between: what is undone is of two windows.
func TestAWindowTurnsInsideARequest(t *testing.T) {
	q, peer := newQuotas(t, crdt.Quorum), newQuotas(t, crdt.Quorum)
	q.pass(12*time.Hour - time.Millisecond)
	q.take(70, true, 30)
	asks := []Ask{ask(q.Limiter, "bench", "alice", 10)}
	q.pass(2 * time.Millisecond)
	peer.pass(12*time.Hour + time.Millisecond)
	asks = append(asks, ask(q.Limiter, "bench", "alice", 20), ask(q.Limiter, "bench", "bob", 101))
	if q.Draw(asks) {
		t.Error("101 of 100 were allowed")
	}
	if before, after := asks[0].Level, asks[1].Level; before != 30*crdt.Token || after != 100*crdt.Token {
		t.Errorf("the response has %d left before midnight and %d after it, want 30 and 100", before/crdt.Token, after/crdt.Token)
	}
	ids, _ := q.Buckets().Scan(0, nil, 100)
	batch, _ := q.Buckets().Pack(nil, ids, 1<<20)
	learn(t, peer.Buckets(), batch)
	for _, n := range []*quotas{q, peer} {
		n.take(1, true, 99)
		if used := n.LookAt(n.Find("bench").Previous(), "alice").Used; used != 70*crdt.Token {
			t.Errorf("%d were used before midnight, want 70", used/crdt.Token)
		}
	}
}
