package reserve

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/replica/replicatest"
)

func TestARefundWaitsForTheBucketThatHoldsItsEstimate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		maker, owner := reserver(t), reserver(t)
		id := mustReserve(t, maker, "ann", 40, time.Minute).ID
		for _, batch := range maker.Reservations.BatchesOf(map[string]bool{"ann": true}, 1200) {
			if err := owner.joinBatch(batch, false, func(uint32) {}); err != nil {
				t.Fatal(err)
			}
		}
		mustSettle(t, owner, id, 25)
		owner.Reservations.Tick()
		replicatest.Exchange(t, newReplica(maker), newReplica(owner), 1200)
		time.Sleep(time.Second)
		owner.Reservations.Tick()
		if used := owner.LookAt(owner.Find("bench"), "ann").Used; used != 25*crdt.Token {
			t.Errorf("used %v; want 25", used)
		}
	})
}

// BenchmarkSettlement reserves and settles a group of two quotas and a concurrency limit.
func BenchmarkSettlement(b *testing.B) {
	g := newGateway(b, 5000)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		g.call(i, false)
	}
}

func TestEstimateThatAnEditHasSetAsideMakesNoSurplus(t *testing.T) {
	g := newGateway(t, 1)
	quota := crdt.Definition{Name: "bench", Capacity: 100 * crdt.Token, Window: crdt.Lifetime, MaxBuckets: 10}
	daily := quota
	daily.Window = crdt.Day
	if err := g.Replace([]crdt.Definition{daily}, 10); err != nil {
		t.Fatal(err)
	}
	mustReserve(t, g.node, "ann", 40, time.Minute)
	if err := g.Replace([]crdt.Definition{quota}, 11); err != nil {
		t.Fatal(err)
	}
	l := g.Find("bench")
	limiter.Exact{Limit: l, Key: "ann", Tokens: 5, TakenAt: g.now.UnixMilli(), Until: g.now.Add(time.Hour).UnixMilli()}.Apply(g.Limiter)
	if isKept, unexplained := g.readSurplus(l, bucketName{"bench", "ann"}); !isKept || unexplained {
		t.Errorf("with 5 tokens used, the bucket keeps a surplus: %v, and has an unexplained one: %v", isKept, unexplained)
	}
}
