package storage_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/replica"
)

type afterSave struct {
	replica.Collection
	then func()
}

func (c afterSave) Save(ctx context.Context, which []int, maxBytes int, emit func(int, []byte) error) error {
	defer c.then()
	return c.Collection.Save(ctx, which, maxBytes, emit)
}

func TestTheSegmentsForOlderReleasesHaveTheRecordsOfAllBuckets(t *testing.T) {
	c := fixture.Config(t)
	c.Limits = []crdt.Definition{fixture.Definition(t, "bench", 100, "10")}
	n, err := node.New(c)
	if err != nil {
		t.Fatal(err)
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
	data := harness.PartsOf(n).Replicated()
	records := &data.Kinds[slices.IndexFunc(data.Kinds, func(k replica.Kind) bool { return k.ID == account.ReservationsKind })]
	records.Collection = afterSave{records.Collection, func() {
		for made < 80 { // before the buckets
			reserveOne()
		}
	}}
	g := storage.NewState(storage.Config{Data: data, Reservations: n.Reservations})
	var which []int
	for i := range g.Specs() {
		which = append(which, i)
	}
	err = g.Pack(t.Context(), which, func(segment int, batch []byte) error {
		if g.Specs()[segment].Name[0] != 'r' {
			return nil
		}
		return reservations.Each(batch, func(r *reservations.Reservation) { stored[r.ID] = true })
	})
	if err != nil || len(stored) != 80 {
		t.Errorf("%d of %d estimates have their record: %v", len(stored), made, err)
	}
}
