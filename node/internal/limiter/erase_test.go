package limiter

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan"
)

// erasable returns a node with a daily quota of 1000 for each org, whose refill clock reads the
// given number of seconds.
func erasable(t *testing.T, second int) *quotas {
	n := newQuotas(t, crdt.Quorum)
	n.registry.Customers = plan.New(plan.Config{Now: n.Now, Local: n.refill.Local.Load, Logger: slog.New(slog.DiscardHandler)})
	if err := n.Force([]crdt.Definition{{Name: "tokens", Key: "org:header=X-Org", Capacity: 1000 * crdt.Token, Window: crdt.Day, MaxBuckets: 100}}, 3); err != nil {
		t.Fatal(err)
	}
	n.setSecond(second)
	return n
}

func (q *quotas) setSecond(second int) {
	q.refill.Shown[crdt.Quorum].Store(int64(second) * int64(time.Second))
}

// hearErasure delivers a tombstone that erases org=acme at second 10 of the refill clock, without
// purging any buckets.
func (q *quotas) hearErasure() {
	q.registry.Customers.Erase("org", []string{"acme"}, crdt.StampAt(q.wall.Add(-time.Minute)), crdt.Readings{crdt.Quorum: crdt.Instant(10 * time.Second)})
}

func (q *quotas) wantUsed(when string, want crdt.Milli) {
	q.t.Helper()
	if b, _ := q.Look("tokens", "acme"); b.Used != want*crdt.Token {
		q.t.Fatalf("%s: %v tokens are used, want %d", when, b.Used.Tokens(), want)
	}
}

func TestUseBetweenTombstoneAndPurgeStartsAfresh(t *testing.T) {
	for name, use := range map[string]func(*quotas){
		"take":   func(n *quotas) { n.Take("tokens", "acme", 7) },
		"charge": func(n *quotas) { n.Adjust("tokens", "acme", 7) },
	} {
		n := erasable(t, 5)
		n.Take("tokens", "acme", 300)
		n.setSecond(20)
		n.hearErasure()
		use(n)
		n.PurgeErased()
		n.wantUsed(name, 7)
	}
}

// copiesOf returns one function for each way in which a bucket can reach another node. Each uses a
// separate source node, because packing may change the bucket.
func copiesOf(t *testing.T, node func() *quotas) []func(to *quotas) {
	stored, journaling, peer := packAll(t, node().Buckets()), node(), node()
	journaled := journaling.Batch(journaling.Find("tokens"), "acme")
	return []func(*quotas){
		func(to *quotas) { joinAll(t, to.Buckets(), stored, clockOf(to.Limiter), to.wall) },
		func(to *quotas) {
			joinAll(t, to.Buckets(), map[int][][]byte{0: journaled}, clockOf(to.Limiter), to.wall)
		},
		func(to *quotas) { deliver(t, to.Limiter, peer.Limiter, "acme") },
	}
}

func TestOnlyUsageAfterAnErasureCountsInAnyMergeOrder(t *testing.T) {
	before := func() *quotas {
		n := erasable(t, 5)
		n.Take("tokens", "acme", 300)
		return n
	}
	old := copiesOf(t, func() *quotas {
		n := before()
		n.setSecond(20)
		n.Refund(n.Find("tokens"), "acme", 30, new(Refunds)) // a reservation expires on a node that has missed the erasure
		return n
	})
	peer := before().Buckets()
	ids := peer.Drain(nil, false)
	slot, _ := peer.Pack(nil, []uint32{ids[len(ids)-1] | slotItem | openedItem}, 1<<16)
	old = append(old, func(to *quotas) { learn(t, to.Buckets(), slot) })
	recent := copiesOf(t, func() *quotas {
		n := erasable(t, 20)
		n.hearErasure()
		n.Adjust("tokens", "acme", 7)
		return n
	})
	for seed := range uint64(100) {
		random, n := rand.New(rand.NewPCG(seed, 0)), erasable(t, 20)
		events := []func(*quotas){old[random.IntN(len(old))], old[random.IntN(len(old))], recent[random.IntN(len(recent))], (*quotas).hearErasure, (*quotas).PurgeErased}
		for _, i := range random.Perm(len(events)) {
			events[i](n)
		}
		n.PurgeErased()
		n.wantUsed(fmt.Sprint("seed ", seed), 7)
	}
}

func TestABackupFromAfterAnErasureRestoresOnlyLaterUsage(t *testing.T) {
	unaware, aware, n := erasable(t, 5), erasable(t, 12), erasable(t, 20)
	aware.hearErasure()
	n.hearErasure()
	unaware.Take("tokens", "acme", 300)
	aware.Take("tokens", "acme", 20)
	restore := func(from *quotas, estimate time.Duration) {
		for _, batches := range packAll(t, from.Buckets()) {
			if err := n.Buckets().Restore(batches[0], n.wall, crdt.Readings{crdt.Quorum: crdt.Instant(estimate)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	restore(aware, 25*time.Second)
	n.wantUsed("the clock has stalled since the backup", 20)
	restore(unaware, 20*time.Second)
	n.wantUsed("the backup's node had missed the erasure", 20)
}
