package limiter

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/refill"
)

// What has been used counts, whatever was left, and is stored. The next quota owes nothing.
func TestAChargeIsNeverRefused(t *testing.T) {
	q := newQuotas(t, crdt.Quorum)
	q.take(60, true, 40)
	b, err := q.Charge("bench", "alice", 900)
	if err != nil || b.Used != 960*crdt.Token || b.Debt != 860*crdt.Token || b.Level.Whole() != 0 {
		t.Errorf("%+v, %v", b, err)
	}
	q.take(1, false, -860)
	kept := packAll(t, q.Buckets())
	other := newQuotas(t, crdt.Quorum)
	joinAll(t, other.Buckets(), kept, clockOf(q.Limiter), q.wall)
	other.take(1, false, -860)
	q.pass(24 * time.Hour)
	q.take(1, true, 99)
}

// A quota can owe the largest capacity, and peers accept that.
func TestAQuotaOwesAllThatWasUsed(t *testing.T) {
	a, b := newQuotas(t, crdt.Quorum), newQuotas(t, crdt.Quorum)
	from := a.Buckets()
	if _, err := a.Charge("bench", "alice", 1_000_000_000_000); err != nil {
		t.Fatal(err)
	}
	batch, _ := from.Pack(nil, from.Drain(nil, false), maxBatch)
	learn(t, b.Buckets(), batch)
	if look, _ := b.Look("bench", "alice"); look.Used != 1_000_000_000_000*crdt.Token {
		t.Errorf("a peer has %v as used", look.Used.Tokens())
	}
}

// A limit that refills owes a day's refill, or its capacity if that is more. In shadow mode it owes nothing.
func TestAMistakenChargeBlocksAKeyForADay(t *testing.T) {
	for _, c := range []struct {
		rate   string
		shadow bool
		debt   crdt.Milli
	}{{"1/m", false, 1440}, {"1/d", false, 100}, {"1/m", true, 0}} {
		n := quietNode(t, 100, c.rate, 10)
		def := n.Find("bench").Definition
		def.Shadow = c.shadow
		if err := n.Replace([]crdt.Definition{def}, 2); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if b, err := n.Charge("bench", "alice", 1_000_000); err != nil || b.Debt != c.debt*crdt.Token {
				t.Errorf("%+v: it owes %v, %v", c, b.Debt.Tokens(), err)
			}
		}
	}
}

// Another capacity or rate changes nothing about what a key owes.
func TestADebtOutlivesAChangeOfItsLimit(t *testing.T) {
	n := quietNode(t, 100, "1/m", 10)
	if _, err := n.Charge("bench", "alice", 150); err != nil {
		t.Fatal(err)
	}
	def := n.Find("bench").Definition
	def.Capacity = 10 * crdt.Token
	if err := n.Replace([]crdt.Definition{def}, 2); err != nil {
		t.Fatal(err)
	}
	wantLevel(t, n, "alice", -50)
}

// If there is no memory for a key, what it has used is taken from the bucket that it shares: all that is left, and no debt for others.
func TestAChargeWithoutMemoryUsesUpTheSharedBucket(t *testing.T) {
	n := quietNode(t, 100, "1/h", 1)
	n.Take("bench", "alice", 50)
	if _, err := n.Charge("bench", "bob", 5000); err != nil {
		t.Fatal(err)
	}
	if d, _ := n.Take("bench", "bob", 1); d.Allowed || !d.Shared || d.Level != 0 {
		t.Errorf("%+v", d)
	}
	wantLevel(t, n, "alice", 50)
}

// A node that does not know the time would begin a window that a take does not begin.
func TestANodeThatDoesNotKnowTheTimeChargesNoQuota(t *testing.T) {
	q := newQuotas(t, crdt.Quorum)
	q.reach(1)
	q.wall = q.wall.Add(time.Hour) // somebody sets the clock while nobody can be asked
	q.Tick(true)
	_, err := q.Charge("bench", "alice", 900)
	var refusal *api.Refusal
	if !errors.As(err, &refusal) || refusal.Status != 503 {
		t.Errorf("%v", err)
	}
	q.reach(3)
	q.pass(time.Second)
	q.take(1, true, 99)
}

// A credit says what it gave, of a charge by mistake too.
func TestACreditGivesNoMoreThanWasUsed(t *testing.T) {
	n := quietNode(t, 100, "1/h", 10)
	for _, c := range []struct{ charged, credited, given int64 }{{0, 50, 0}, {30, 50, 30}, {5000, 4000, 200}, {3, 1, 1}} {
		if c.charged > 0 {
			if _, err := n.Charge("bench", "alice", c.charged); err != nil {
				t.Fatal(err)
			}
		}
		if d, err := n.Credit("bench", "alice", c.credited); err != nil || d.Cost != c.given {
			t.Errorf("%+v: %d given, %v", c, d.Cost, err)
		}
	}
}

// What a partition under open left as debts is forgiven when it is over. Nothing else is.
func TestOnlyDebtsOfAPartitionAreForgiven(t *testing.T) {
	for _, c := range []struct {
		policy crdt.Policy
		apart  time.Duration // for so long after the start, a member was not reached
		whole  time.Duration // ago
		used   crdt.Milli
	}{
		{crdt.Quorum, time.Minute, time.Second, 5000},
		{crdt.Open, time.Minute, 2 * time.Minute, 5000},
		{crdt.Open, time.Minute, time.Second, 100 + 100 + 30},
		{crdt.Open, 0, time.Second, 5000},
		{crdt.Open, time.Second, time.Second, 5000},
	} {
		n := quietNode(t, 100, "10", 10)
		def := n.Find("bench").Definition
		def.Policy = c.policy
		if err := n.Replace([]crdt.Definition{def}, 2); err != nil {
			t.Fatal(err)
		}
		if _, err := n.Charge("bench", "alice", 5000); err != nil {
			t.Fatal(err)
		}
		n.Begin()
		reach := func(members int, ago time.Duration) {
			n.refill.Local.Store(int64(time.Hour - ago))
			n.store.NoteReach(&gossip.View{Phase: gossip.Synced, Members: make([]gossip.Member, 2)}, &refill.Authority{Reachable: members}, true)
		}
		reach(1, c.whole+c.apart)
		reach(1, c.whole)
		reach(2, c.whole)
		reach(2, 0)
		for i := range store.Shards {
			n.store.Sweep(i, false)
		}
		if b, _ := n.Look("bench", "alice"); b.Used != c.used*crdt.Token {
			t.Errorf("%v, apart for %v, whole for %v: %v are used, want %d", c.policy, c.apart, c.whole, b.Used.Tokens(), c.used)
		}
	}
}

// More than anything ever has is refused, and overflows nothing.
func TestAHugeChargeIsRefused(t *testing.T) {
	n := quietNode(t, 100, "1/h", 10)
	n.Take("bench", "alice", 30)
	if _, err := n.Charge("bench", "alice", math.MaxInt64); err == nil {
		t.Error("it counts")
	}
	n.Adjust("bench", "alice", math.MinInt64)
	wantLevel(t, n, "alice", 100)
}
