package persistence

import (
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/seeds"
)

// This test covers a full snapshot of many buckets, a snapshot of a few changed segments, and the
// restore, with files and with KV. With OPENCLAW_LONG=1 it uses a million buckets, and -v prints
// the timings.
func TestAMillionBuckets(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, backend := range []string{config.BackendLocal, config.BackendCloudflare} {
		t.Run(backend, func(t *testing.T) { saveAndRestoreMany(t, backend) })
	}
}

// saveAndRestoreMany runs TestAMillionBuckets with one backend.
func saveAndRestoreMany(t *testing.T, backend string) {
	keys := make([]string, 50_000)
	if seeds.Long() {
		keys = make([]string, 1_000_000)
	}
	server := kv.New(kv.Config{})
	defer server.Close()
	c := fixture.Config(t)
	c.Limits = []crdt.Definition{fixture.Definition(t, "hourly", 1000, "100/h")}
	c.Persist = config.Persist{SnapshotEvery: time.Hour, ReconcileEvery: 24 * time.Hour, Backend: backend} // the test requests each snapshot itself
	inKV(&c, server.RoundTripper())
	n, _, stop := nodetest.Start(t, c, inside.New)
	for i := range keys {
		keys[i] = fmt.Sprintf("key-%012d", i)
		if d, err := n.Take("hourly", keys[i], int64(1+i%700)); err != nil || !d.Allowed {
			t.Fatalf("%s: %+v, %v", keys[i], d, err)
		}
	}
	round := func(what string) (values uint64, calls int) {
		t.Helper()
		before, called, began := n.Stats().Store.Stores[0], server.Stats().Total(), time.Now()
		if err := n.Snapshot(t.Context()); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		took := time.Since(began)
		after := n.Stats().Store.Stores[0]
		values, calls = after.Written-before.Written, server.Stats().Total()-called
		megabytes := float64(after.WrittenBytes-before.WrittenBytes) / 1e6
		t.Logf("%s: %v, %d values, %.1f MB, %d calls of KV", what, took.Round(time.Millisecond), values, megabytes, calls)
		return values, calls
	}
	if values, calls := round("full round"); values < limiter.Segments || calls > 20 {
		t.Errorf("%d values in %d calls, for %d segments", values, calls, limiter.Segments)
	}
	nodetest.Eventually(t, "nothing has changed", func() bool { // gossip marks a bucket as changed again when it sends it
		values, calls := round("nothing changed")
		return values == 0 && calls <= 1 // a requested snapshot lists KV, to verify its bases
	})
	touched := 0
	for _, key := range keys {
		if n.Find("hourly").Segment(key) < 10 && touched < 1000 {
			n.Take("hourly", key, 1)
			touched++
		}
	}
	if values, _ := round("ten segments changed"); values != 1 {
		t.Errorf("%d values were written for ten segments", values)
	}
	levels := make([]crdt.Milli, len(keys))
	for i, key := range keys {
		b, _ := n.Look("hourly", key)
		levels[i] = b.Level
	}
	stop()

	if backend == config.BackendCloudflare {
		c.DataDir = nodetest.Disk(t) // restore from KV alone
	}
	began := time.Now()
	n, _, _ = nodetest.Start(t, c, inside.New)
	t.Logf("restored and ready after %v", time.Since(began).Round(time.Millisecond))
	for i, key := range keys {
		b, _ := n.Look("hourly", key)
		if d := b.Level - levels[i]; len(b.Slots) == 0 || d < 0 || d > 10*crdt.Token { // allow for refill, at one token per 36 s
			t.Fatalf("%s restored at %v, was at %v", key, b.Level, levels[i])
		}
	}
}

