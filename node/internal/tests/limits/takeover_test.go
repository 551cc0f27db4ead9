package limits

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const perMinute, per90s = "capacity: 100, window: minute", "capacity: 100, window: 90s"

// untilSecond sleeps until the given second of the next three-minute period. In it, a minute starts
// at second 60, and a 90s window at second 90.
func untilSecond(second time.Duration) { sleepUntilInto(3*time.Minute, second*time.Second) }

func TestARefundFollowsItsEstimateIntoTheWindowThatTakesItOver(t *testing.T) {
	harness.LongStory(t)
	withEdits(t, perMinute, func(e *editor) {
		untilSecond(61)
		early, late := e.idOf("POST /v1/reserve/a/ann?cost=40&ttl=10m"), e.idOf("POST /v1/reserve/a/ann?cost=30&ttl=10m")
		untilSecond(91)
		e.edit(per90s)
		e.Want("GET /v1/buckets/a/ann", `"reserved":70`)
		e.OK("POST /v1/settle/" + early + "?used=10")
		e.wantLeft("ann", 60)
		untilSecond(140)
		e.OK("POST /v1/settle/" + late + "?used=0")
		e.wantLeft("ann", 90)
	})
}

func TestARefundFollowsItsEstimateWithATopUp(t *testing.T) {
	withEdits(t, perMinute, func(e *editor) {
		untilSecond(61)
		e.OK("POST /v1/topup/a/ann?tokens=50")
		early, id := e.idOf("POST /v1/reserve/a/ann?cost=7&ttl=10m"), e.idOf("POST /v1/reserve/a/ann?cost=140&ttl=10m")
		e.edit(per90s)
		e.OK("POST /v1/settle/" + early + "?used=0")
		untilSecond(110)
		e.wantLeft("ann", 10)
		e.OK("POST /v1/settle/" + id + "?used=60")
		e.wantLeft("ann", 90)
	})
}

func TestAWindowThatTakesNothingOverGetsNoRefund(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	for _, at := range []struct{ reserve, edit time.Duration }{{61, 65}, {95, 150}} {
		withEdits(t, perMinute, func(e *editor) {
			untilSecond(at.reserve)
			id := e.idOf("POST /v1/reserve/a/ann?cost=40&ttl=10m")
			untilSecond(at.edit)
			e.edit(per90s)
			untilSecond(170)
			e.OK("POST /v1/take/a/ann?cost=50", "POST /v1/settle/"+id+"?used=0")
			e.wantLeft("ann", 50)
		})
	}
}

func TestARevertJustAfterTheEndOfAMinuteBringsBackTheUsageOf90s(t *testing.T) {
	withEdits(t, per90s, func(e *editor) {
		untilSecond(91)
		e.OK("POST /v1/take/a/ann?cost=40")
		e.edit(perMinute)
		untilSecond(120)
		e.edit(per90s)
		e.wantLeft("ann", 60)
	})
}

func TestARefundFindsItsWindowAmongTwoThatAreSetAside(t *testing.T) {
	harness.LongStory(t)
	withEdits(t, perMinute, func(e *editor) {
		untilSecond(61)
		e.OK("POST /v1/take/a/ann?cost=50")
		e.edit(per90s)
		untilSecond(91)
		id := e.idOf("POST /v1/reserve/a/ann?cost=40&ttl=10m")
		e.edit("capacity: 100, window: hour")
		e.OK("POST /v1/settle/" + id + "?used=10")
		e.edit(per90s)
		e.wantLeft("ann", 90)
	})
}

func TestAMinuteThatEndsDuringARestartIsNotTakenOver(t *testing.T) {
	harness.Story(t, 1, limitA(perMinute), func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		untilSecond(70)
		n.OK("POST /v1/take/a/ann?cost=40")
		n.Config = fixture.WithFile(t, n.Config, harness.AccountsFile(2, limitA(per90s)))
		harness.RestartAfter(time.Minute, n.Machine)
		n.ExpectLevel("after the restart", "a", "ann", 100, 0.5)
	})
}
