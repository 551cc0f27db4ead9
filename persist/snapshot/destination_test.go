package snapshot

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestTheReportedDestinationHasTheLatestChange(t *testing.T) {
	seeds.Run(t, 50, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			r, y := rand.New(rand.NewPCG(seed, 0)), newToy(toySegments)
			stores := []*memory{newMemory("kv", time.Minute), newMemory("redis", 0), newMemory("disk", 0)}
			h := mustNew(t, toyConfig(y, stores[0], stores[1], stores[2]))
			defer run(t, h)()
			for step := range 10 {
				want := persist.ToNowhere
				for i := len(stores) - 1; i >= 0; i-- {
					if r.IntN(2) == 0 {
						stores[i].failing(persist.Failed)
					} else {
						stores[i].setFault(nil)
						want = persist.Destination(i)
					}
				}
				y.raise(0, "x", step+1)
				time.Sleep(10 * time.Minute)
				if got := h.Stats().WritesTo; got != want {
					t.Fatalf("step %d: snapshots are said to go to %v, want %v", step, got, want)
				}
				if want != persist.ToNowhere && contentOf(stores[want]).lacks(y.content()) != nil {
					t.Fatalf("step %d: the %v store lacks the change", step, want)
				}
			}
		})
	})
}
