package snapshot

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	diskstore "github.com/openclaw/edge/persist/disk"
)

// slowToy needs 20 s to pack, and changes meanwhile.
type slowToy struct {
	*toy
	calm []int // for each Pack, the seconds in which it was not urgent
}

func (y *slowToy) Pack(ctx context.Context, segments []int, emit func(int, []byte) error) error {
	calm := 0
	for range 20 {
		if !IsUrgent(ctx) {
			calm++
		}
		time.Sleep(time.Second)
	}
	y.calm = append(y.calm, calm)
	y.raise(0, "packs", len(y.calm))
	return y.toy.Pack(ctx, segments, emit)
}

func TestRequestedAndOverdueSnapshotsAreUrgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, err := diskstore.Open("disk", t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		state := &slowToy{toy: newToy(1)}
		state.raise(0, "a", 1)
		nobody := func(string, uint64) bool { return false }
		m, err := New(Config{
			Cluster: "c", Node: "n", Writer: 1, Segments: []SegmentSpec{{Name: "s", Prefix: "p"}}, Primary: store, State: state,
			Every: 10 * time.Second, ReconcileEvery: time.Hour, Current: nobody, Heard: nobody,
			Observe: func(_, _, _ string, _ time.Duration) {}, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.Restore(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := m.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 35*time.Second)
		defer cancel()
		m.Run(ctx)
		if want := []int{0, 5, 0}; len(state.calm) < 3 || !slices.Equal(state.calm[:3], want) {
			t.Errorf("a requested, a punctual and a late snapshot were not urgent for %v seconds, want %v", state.calm, want)
		}
	})
}
