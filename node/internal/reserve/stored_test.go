package reserve

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limiter"
)

// savedWithRecords returns the values that a snapshot of a node's buckets has.
func savedWithRecords(t *testing.T, n *node) (values [][]byte) {
	buckets, cut := n.Buckets(), n.Reservations.BeginCut(1<<20)
	defer cut.End()
	buckets.Cut = cut
	buckets.Collection.AttachRecords(n.Reservations.NewStoredRecords(0))
	all := make([]int, limiter.Segments)
	for i := range all {
		all[i] = i
	}
	err := buckets.Save(context.Background(), all, 1<<20, func(_ int, batch []byte) error {
		values = append(values, slices.Clone(batch))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return values
}

func TestARunningNodeRefundsAnOldStoredEstimateOnlyIfItIsNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		maker, other := quietNode(t, 1000, "1/h", 10), quietNode(t, 1000, "1/h", 10)
		maker.Begin()
		other.Begin()
		maker.Take("bench", "ann", 100)
		mustReserve(t, maker, "ann", 40, time.Second)
		values, made := savedWithRecords(t, maker), time.Now()
		for _, n := range []*node{maker, other} {
			for range 4 { // the maker refunds the estimate, and forgets it
				time.Sleep(2 * time.Minute)
				n.Reservations.Tick()
			}
			buckets, records := n.Buckets(), n.Reservations.NewStoredRecords(0)
			buckets.Collection.AttachRecords(records)
			records.EndRestore()
			for _, value := range values {
				if err := buckets.Load(value, made, crdt.Readings{}); err != nil {
					t.Fatal(err)
				}
			}
			for range 3 {
				time.Sleep(linkDelay)
				n.Reservations.Tick()
			}
			if used := n.LookAt(n.Find("bench"), "ann").Used.Whole(); used < 99 || used > 100 {
				t.Errorf("it is the maker: %v; used %d, want 100", n == maker, used)
			}
		}
	})
}
