package core

import (
	"context"
	"fmt"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/persist"
)

// countingStore counts the values that it has stored, and their bytes.
type countingStore struct {
	persist.Store
	values, bytes atomic.Int64
}

func (s *countingStore) Put(ctx context.Context, values []persist.Value) error {
	if err := s.Store.Put(ctx, values); err != nil {
		return err
	}
	for _, v := range values {
		s.values.Add(1)
		s.bytes.Add(int64(len(v.Data)))
	}
	return nil
}

func TestMetricsCountWhatAStoreHasReceived(t *testing.T) {
	store := &countingStore{Store: fixture.NewSharedStore(t)}
	c := fixture.Config(t)
	c.Stores = &config.Stores{Primary: store}
	c.Persist.SnapshotEvery = time.Hour
	n := startNode(t, c)
	for _, key := range []string{"alice", "bob"} {
		if _, err := n.Take("per-user", key, 1); err != nil {
			t.Fatal(err)
		}
		if err := n.Snapshot(t.Context()); err != nil || store.values.Load() == 0 {
			t.Fatalf("%d values were stored: %v", store.values.Load(), err)
		}
		n.Scrape(t,
			fmt.Sprintf("store_written_values_total{store=\"kv\"} %d", store.values.Load()),
			fmt.Sprintf("store_written_bytes_total{store=\"kv\"} %d", store.bytes.Load()),
		)
	}
}

func TestStoresWithTheSameNameShareTheirSeries(t *testing.T) {
	var s StoreStats
	s.Stores = []persist.StoreStats{
		{Name: "kv", Written: 1, WrittenBytes: 100, Deleted: 10, Failing: true},
		{Name: "kv", Written: 2, WrittenBytes: 200, Deleted: 20},
	}
	got := map[*prometheus.Desc]float64{}
	record := func(d *prometheus.Desc, v float64, labels ...string) {
		if _, isRepeated := got[d]; isRepeated || len(labels) != 1 || labels[0] != "kv" {
			t.Errorf("unexpected series %v of %v", labels, d)
		}
		got[d] = v
	}
	s.collectUsage(record, record)
	want := map[*prometheus.Desc]float64{descStoreHealthy: 0, descWrittenValues: 3, descWrittenBytes: 300, descDeletedValues: 30}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
