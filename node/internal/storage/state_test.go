package storage_test

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

func TestASnapshotHasTheRecordsOfItsBuckets(t *testing.T) {
	c := fixture.Config(t)
	c.Limits = []crdt.Definition{fixture.Definition(t, "bench", 100, "10")}
	n, err := node.New(c)
	if err != nil {
		t.Fatal(err)
	}
	g := storage.NewState(storage.Config{Data: harness.PartsOf(n).Replicated(), Reservations: n.Reservations})
	var which []int
	for i := range g.Specs() {
		which = append(which, i)
	}
	made, stored := 0, map[reservations.ID]bool{}
	reserveOne := func() {
		if r, err := n.Reserve("bench", "alice", 1, time.Minute); err != nil || r.ID == "" {
			t.Fatal(r, err)
		}
		made++
	}
	for range 40 {
		reserveOne()
	}
	err = g.Pack(t.Context(), which, func(segment int, batch []byte) error {
		for made < 80 { // after the first records, and before the buckets
			reserveOne()
		}
		if g.Specs()[segment].Name[0] != 'r' {
			return nil
		}
		return reservations.Each(batch, func(r *reservations.Reservation) { stored[r.ID] = true })
	})
	if err != nil || len(stored) != made {
		t.Errorf("%d of %d estimates have their record: %v", len(stored), made, err)
	}
}
