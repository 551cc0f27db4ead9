package store_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

func heap() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// A million buckets with 16-byte keys and one writer each take at most 200 bytes apiece. A scrape
// walks them all while takes continue.
func TestAMillionBucketsAreSmall(t *testing.T) {
	if testing.Short() {
		t.Skip("a million buckets; run go test without -short")
	}
	n := quietNode(t, 100, "10", 2_000_000)
	keys := benchKeys(1_000_000)
	before := heap()
	for _, k := range keys {
		if d, err := n.Take("bench", k, 1); err != nil || !d.Allowed {
			t.Fatal(d, err)
		}
	}
	drained := n.Buckets().Drain(nil, false)[1:] // the first item is the set of limits
	if len(drained) != len(keys) {
		t.Fatalf("%d buckets dirty, want %d", len(drained), len(keys))
	}
	each := float64(heap()-before) / float64(len(keys))
	t.Logf("%.0f bytes a bucket, key included", each)
	if each > 200 {
		t.Errorf("%.0f bytes a bucket, at most 200", each)
	}
	start := time.Now()
	st := n.Stats()
	t.Logf("a scrape over a million buckets: %v", time.Since(start))
	if st.Limits[0].Live != len(keys) || st.Limits[0].CurrentTokens != 99*int64(len(keys)) {
		t.Errorf("the scrape saw %d live buckets with %d tokens", st.Limits[0].Live, st.Limits[0].CurrentTokens)
	}
	runtime.KeepAlive(keys)
}

// A flood has five times as many random keys as max_buckets, and empties each bucket at once.
// Memory stays bounded, existing keys keep their own buckets, and new keys share the overflow buckets.
func TestAFloodOfEmptiedKeysSharesTheOverflowBuckets(t *testing.T) {
	tier.Full(t)
	if testing.Short() {
		t.Skip("a million keys; run go test without -short")
	}
	most := 200_000
	if seeds.Long() {
		most = 1_000_000
	}
	n := quietNode(t, 100, "1/h", uint32(most))
	for i := range 1000 {
		n.Take("bench", fmt.Sprintf("established-%d", i), 10)
	}
	before := heap()
	admitted := 0
	for i := range 5 * most {
		d, err := n.Take("bench", fmt.Sprintf("stranger-%d", i), 100)
		if err != nil {
			t.Fatal(err)
		}
		if d.Allowed {
			admitted++
		}
	}
	grown := heap() - before
	t.Logf("%d strangers admitted, %d MiB", admitted, grown>>20)
	if int(grown) > most*220 {
		t.Errorf("memory grew by %d bytes", grown)
	}
	if admitted > most-1000+limit.OverflowBuckets {
		t.Errorf("%d strangers admitted of a full bucket each, want at most %d and %d shared", admitted, most-1000, limit.OverflowBuckets)
	}
	for i := range 1000 {
		b, err := n.Look("bench", fmt.Sprintf("established-%d", i))
		if err != nil || b.Level != 90*crdt.Token {
			t.Fatalf("established key harmed: %+v, %v", b, err)
		}
	}
	st := n.Stats().Limits[0]
	if st.Overflow != limit.OverflowBuckets || st.Rejected == 0 {
		t.Errorf("overflow %d, rejected %d", st.Overflow, st.Rejected)
	}
}
