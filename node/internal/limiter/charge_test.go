package limiter

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/store"
)

// A charge is counted and stored even if it exceeds what is left. The debt does not carry over to
// the next window.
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

// A quota's debt can be as large as the maximum capacity, and peers accept such a bucket.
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

// A token bucket's debt is capped at a day's refill, or at its capacity if that is more. In shadow
// mode it has no debt.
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

// Changing a limit's capacity or rate does not change a key's debt.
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

// If there is no memory for a key's bucket, the charge empties its overflow bucket, but leaves no
// debt for the other keys that share it.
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

// A node that does not know the cluster's time rejects charges to a quota, because with a wrong
// clock a charge could start a future window.
func TestANodeThatDoesNotKnowTheTimeChargesNoQuota(t *testing.T) {
	q := newQuotas(t, crdt.Quorum)
	q.reach(1)
	q.wall = q.wall.Add(time.Hour) // the clock jumps while no peer is reachable to confirm it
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

// A credit reports how many tokens it actually returned, also after a mistaken charge above the
// capacity.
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

// With on_partition: open, the debts that arise from a partition are forgiven when the partition
// ends. Other debts are not.
func TestOnlyDebtsOfAPartitionAreForgiven(t *testing.T) {
	for _, c := range []struct {
		policy crdt.Policy
		apart  time.Duration // how long a member was unreachable
		whole  time.Duration // how long ago the partition ended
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

// A charge above the maximum capacity is rejected, and causes no integer overflow.
func TestAHugeChargeIsRefused(t *testing.T) {
	n := quietNode(t, 100, "1/h", 10)
	n.Take("bench", "alice", 30)
	if _, err := n.Charge("bench", "alice", math.MaxInt64); err == nil {
		t.Error("it counts")
	}
	n.Adjust("bench", "alice", math.MinInt64)
	wantLevel(t, n, "alice", 100)
}
