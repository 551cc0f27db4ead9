package limits

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// In its last minute, a window also accepts buckets that belong to the next window. The bucket of
// the one-minute window began after the current 2m window, but must not be mistaken for one of the
// next.
func TestARevertInTheLastMinuteOfAWindowKeepsItsUsage(t *testing.T) {
	withEdits(t, "capacity: 100, window: 2m", func(e *editor) {
		time.Sleep(time.Until(time.Now().Truncate(2 * time.Minute).Add(time.Minute + time.Second)))
		e.OK("POST /v1/take/a/ann?cost=90")
		e.edit("capacity: 100, window: minute")
		e.OK("POST /v1/take/a/ann?cost=1")
		e.edit("capacity: 100, window: 2m")
		e.wantLeft("ann", 10)
	})
}

func TestAnErasureUnderAnotherKeyHoldsAfterTheRevert(t *testing.T) {
	withEdits(t, "capacity: 100, window: lifetime", func(e *editor) {
		e.OK("POST /v1/take/a/ann?cost=90")
		e.edit("capacity: 100, window: lifetime, key: [ip, org]")
		e.OK("POST /-/erase/org=ann")
		time.Sleep(time.Second)
		e.edit("capacity: 100, window: lifetime")
		e.wantLeft("ann", 100)
	})
}

func TestAReservationKeepsItsKeyThroughAnEditOfTheKey(t *testing.T) {
	withEdits(t, "capacity: 100, window: lifetime", func(e *editor) {
		_, rest, _ := strings.Cut(e.Send("POST /v1/reserve/a/2001:db8::1?cost=60&ttl=10m"), `"id":"`)
		id, _, _ := strings.Cut(rest, `"`)
		e.edit("capacity: 100, window: lifetime, key: ip")
		e.edit("capacity: 100, window: lifetime")
		e.OK("POST /v1/settle/" + id + "?used=10")
		e.wantLeft("2001:db8::1", 90)
	})
}

func TestASlowerRateDoesNotTakeBackEarlierRefill(t *testing.T) {
	withEdits(t, "capacity: 1000, refill_rate: 1/s", func(e *editor) {
		e.OK("POST /v1/take/a/ann?cost=1000")
		time.Sleep(time.Minute)
		e.edit("capacity: 1000, refill_rate: 1/d")
		if b, err := e.Look("a", "ann"); err != nil || b.Level.Whole() < 60 {
			e.T.Errorf("%d tokens are left, want at least 60 (%v)", b.Level.Whole(), err)
		}
	})
}

func TestUsageThatIsSetAsideOutlivesItsWindowWithItsTopUp(t *testing.T) {
	withEdits(t, "capacity: 0, window: day", func(e *editor) {
		e.OK("POST /v1/topup/a/ann?tokens=1000", "POST /v1/take/a/ann?cost=900")
		e.edit("removed")
		e.idle(4 * day)
		e.edit("capacity: 0, window: month")
		e.wantLeft("ann", 100)
	})
}

// The top-up was made for a daily window. It stays valid only because an edit has continued that
// window as a month.
func TestATopUpStaysWhileItsUsageIsSetAside(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 1, limitA("capacity: 0, window: day"), func(_ *memnet.Network, nodes []*harness.Operator) {
		e := &editor{Operator: nodes[0], nodes: nodes, how: "reload", version: 1}
		e.OK("POST /v1/topup/a/ann?tokens=1000", "POST /v1/take/a/ann?cost=900")
		e.edit("capacity: 0, window: month")
		e.idle(10 * day)
		e.edit("removed")
		time.Sleep(11 * time.Minute)
		e.edit("capacity: 0, window: month")
		e.wantLeft("ann", 100)
	})
}

// A quota that does not keep its previous window reuses the bucket for the next one, before the
// periodic sweep of buckets can see the old usage. When the edit to a daily window makes the top-up
// valid again, the usage that it paid for must return too.
func TestALongerWindowBringsBackTheUsageOfAnEndedTopUp(t *testing.T) {
	withEdits(t, "capacity: 100, window: minute", func(e *editor) {
		e.OK("POST /v1/topup/a/ann?tokens=1000", "POST /v1/take/a/ann?cost=1050")
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute + 150*time.Millisecond)))
		e.OK("POST /v1/take/a/ann")
		e.edit("capacity: 100, window: day")
		e.wantLeft("ann", 50)
	})
}

func TestRenamingAKeyLeavesNoDebtFromAPlanOrOverride(t *testing.T) {
	const small, plans = "capacity: 100, refill_rate: 1/d", ";plans: {pro: {a: 500}}"
	withEdits(t, small+plans, func(e *editor) {
		e.OK(`PUT /-/plans/org=ann {"overrides":{"a":{"capacity":500}}}`, `PUT /-/plans/org=bob {"plan":"pro"}`)
		e.OK("POST /v1/take/a/ann?cost=400", "POST /v1/take/a/bob?cost=400", "POST /v1/take/a/cy?cost=30", "POST /v1/charge/a/dan?cost=120")
		e.edit(small + ", key: user" + plans)
		for range 2 {
			e.wantLeft("ann", 0)
			e.wantLeft("bob", 0)
			e.wantLeft("cy", 70)
			e.wantLeft("dan", -20) // dan had this debt before the edit
			e.idle(0)
		}
	})
}

func TestARevertBringsBackTheRefundsOfTheInterim(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	for _, mistake := range []string{"capacity: 0, window: month", "capacity: 5, refill_rate: 1/d", lowercase} {
		t.Run(mistake, func(t *testing.T) {
			withEdits(t, prepaid, func(e *editor) {
				e.idle(70 * day)                                                                   // during the first 70 days, the previous month has the same generation number as a lifetime window
				e.OK(`PUT /-/plans/org=Ann {"overrides":{"a":30}}`, "POST /v1/take/a/Ann?cost=10") // a prepaid balance cannot be reset
				cleared := e.idOf("POST /v1/reserve/a/Ann?cost=20&ttl=10m")
				e.OK("POST /v1/reset/a/Ann", "DELETE /-/plans/org=Ann", "POST /v1/topup/a/Ann?tokens=100", "POST /v1/take/a/Ann?cost=10")
				time.Sleep(time.Second)
				settled, late := e.idOf("POST /v1/reserve/a/Ann?cost=30&ttl=10m"), e.idOf("POST /v1/reserve/a/Ann?cost=20&ttl=30s")
				e.idOf("POST /v1/reserve/a/Ann?cost=15&ttl=30s")
				e.edit(mistake)
				e.OK("POST /v1/settle/"+settled+"?used=5", "POST /v1/settle/"+cleared+"?used=0")
				time.Sleep(35 * time.Second) // the two reservations with a ttl of 30s expire
				e.OK("POST /v1/settle/" + late + "?used=7")
				e.edit(prepaid)
				e.wantLeft("Ann", 100-10-5-7)
			})
		})
	}
}
