package reserve

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/plan"
)

func TestAnErasedReservationRefundsNothingToANewBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		customers := plan.New(plan.Config{Now: time.Now, Local: func() int64 { return 0 }, Logger: slog.New(slog.DiscardHandler)})
		n := quietNode(t, 1000, "1/h", 10, func(c *limiter.Config) { c.Customers, c.Limits[0].Key = customers, "org:header=X-Org" })
		n.Begin()
		old := mustReserve(t, n, "acme", 300, time.Minute)
		n.clock.Shown[crdt.Quorum].Store(int64(time.Second))
		customers.Erase("org", []string{"acme"}, crdt.StampAt(time.Now()), crdt.Readings{crdt.Quorum: crdt.Instant(time.Second)})
		time.Sleep(2 * time.Second)
		mustReserve(t, n, "acme", 7, time.Minute)
		mustSettle(t, n, old.ID, 0) // settle before the erased reservations are purged
		wantLevel(t, n, "acme", 993)
	})
}
