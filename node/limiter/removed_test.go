package limiter

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
)

// without is a node whose file lacks the limit bench for now.
func without(t testing.TB, n *Limiter) (back func()) {
	def := n.Find("bench").Definition
	other := def
	other.Name = "other"
	if err := n.Replace([]crdt.Definition{other}, 2); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := n.Replace([]crdt.Definition{def, other}, 3); err != nil {
			t.Fatal(err)
		}
	}
}

func sweepAll(n *Limiter) {
	n.Begin() // a starting node sweeps nothing
	for i := range shards {
		n.sweep(i)
	}
}

// A limit is missing from the file until somebody mends it. What was used of it still counts.
func TestALimitThatIsMissingForAWhileKeepsItsCounts(t *testing.T) {
	n := quietNode(t, 100, "1/h", 1000)
	n.Take("bench", "alice", 30)
	back := without(t, n)
	sweepAll(n)
	back()
	wantLevel(t, n, "alice", 70)
}

// Nor does a restart without it lose them: they are loaded, stored again, and there when it is back.
func TestARestartWithoutALimitKeepsItsCounts(t *testing.T) {
	first, second, third := quietNode(t, 100, "1/h", 1000), quietNode(t, 100, "1/h", 1000), quietNode(t, 100, "1/h", 1000)
	first.Take("bench", "alice", 30)
	back := without(t, second)
	joinAll(t, second.Buckets(), packAll(t, first.Buckets()), clockOf(first), first.Now())
	joinAll(t, second.Buckets(), packAll(t, first.Buckets()), clockOf(first), first.Now())
	sweepAll(second)
	kept := packAll(t, second.Buckets())
	joinAll(t, third.Buckets(), kept, clockOf(second), second.Now())
	wantLevel(t, third, "alice", 70)
	back()
	wantLevel(t, second, "alice", 70)
}

// What nobody asked for within a month goes, and so does what exceeds the room for it.
func TestBucketsOfRemovedLimitsGoInTheEnd(t *testing.T) {
	n := quietNode(t, 100, "1/d", 1000)
	n.Take("bench", "alice", 99)
	held := &n.Find("bench").Held
	without(t, n)
	for _, c := range []struct {
		at   crdt.Instant
		held int64
	}{{removedTTL, 1}, {removedTTL + 1, 0}} {
		n.refill.Shown[crdt.Quorum].Store(int64(c.at))
		sweepAll(n)
		if got := held.Load(); got != c.held {
			t.Errorf("%d buckets are held after %v", got, c.at)
		}
	}
}

// While a quota is removed, a key's erased bucket and its later one can be held under different window IDs. They meet when the quota returns.
func TestAReturningQuotaDoesNotMergeAnErasedBucket(t *testing.T) {
	configure := func(q *quotas) {
		if err := q.Force([]crdt.Definition{{Name: "quota", Capacity: 100 * crdt.Token, Window: crdt.Day, MaxBuckets: 1000}}, 3); err != nil {
			t.Fatal(err)
		}
		q.Tick(true)
	}
	bucket := func(cost int64, at time.Duration) crdt.Bucket {
		q := newQuotas(t, crdt.Quorum)
		q.refill.Shown[crdt.Quorum].Store(int64(at))
		configure(q)
		q.Take("quota", "alice", cost)
		b := q.table.find(q.Find("quota"), "alice")
		defer b.unlock()
		return b.Clone()
	}
	for first := range 2 { // the bucket under the second ID has to move
		q := newQuotas(t, crdt.Quorum)
		q.refill.Shown[crdt.Quorum].Store(int64(time.Hour))
		erased, later := bucket(30, time.Minute), bucket(1, 3*time.Minute)
		later.NoteErasure(crdt.Instant(2 * time.Minute))
		for i, b := range []crdt.Bucket{erased, later} {
			q.keepRemoved(q.removedLimit(&crdt.Entry{Limit: "quota", Bucket: b}, i^first), "alice", &b, true)
		}
		configure(q)
		if b, err := q.Look("quota", "alice"); err != nil || b.Level != 99*crdt.Token {
			t.Errorf("erased bucket under ID %d: %d millitokens are left, want 99 tokens (%v)", first, b.Level, err)
		}
	}
}
