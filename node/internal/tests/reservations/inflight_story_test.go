package reservations

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// Many concurrent calls compete for a concurrency limit of eight. One node admits eight. Two nodes
// that have not yet seen each other's calls admit at most twice as many, and then none until fewer
// than eight are running. The calls of a crashed gateway or node expire after their TTL.
func TestCallsAtOnce(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		const ttl = 20 * time.Second
		ms := gatewayNodes(t, net, 3, 8)
		begin := func(n int, at ...*harness.Machine) (ids []string) {
			for i := range n {
				if id := beginCall(at[i%len(at)], 1, ttl); id != "" {
					ids = append(ids, id)
				}
			}
			return ids
		}
		ids := begin(64, ms[0])
		if len(ids) != 8 {
			t.Errorf("one node started %d calls, want 8", len(ids))
		}
		for _, id := range ids {
			if _, err := ms[1].SettleTogether(id, of(1)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second)

		ids = begin(64, ms[0], ms[1])
		if len(ids) < 8 || len(ids) > 16 {
			t.Errorf("two nodes started %d calls, want 8 to 16", len(ids))
		}
		time.Sleep(2 * time.Second)
		for over := len(ids) - 8; over >= 0; over-- { // end the excess calls, and one more
			if more := begin(1, ms[2]); len(more) > 0 {
				t.Errorf("another one started while %d were running", over+8)
			}
			if _, err := ms[0].SettleTogether(ids[over], of(1)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if more := begin(2, ms[2]); len(more) != 1 {
			t.Errorf("%d calls started where there was room for one", len(more))
		}

		harness.Kill(ms[0]) // nobody settles the open reservations
		time.Sleep(ttl + 5*time.Second)
		if ids = begin(64, ms[1]); len(ids) != 8 {
			t.Errorf("%d calls started after the ttl of all others, want 8", len(ids))
		}
		harness.StopAll(ms[1:]...)
	})
}
