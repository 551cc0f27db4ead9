package plan

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/replica/replicatest"
	"github.com/openclaw/edge/testnet/seeds"
)

// This test measures the size of customers in memory, in the stores and on the wire. With
// OPENCLAW_LONG=1 it uses a million customers. Run it with -v to see the sizes.
func TestAMillionCustomers(t *testing.T) {
	customers := 10_000
	if seeds.Long() {
		customers = Most
	}
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before, began := heap(), time.Now()
	n := newNode()
	for i := range customers {
		n.set(t, fmt.Sprintf("customer-%07d", i), "scale")
	}
	n.Drain(nil)
	t.Logf("%d bytes each in memory, %v to set", (heap()-before)/uint64(customers), time.Since(began))
	if _, err := n.Set("org", "one-more", func(string, string) (string, string) { return "scale", "" }); customers == Most && err == nil {
		t.Error("there is room for one more")
	}
	began = time.Now()
	stored, bytes := replicatest.Store(t, replica.NewSegments(n.config)), 0
	for _, batches := range stored {
		for _, b := range batches {
			bytes += len(b)
		}
	}
	t.Logf("%d bytes in the stores, packed in %v", bytes, time.Since(began))
	began = time.Now()
	fresh := newNode()
	stored.Restore(t, replica.NewSegments(fresh.config), n.config.Refill.AppendStored(nil), n.now)
	t.Logf("restored in %v", time.Since(began))
	last := fmt.Sprintf("customer-%07d", customers-1)
	fresh.want(t, last, "scale")
	began = time.Now()
	peer := newNode()
	packets := replicatest.Exchange(t, fresh.Replica, peer.Replica, 1<<20)
	t.Logf("to a peer in %d streams of a megabyte, %v", packets, time.Since(began))
	peer.want(t, last, "scale")
}
