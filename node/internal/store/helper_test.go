package store_test

import (
	"fmt"
	"log/slog"
	"math/rand"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/frontend/embedded"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/store"
)

type node struct {
	*limiter.Limiter
	*embedded.API
	store  *store.Store
	refill *refill.Clock
	cfg    limiter.Config
	view   *gossip.View
}

// quietNode is the limiter of a node that does not run: its clock stands still.
func quietNode(t testing.TB, capacity int64, rate string, maxBuckets uint32) *node {
	t.Helper()
	lease, extrapolation := 3*time.Second, 600*time.Millisecond
	view := &gossip.View{Self: "edge-1"}
	cfg := limiter.Config{
		Node: "edge-1", Writer: crdt.NewWriter("edge-1", rand.Uint32()), Refill: refill.New(refill.Config{Lease: lease, MaxExtrapolation: extrapolation}),
		Limits: []crdt.Definition{{Name: "bench", Capacity: crdt.Milli(capacity) * crdt.Token, Rate: mustRate(t, rate), MaxBuckets: maxBuckets}},
		View:   func() *gossip.View { return view },
		Lease:  lease, MaxExtrapolation: extrapolation, Quiet: 2*time.Second + extrapolation, Logger: slog.New(slog.DiscardHandler),
	}
	cfg.Wall = func() time.Time { return time.Unix(1.8e9, cfg.Refill.Local.Load()) }
	n, err := limiter.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return &node{n, &embedded.API{Decisions: &decision.Service{Limiter: n}}, n.Buckets().Store(), cfg.Refill, cfg, view}
}

func mustRate(t testing.TB, text string) crdt.Rate {
	t.Helper()
	r, err := crdt.ParseRate(text)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func benchKeys(n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprintf("key-%012d", i)
	}
	return keys
}

func wantLevel(t testing.TB, n *node, key string, want crdt.Milli) {
	t.Helper()
	if b, err := n.Look("bench", key); err != nil || b.Level != want*crdt.Token {
		t.Errorf("%s has %d millitokens, want %d tokens (%v)", key, b.Level, want, err)
	}
}

// learn joins a batch, and returns the IDs of the buckets that it has changed.
func learn(t testing.TB, b *limiter.Buckets, batch []byte) (ids []uint32) {
	t.Helper()
	if err := b.Join(batch, func(id uint32) { ids = append(ids, id) }); err != nil {
		t.Fatal(err)
	}
	return ids
}

// deliver sends one node's bucket of a key to another node, as gossip would.
func deliver(t *testing.T, to, from *node, key string) {
	t.Helper()
	if err := carry(to, from, key); err != nil {
		t.Fatal(err)
	}
}

func carry(to, from *node, key string) error {
	ids := []uint32{idOf(from, key)}
	batch, _ := from.Buckets().Pack(nil, ids, 1<<20)
	return to.Buckets().Join(batch, func(uint32) {})
}

// idOf returns the ID under which gossip knows a bucket.
func idOf(n *node, key string) uint32 {
	return n.store.Keys(n.Find("bench"), 0, func(other string) bool { return other != key })
}
