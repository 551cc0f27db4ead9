// Package stores tests the behavior that all implementations of persist.Store have in common.
package stores

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/openclaw/edge/persist"
)

// Put stores values, and fails the test on an error.
func Put(t testing.TB, s persist.Store, values ...persist.Value) {
	t.Helper()
	if err := s.Put(t.Context(), values); err != nil {
		t.Fatal(err)
	}
}

// Holds returns what a store has under a prefix. List and Get must agree on it.
func Holds(t testing.TB, s persist.Store, prefix string) map[string]persist.Value {
	t.Helper()
	entries, err := s.List(t.Context(), prefix)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]persist.Value{}
	if err := s.Get(t.Context(), entries, func(v persist.Value) error { found[v.Key] = v; return nil }); err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if v, ok := found[e.Key]; !ok || v.Version != e.Version || len(v.Data) != e.Size {
			t.Fatalf("listed %+v, but there is version %d of %d bytes", e, v.Version, len(v.Data))
		}
	}
	return found
}

// Bytes returns random bytes, the same for the same seed.
func Bytes(n int, seed uint64) []byte {
	b := make([]byte, n)
	r := rand.New(rand.NewPCG(seed, 1))
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

// Laws tests the contract of persist.Store on a store that compares versions.
func Laws(t *testing.T, s persist.Store) {
	t.Run("round trip", func(t *testing.T) { testRoundTrip(t, s) })
	t.Run("never an older one", func(t *testing.T) { testOlderVersionsAreIgnored(t, s) })
	t.Run("the newest of many at once", func(t *testing.T) { testConcurrentPuts(t, s) })
	t.Run("deletes only that version", func(t *testing.T) { testDeleteComparesVersions(t, s) })
	t.Run("nothing to do", func(t *testing.T) { testEmptyCalls(t, s) })
	t.Run("a context that has ended", func(t *testing.T) { testCanceledContext(t, s) })
}

func testRoundTrip(t *testing.T, s persist.Store) {
	binary := Bytes(70_000, 7)
	Put(t, s, persist.Value{Key: "trip:a", Version: 1<<64 - 1, Data: binary}, persist.Value{Key: "trip:b", Version: 1, Data: []byte{}},
		persist.Value{Key: "trap:c", Version: 1, Data: []byte("x")}, persist.Value{Key: "trip:*d", Version: 2, Data: []byte("\x00\xff\r\n")})
	got := Holds(t, s, "trip:")
	largeIntact := bytes.Equal(got["trip:a"].Data, binary) && got["trip:a"].Version == 1<<64-1
	smallIntact := len(got["trip:b"].Data) == 0 && string(got["trip:*d"].Data) == "\x00\xff\r\n"
	if len(got) != 3 || !largeIntact || !smallIntact {
		t.Errorf("%d values: %.200v", len(got), got)
	}
	if got := Holds(t, s, "trip:*"); len(got) != 1 {
		t.Errorf("a prefix is no pattern: %d keys", len(got))
	}
	if got := Holds(t, s, "none"); len(got) != 0 {
		t.Errorf("%d keys of none", len(got))
	}
	seen := 0
	err := s.Get(t.Context(), []persist.Entry{{Key: "trip:a"}, {Key: "trip:absent"}}, func(persist.Value) error { seen++; return nil })
	if err != nil || seen != 1 {
		t.Errorf("%d of one, %v", seen, err)
	}
	stop := errors.New("stop")
	if err := s.Get(t.Context(), []persist.Entry{{Key: "trip:a"}, {Key: "trip:b"}}, func(persist.Value) error {
		return stop
	}); !errors.Is(err, stop) || err.Error() != stop.Error() {
		t.Errorf("each's error became %v", err)
	}
}

func testOlderVersionsAreIgnored(t *testing.T, s persist.Store) {
	for _, seed := range []uint64{1, 2, 3} {
		key := fmt.Sprint("order:", seed)
		versions := []uint64{9, 10, 99, 100, 1 << 40, 1<<63 + 1, 1<<64 - 1}
		r := rand.New(rand.NewPCG(seed, 2))
		r.Shuffle(len(versions), func(i, j int) { versions[i], versions[j] = versions[j], versions[i] })
		highest := uint64(0)
		for _, v := range versions {
			highest = max(highest, v)
			Put(t, s, persist.Value{Key: key, Version: v, Data: fmt.Append(nil, v)})
			if got := Holds(t, s, key)[key]; got.Version != highest || string(got.Data) != fmt.Sprint(highest) {
				t.Fatalf("seed %d, after %d of %v: holds %d, %q", seed, v, versions, got.Version, got.Data)
			}
		}
	}
}

func testConcurrentPuts(t *testing.T, s persist.Store) {
	var all sync.WaitGroup
	for v := range uint64(8) {
		all.Go(func() {
			if err := s.Put(t.Context(), []persist.Value{{Key: "race", Version: v + 1, Data: fmt.Append(nil, v+1)}}); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if got := Holds(t, s, "race")["race"]; got.Version != 8 || string(got.Data) != "8" {
		t.Errorf("holds %d, %q", got.Version, got.Data)
	}
}

func testDeleteComparesVersions(t *testing.T, s persist.Store) {
	Put(t, s, persist.Value{Key: "cas:a", Version: 5, Data: []byte("a")}, persist.Value{Key: "cas:b", Version: 50, Data: []byte("b")})
	for _, v := range []uint64{4, 6, 50} {
		if err := s.Delete(t.Context(), []persist.Entry{{Key: "cas:a", Version: v}, {Key: "cas:absent", Version: v}}); err != nil {
			t.Fatal(err)
		}
	}
	if got := Holds(t, s, "cas:"); len(got) != 2 {
		t.Errorf("left: %v", got)
	}
	if err := s.Delete(t.Context(), []persist.Entry{{Key: "cas:a", Version: 5}, {Key: "cas:b"}, {Key: "cas:absent"}}); err != nil {
		t.Fatal(err)
	}
	if got := Holds(t, s, "cas:"); len(got) != 0 {
		t.Errorf("left: %v", got)
	}
	Put(t, s, persist.Value{Key: "cas:a", Version: 1, Data: []byte("again")}) // a deleted key accepts any version
	if got := Holds(t, s, "cas:"); got["cas:a"].Version != 1 {
		t.Errorf("not written again: %v", got)
	}
}

func testEmptyCalls(t *testing.T, s persist.Store) {
	none := func(persist.Value) error { t.Error("a value"); return nil }
	if err := errors.Join(s.Put(t.Context(), nil), s.Delete(t.Context(), nil), s.Get(t.Context(), nil, none)); err != nil {
		t.Error(err)
	}
}

func testCanceledContext(t *testing.T, s persist.Store) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := s.Put(ctx, []persist.Value{{Key: "late", Version: 1, Data: []byte("x")}})
	if err == nil || persist.KindOf(err) != persist.Failed {
		t.Errorf("%v is %v, want %v: nothing was begun", err, persist.KindOf(err), persist.Failed)
	}
	if got := Holds(t, s, "late"); len(got) != 0 {
		t.Error("it was stored")
	}
}
