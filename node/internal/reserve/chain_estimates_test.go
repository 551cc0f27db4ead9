package reserve

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/limiter"
)

// A member's version is 0 until its announcement arrives.
func TestAnOpenEstimateDoesNotDecideWhichQuotaPays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := chainNode(t)
		n.Reservations.View = func() *gossip.View {
			return &gossip.View{Self: "edge-1", Members: []gossip.Member{{Node: "edge-2"}}}
		}
		mustReserve(t, n, "ann", 80, time.Minute)
		mustSettle(t, n, mustReserve(t, n, "ann", 80, time.Minute).ID, 70)
		if got := n.LookAt(n.Find("credits"), "ann").Used; got != 0 {
			t.Errorf("credits have paid %d millitokens, want none", got)
		}
	})
}

// chainNode returns a node on which the quota bench is followed by credits.
func chainNode(t *testing.T) *node {
	n := quietNode(t, 1, "1/h", 10, func(c *limiter.Config) {
		c.Limits = []crdt.Definition{
			{Name: "bench", Capacity: 100 * crdt.Token, Window: crdt.Lifetime, MaxBuckets: 10, Then: "credits"},
			{Name: "credits", Capacity: 100 * crdt.Token, Window: crdt.Lifetime, MaxBuckets: 10},
		}
	})
	n.Begin()
	n.clock.Tick(time.Now(), &gossip.View{Self: "edge-1", Roster: 1, Members: []gossip.Member{{Node: "edge-1"}}}) // gives it a majority
	n.Limiter.Tick(true)
	return n
}

func TestATakeDoesNotReadEachOpenEstimate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := chainNode(t)
		n.Reservations.View = func() *gossip.View { return &gossip.View{Self: "edge-1"} }
		reads := 0 // the history of edits is consulted for each record that is read
		n.Reservations.TookOver = func(string, int64, time.Time) (bool, bool) { return false, false }
		n.Reservations.EditedAt = func() int64 { reads++; return 0 }
		const open = 150
		for range open {
			mustReserve(t, n, "ann", 1, time.Minute)
		}
		for i, quota := range []string{"bench", "bench", "credits"} { // the first take may add them up
			reads = 0
			id := mustReserve(t, n, "ann", 1, time.Minute).ID
			if d, err := n.Take(quota, "ann", 1); err != nil || !d.Allowed {
				t.Fatal(d, err)
			}
			mustSettle(t, n, id, 1)
			if i > 0 && reads > open/2 {
				t.Errorf("a call and a take from %s have read %d records", quota, reads)
			}
		}
	})
}
