package limits

import (
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const (
	prepaid   = "capacity: 0"
	lowercase = "capacity: 0, key: {header: X-Org, lowercase: true}"
)

// withReloads runs a test on one node, on which Ann has bought 100 credits and spent 60.
func withReloads(t *testing.T, story func(e *editor)) {
	harness.Story(t, 1, limitA(prepaid), func(_ *memnet.Network, nodes []*harness.Operator) {
		e := &editor{Operator: nodes[0], nodes: nodes, how: "reload", version: 1}
		e.OK("POST /v1/topup/a/Ann?tokens=100", "POST /v1/take/a/Ann?cost=60")
		story(e)
	})
}

func (e *editor) idOf(request string) string {
	return regexp.MustCompile(`"id":"([^"]*)"`).FindStringSubmatch(e.Want(request, "^200 "))[1]
}

func TestACrashBeforeTheSnapshotOfAnEditChangesNothing(t *testing.T) {
	withReloads(t, func(e *editor) {
		e.OK("POST /-/snapshot")
		e.edit(lowercase)
		harness.Kill(e.Machine)
		e.Start()
		e.wantLeft("ann", 0)
		e.edit(prepaid)
		e.wantLeft("Ann", 40)
	})
}

func TestABackupFromBeforeAKeyEditMovesNoUsage(t *testing.T) {
	withReloads(t, func(e *editor) {
		backup := e.Do("GET /-/backup", "")
		e.edit(lowercase)
		e.Do("POST /-/restore?merge=true", backup)
		e.wantLeft("ann", 0)
		e.edit(prepaid)
		e.wantLeft("Ann", 40)
	})
}

func TestARenewalWhileTheLimitIsMissingCountsOnce(t *testing.T) {
	withReloads(t, func(e *editor) {
		id := e.idOf("POST /v1/reserve/a/Ann?cost=30&ttl=10m")
		e.edit("removed")
		id = e.idOf("POST /v1/renew/" + id + "?used=2&ttl=10m")
		e.edit(prepaid)
		e.OK("POST /v1/settle/" + id + "?used=5")
		e.wantLeft("Ann", 33)
	})
}

func TestAReservationFromBeforeAKeyEditRefundsNothingToTheNewKey(t *testing.T) {
	withReloads(t, func(e *editor) {
		id := e.idOf("POST /v1/reserve/a/Ann?cost=30&ttl=10m")
		e.edit(lowercase)
		e.OK("POST /v1/topup/a/Ann?tokens=100", "POST /v1/take/a/Ann?cost=20", "POST /v1/settle/"+id+"?used=5")
		e.wantLeft("Ann", 80)
	})
}

func TestARollingRestartSetsALockoutAside(t *testing.T) {
	const settings = "capacity: 1, lockout: 5h, window: "
	harness.Story(t, 3, limitA(settings+"lifetime"), func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/take/a/ann")
		nodes[0].Want("POST /v1/take/a/ann", "^429")
		for _, n := range nodes {
			time.Sleep(5 * time.Second)
			n.Config = fixture.WithFile(t, n.Config, harness.AccountsFile(2, limitA(settings+"month")))
			n.Restart()
		}
		nodes[0].OK("POST /v1/take/a/ann")
	})
}

func TestARestoredReservationFromBeforeAnEditRefundsNothing(t *testing.T) {
	const monthly = "capacity: 100, window: month"
	var id, backup string
	withReloads(t, func(e *editor) {
		id = e.idOf("POST /v1/reserve/a/Ann?cost=30&ttl=10m")
		e.edit(monthly)
		e.OK("POST /v1/take/a/Ann?cost=50")
		backup = e.Do("GET /-/backup", "")
	})
	harness.Story(t, 1, limitA(monthly), func(_ *memnet.Network, nodes []*harness.Operator) {
		time.Sleep(time.Minute)
		nodes[0].Do("POST /-/restore?merge=true", backup)
		nodes[0].Send("POST /v1/settle/" + id + "?used=0")
		nodes[0].ExpectLevel("after the settlement", "a", "Ann", 50, 0)
	})
}

func TestACallOfARemovedConcurrencyLimitEndsAfterARestart(t *testing.T) {
	withEdits(t, "capacity: 3, in_flight: true", func(e *editor) {
		id := e.idOf("POST /v1/reserve/a/ann?ttl=10m")
		e.edit("removed")
		e.OK("POST /v1/settle/" + id)
	})
}

// Each node records the time at which it has applied an edit, so these times can differ between peers.
func TestPeersCountAReservationThatFollowsAnEdit(t *testing.T) {
	harness.Story(t, 3, limitA("capacity: 5, refill_rate: 1"), func(_ *memnet.Network, nodes []*harness.Operator) {
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
		nodes[0].Reload(2, limitA("capacity: 5, window: day"))
		time.Sleep(600 * time.Millisecond)
		nodes[0].OK("POST /v1/reserve/a/ann?cost=2")
		time.Sleep(time.Second)
		for _, n := range nodes {
			n.Want("GET /v1/buckets/a/ann", `"reserved":2`)
		}
	})
}

