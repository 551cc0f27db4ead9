package limiter

import (
	"fmt"
	"log/slog"
	"math/rand"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/store"
)

// quietNode is the limiter of a node that does not run: its clock stands still.
func quietNode(t testing.TB, capacity int64, rate string, maxBuckets uint32) *Limiter {
	t.Helper()
	lease, extrapolation := 3*time.Second, 600*time.Millisecond
	n, err := New(Config{
		Node: "edge-1", Writer: crdt.NewWriter("edge-1", rand.Uint32()), Refill: refill.New(refill.Config{Lease: lease, MaxExtrapolation: extrapolation}),
		Limits: []crdt.Definition{{Name: "bench", Capacity: crdt.Milli(capacity) * crdt.Token, Rate: mustRate(t, rate), MaxBuckets: maxBuckets}},
		View:   func() *gossip.View { return &gossip.View{Self: "edge-1"} },
		Lease:  lease, MaxExtrapolation: extrapolation, Quiet: 2*time.Second + extrapolation, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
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

func wantLevel(t testing.TB, n *Limiter, key string, want crdt.Milli) {
	t.Helper()
	if b, err := n.Look("bench", key); err != nil || b.Level != want*crdt.Token {
		t.Errorf("%s has %d millitokens, want %d tokens (%v)", key, b.Level, want, err)
	}
}

// learn joins a batch, and tells what changed by it.
func learn(t testing.TB, b *Buckets, batch []byte) (ids []uint32) {
	t.Helper()
	if err := b.Join(batch, func(id uint32) { ids = append(ids, id) }); err != nil {
		t.Fatal(err)
	}
	return ids
}

// deliver sends a node what another one has of a key, as a frame would.
func deliver(t *testing.T, to, from *Limiter, key string) {
	t.Helper()
	if err := carry(to, from, key); err != nil {
		t.Fatal(err)
	}
}

func carry(to, from *Limiter, key string) error {
	var ids []uint32
	for _, l := range from.InForce().All {
		if id := from.store.Keys(l, 0, func(other string) bool { return other != key }); id != 0 {
			ids = append(ids, id)
		}
	}
	batch, _ := from.Buckets().Pack(nil, ids, 1<<20)
	return to.Buckets().Join(batch, func(uint32) {})
}

// The bits in an ID that ask for this node's slot alone, and that mark it as new.
const slotItem, openedItem = 1 << 23, 1 << 22

// sameShard reports whether the buckets of two keys have one lock. It creates both, in a series of their own.
func sameShard(n *Limiter, a, b string) bool {
	l := &Limit{}
	*l = *n.InForce().All[0]
	l.Series, l.Counts = 1<<31, new(limit.Counts)
	shardOf := func(key string) uint32 {
		h := n.store.Open(l, key, store.Admit)
		h.Close()
		return n.store.Keys(l, 0, func(other string) bool { return other != key }) >> 24
	}
	return shardOf(a) == shardOf(b)
}

// serialOf returns the serial of the next slot that a node opens.
func serialOf(n *Limiter) uint32 {
	b := n.store.Open(n.Find("bench"), "serial", store.Create)
	defer b.Close()
	return b.OwnSlot().Serial
}
