package rating

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/ratings"
	"github.com/openclaw/edge/testnet/seeds"
)

// What subjects cost in memory. With OPENCLAW_LONG=1 they are a million; -v tells how long a ranking takes.
func TestASubjectIsSmall(t *testing.T) {
	subjects := 5_000
	if seeds.Long() {
		subjects = 1_000_000
	}
	n, r, now := ratingNode(t), rand.New(rand.NewPCG(5, 5)), crdt.StampAt(time.Now())
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for i := range subjects {
		e := ratings.Entry{Subject: fmt.Appendf(nil, "product-%07d", i)}
		for range 2 {
			e.Rating.Vote(r.Uint64(), 1-r.IntN(3), now)
		}
		n.Ratings.join(&e, now, false, func(uint32) {}) // as a peer's
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	if each := int(after.HeapInuse-before.HeapInuse) / subjects; each > 500 {
		t.Errorf("%d bytes for a subject of two votes, want at most 500", each)
	}
	began := time.Now()
	if got := n.TopRatings(10, ""); len(got) != 10 {
		t.Errorf("%d of 10", len(got))
	}
	t.Logf("the first ten of %d: %v", subjects, time.Since(began))
	runtime.KeepAlive(n)
}