func TestAnEditOfAShortWindowKeepsItsLastReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(20 * time.Second) // puts the steps of the 30 s window 20 s ahead of the refill clock, which starts with the node
		nodes, machines := harness.Operators(t, memnet.New(1), 1, limitA("capacity: 10, window: 30s"))
		defer harness.StopAll(machines...)
		nodes[0].OK("POST /v1/take/a/ann?cost=10")
		time.Sleep(time.Until(time.Now().Truncate(30 * time.Second).Add(31 * time.Second)))
		nodes[0].Reload(2, limitA("capacity: 10, refill_rate: 1"))
		nodes[0].OK("POST /v1/take/a/ann?cost=10")
		time.Sleep(5 * time.Second)
		nodes[0].ExpectLevel("5 s after the edit", "a", "ann", 5, 0.1)
	})
}

func TestAReservationOfATokenBucketHoldsNoSlotAfterAnEdit(t *testing.T) {
	withEdits(t, "capacity: 2, refill_rate: 1/h, shadow: true", func(e *editor) {
		e.OK("POST /v1/take/a/ann?cost=2", "POST /v1/reserve/a/ann?cost=2&ttl=10m") // shadow mode allows the reservation, but takes no tokens for it
		e.edit("capacity: 2, in_flight: true")
		e.Want("GET /v1/buckets/a/ann", `"used":0,`)
	})
}

func TestARestoredReservationIsSettledWithThePresentAmount(t *testing.T) {
	const quota = "capacity: 100, window: month, counts: "
	var id, backup string
	harness.Story(t, 1, limitA(quota+"tokens"), func(_ *memnet.Network, nodes []*harness.Operator) {
		id = fixture.IDOf(nodes[0].Do("POST /v1/reserve/a/ann?tokens=30&ttl=10m", ""))
		nodes[0].Reload(2, limitA(quota+"usd"))
		backup = nodes[0].Do("GET /-/backup", "")
	})
	harness.Story(t, 1, limitA(quota+"usd"), func(_ *memnet.Network, nodes []*harness.Operator) {
		time.Sleep(time.Minute)
		nodes[0].Do("POST /-/restore?merge=true", backup)
		nodes[0].Want("POST /v1/settle/"+id+"?tokens=40", `"status":400`)
		nodes[0].OK("POST /v1/settle/" + id + "?usd=40")
		time.Sleep(time.Second)
		nodes[0].ExpectLevel("after the settlement", "a", "ann", 60, 0)
	})
}

// The 90s window and the minute window start within the same minute, so the edit carries the usage
// over. The reservation's estimate must then be refunded in the new window.
func TestAReservationIsRefundedInAWindowThatStartsInTheSameMinute(t *testing.T) {
	harness.Story(t, 1, limitA("capacity: 100, window: 90s"), func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		time.Sleep(time.Until(time.Date(2000, 1, 1, 0, 1, 35, 0, time.UTC)))
		r, err := n.Node.Reserve("a", "ann", 30, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		n.Reload(2, limitA("capacity: 100, window: minute"))
		n.ExpectLevel("after the edit", "a", "ann", 70, 0)
		n.OK("POST /v1/settle/" + r.ID + "?used=10")
		n.ExpectLevel("after the settlement", "a", "ann", 90, 0)
	})
}

// A removed limit's usage is kept for 30 days, in case the edit is reverted. After that a backup
// must omit it, even on a node that has just started and has not yet deleted expired buckets.
func TestABackupOmitsUsageThatWasSetAsideTooLongAgo(t *testing.T) {
	const settings = "capacity: 100, window: lifetime"
	harness.Story(t, 1, limitA(settings), func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		n.OK("POST /v1/take/a/ann?cost=60")
		n.Reload(2, limitA("removed"))
		time.Sleep(time.Second)
		harness.StopAll(n.Machine)
		n.Config = fixture.WithFile(t, n.Config, harness.AccountsFile(3, limitA(settings)))
		n.Config.WallAhead += 31 * day
		harness.StartAll(n.Machine)
		n.OK("POST /v1/take/a/ann")
		n.Do("POST /-/restore?merge=true", n.Do("GET /-/backup", ""))
		n.ExpectLevel("after the restore", "a", "ann", 99, 0)
	})
}

func TestAResetEndsTheRefundsOfAKeyWhoseBucketWasEvicted(t *testing.T) {
	harness.Story(t, 1, limitA("capacity: 10, refill_rate: 10/m, ttl: 1m"), func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		r, err := n.Node.Reserve("a", "ann", 5, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Minute)
		n.OK("POST /v1/reset/a/ann", "POST /v1/take/a/ann?cost=8", "POST /v1/settle/"+r.ID+"?used=0")
		n.ExpectLevel("after the settlement", "a", "ann", 2, 0.1)
	})
}