// A node crashes when its chain has nearly as many deltas and bytes as it can have. With
// OPENCLAW_LONG=1 it has a million buckets, and -v prints the time of the start.
func TestAStartWithTheLongestChain(t *testing.T) {
	fixture.SkipIfShort(t)
	const deltas = 380
	count := 20_000
	if seeds.Long() {
		count = 1_000_000
	}
	c := fixture.Config(t)
	c.Limits = []crdt.Definition{{Name: "trial", Capacity: 100 * crdt.Token, Window: crdt.Lifetime, MaxBuckets: uint32(2 * count)}}
	c.Persist.SnapshotEvery = time.Hour
	n, _, stop := nodetest.Start(t, c, inside.New)
	used := make([]crdt.Milli, count)
	save := func(from, to int) {
		for i := from; i < to; i++ {
			if d, err := n.Take("trial", costKey(i), 1); err != nil || !d.Allowed {
				t.Fatalf("%s: %+v, %v", costKey(i), d, err)
			}
			used[i] += crdt.Token
		}
		n.Buckets().Drain(nil, false) // otherwise gossip would mark the buckets again after the snapshot
		if err := n.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	save(0, count)
	perDelta := count * 8 / 10 / deltas
	for i := range deltas {
		save(i*perDelta, (i+1)*perDelta)
	}
	left := nodetest.Disk(t)
	if err := os.CopyFS(left+"/snapshots", os.DirFS(c.DataDir+"/snapshots")); err != nil {
		t.Fatal(err)
	}
	stop()

	c.DataDir = left
	began := time.Now()
	n, _, _ = nodetest.Start(t, c, inside.New)
	took, read := time.Since(began), n.Stats().Store.Restored
	t.Logf("ready after %v, with %d values of %.1f MB", took.Round(time.Millisecond), read.Values, float64(read.Bytes)/1e6)
	if read.Values != limiter.Segments+deltas {
		t.Errorf("read %d values", read.Values)
	}
	for i, want := range used {
		if b, _ := n.Look("trial", costKey(i)); b.Used != want {
			t.Fatalf("%s has used %v, want %v", costKey(i), b.Used, want)
		}
	}
}

// A node with many buckets stops before its first periodic snapshot, and must have all of them
// after a restart. There are 100,000, or five million with OPENCLAW_LONG=1, which needs 2 GB of
// memory. -v prints the timings.
func TestAStopKeepsAllBuckets(t *testing.T) {
	fixture.SkipIfShort(t)
	count := 100_000
	if seeds.Long() {
		count = 5_000_000
	}
	key := func(i int) string { return fmt.Sprintf("key-%012d", i) }
	c := fixture.Config(t)
	c.Limits = []crdt.Definition{{Name: "trial", Capacity: 100 * crdt.Token, Window: crdt.Lifetime, MaxBuckets: uint32(2 * count)}}
	c.Persist.SnapshotEvery = time.Hour
	n, _, stop := nodetest.Start(t, c, inside.New)
	for i := range count {
		if d, err := n.Take("trial", key(i), int64(1+i%90)); err != nil || !d.Allowed {
			t.Fatalf("%s: %+v, %v", key(i), d, err)
		}
	}
	began := time.Now()
	stop()
	t.Logf("stopped after %v", time.Since(began).Round(time.Millisecond))
	began = time.Now()
	n, _, _ = nodetest.Start(t, c, inside.New)
	t.Logf("ready after %v", time.Since(began).Round(time.Millisecond))
	missing := 0
	for i := range count {
		if b, _ := n.Look("trial", key(i)); b.Level != crdt.Milli(99-i%90)*crdt.Token {
			missing++
		}
	}
	if missing > 0 {
		t.Errorf("%d of %d buckets are not as they were", missing, count)
	}
}

// inKV makes a node call a stand-in for Cloudflare KV through way. It does not select the backend.
func inKV(c *config.Config, way http.RoundTripper) {
	p := &c.Persist
	p.AccountID, p.NamespaceID, p.Token, p.BaseURL = "account", "namespace", "token", "http://kv"+kv.BasePath
	c.KVClient = &http.Client{Transport: way}
}
