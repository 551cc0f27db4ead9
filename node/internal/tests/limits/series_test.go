package limits

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// sleepUntilInto sleeps until the next moment that lies at the offset into within a window of the
// given length.
func sleepUntilInto(length, into time.Duration) {
	time.Sleep((length + into - time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC))%length) % length)
}

func TestARunningLockoutKeepsItsLength(t *testing.T) {
	withEdits(t, "capacity: 1, refill_rate: 6/m, lockout: 7d", func(e *editor) {
		e.OK("POST /v1/take/a/ann")
		e.Want("POST /v1/take/a/ann", "^429 ")
		e.edit("capacity: 1, refill_rate: 7/m, lockout: 1m")
		time.Sleep(20 * time.Second) // wait for a sweep
		if b, _ := e.Look("a", "ann"); b.LockedFor < 7*day-time.Minute {
			e.T.Errorf("locked for %v", b.LockedFor)
		}
	})
}

func TestAnEvictionKeepsTheRecordOfAReset(t *testing.T) {
	for _, kind := range []string{"window: month", "refill_rate: 1/d"} {
		harness.Story(t, 1, limitA("capacity: 1000, max_buckets: 16, "+kind), func(_ *memnet.Network, nodes []*harness.Operator) {
			n := nodes[0]
			for i := range 14 {
				n.MustTake("a", fmt.Sprint(i), 5)
			}
			n.OK("POST /v1/reserve/a/ann?cost=900&ttl=40s", "POST /v1/reset/a/ann")
			time.Sleep(25 * time.Second)
			n.MustTake("a", "ann", 800)
			time.Sleep(20 * time.Second) // the reservation expires
			n.ExpectLevel(kind, "a", "ann", 200, 0.5)
		})
	}
}

func TestALockedKeyNoticesTheEndOfItsOverride(t *testing.T) {
	harness.Story(t, 1, limitA("capacity: 10, refill_rate: 1/m, lockout: 10s"), func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		for i := range 4 { // use several customers, because the periodic sweep of buckets could end one override by chance and hide the bug
			n.Do(fmt.Sprint("PUT /-/plans/org=", i), `{"overrides":{"a":{"capacity":1000,"for":"5s"}}}`)
			n.OK(fmt.Sprintf("POST /v1/take/a/%d?cost=1000", i))
			n.Want(fmt.Sprint("POST /v1/take/a/", i), "^429 ")
		}
		time.Sleep(5100 * time.Millisecond)
		for i := range 4 {
			n.Want(fmt.Sprint("POST /v1/take/a/", i), `^429 .*"retry_after_ms":5\d{4},`)
		}
	})
}

func TestRefillContinuesAfterAShortWindowIsShortened(t *testing.T) {
	harness.LongStory(t)
	for _, c := range [][2]string{{"", "window: second"}, {"", "refill_rate: 10"}, {"strict: true, ", "window: second"}} {
		t.Run(c[0]+c[1], func(t *testing.T) {
			withEdits(t, c[0]+"capacity: 10, window: 50s", func(e *editor) {
				harness.StopAll(e.machines()...)
				for _, n := range e.nodes { // so that the refill clock is far from a multiple of the window when one starts
					n.Config.WallAhead += 35 * time.Second
					n.Config.DataDir = nodetest.Disk(e.T)
				}
				harness.StartAll(e.machines()...)
				sleepUntilInto(50*time.Second, 16*time.Second)
				e.OK("POST /v1/take/a/ann?cost=10")
				e.edit(c[0] + "capacity: 10, " + c[1])
				for range 3 {
					time.Sleep(1100 * time.Millisecond)
					sleepUntilInto(time.Second, time.Second/2)
					e.OK("POST /v1/take/a/ann?cost=10")
					e.Want("POST /v1/take/a/ann?cost=2", "^429 ")
				}
			})
		})
	}
}

// A bucket's generation number records only the minute in which its window starts. So the
// one-minute window that starts at 60 s and the 90s window that starts at 90 s have the same
// number, but must not share usage.
func TestAnEditBetweenAMinuteAnd90sMovesNoUsage(t *testing.T) {
	harness.LongStory(t)
	withEdits(t, "capacity: 100, window: minute", func(e *editor) {
		sleepUntilInto(3*time.Minute, 61*time.Second)
		e.OK("POST /v1/take/a/ann?cost=70")
		e.edit("capacity: 100, window: 90s")
		e.OK("POST /v1/take/a/ann?cost=20")
		e.wantLeft("ann", 80)
		sleepUntilInto(3*time.Minute, 91*time.Second)
		e.OK("POST /v1/take/a/ann?cost=5")
		e.wantLeft("ann", 95)
		e.edit("capacity: 100, window: minute")
		e.wantLeft("ann", 25)
	})
	withEdits(t, "capacity: 100, window: 90s", func(e *editor) {
		sleepUntilInto(3*time.Minute, 59*time.Second)
		e.OK("POST /v1/take/a/ann?cost=70")
		time.Sleep(time.Second / 2)
		e.edit("capacity: 100, window: minute")
		e.OK("POST /v1/take/a/ann?cost=20")
		e.edit("capacity: 100, window: 90s")
		e.wantLeft("ann", 30)
	})
}

func TestUsageThatIsSetAsideOutlivesTheNodesThatHadIt(t *testing.T) {
	seeds.SkipSlow(t)
	for _, strict := range []string{"true", "false"} {
		offer := "capacity: 1, window: lifetime, strict: " + strict
		for _, mistake := range []string{"removed", "capacity: 1, window: day, strict: " + strict, offer + ", key: {header: org, hash: true}"} {
			t.Run(mistake, func(t *testing.T) {
				harness.Story(t, 3, limitA(offer), func(_ *memnet.Network, nodes []*harness.Operator) {
					nodes[0].OK("POST /v1/take/a/ann")
					nodes[0].Reload(2, limitA(mistake))
					for _, n := range nodes {
						time.Sleep(5 * time.Second)
						n.Stop()
						n.Config = fixture.WithFile(n.T, n.Config, harness.AccountsFile(2, limitA(mistake)))
						n.Config.DataDir = nodetest.Disk(n.T)
						n.Start()
					}
					nodes[0].Reload(3, limitA(offer))
					time.Sleep(5 * time.Second)
					nodes[1].OK("POST /v1/take/a/bob")
					nodes[1].Want("POST /v1/take/a/ann", `^429 .*"rate_limited"`)
				})
			})
		}
	}
}

func TestALockoutStaysWithItsDefinitionThroughRepeatedEdits(t *testing.T) {
	withEdits(t, "capacity: 1, lockout: 1h, window: day", func(e *editor) {
		e.OK("POST /v1/take/a/ann")
		e.Want("POST /v1/take/a/ann", "^429 ")
		for _, window := range []string{"lifetime", "day", "lifetime"} {
			e.edit("capacity: 1, lockout: 1h, window: " + window)
		}
		e.OK("POST /v1/take/a/ann")
	})
}

func TestARolloutOnEmptyDisksKeepsWhatItSetsAside(t *testing.T) {
	harness.Story(t, 3, limitA("capacity: 0"), func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/topup/a/ann?tokens=500", "POST /v1/take/a/ann?cost=300")
		for i, settings := range []string{"capacity: 0, window: day", "capacity: 0"} {
			for _, n := range nodes {
				time.Sleep(time.Second)
				n.Stop()
				n.Config = fixture.WithFile(n.T, n.Config, harness.AccountsFile(2+i, limitA(settings)))
				n.Config.DataDir = nodetest.Disk(n.T)
				n.Start()
			}
		}
		nodes[2].ExpectLevel("after the revert", "a", "ann", 200, 0)
	})
}

// A node with a new disk has only the snapshots of a store.
func TestSnapshotsTellAStartingNodeOfAnEdit(t *testing.T) {
	for next, left := range map[string]float64{"capacity: 20, refill_rate: 1/d": 0, "capacity: 100, refill_rate: 1/d, key: {header: org, hash: true}": 100} {
		harness.Story(t, 1, limitA("capacity: 100, refill_rate: 1/d"), func(_ *memnet.Network, nodes []*harness.Operator) {
			n := nodes[0]
			n.MustTake("a", "ann", 30)
			n.Stop()
			if err := os.Remove(n.Config.DataFile("limits")); err != nil {
				t.Fatal(err)
			}
			n.Config = fixture.WithFile(n.T, n.Config, harness.AccountsFile(2, limitA(next)))
			n.Start()
			n.ExpectLevel(next, "a", "ann", left, 0.5)
		})
	}
}

func TestARestoreDuringAKeyEditKeepsUsageFromAfterAnErasure(t *testing.T) {
	harness.Story(t, 1, limitA("capacity: 100, window: lifetime"), func(_ *memnet.Network, nodes []*harness.Operator) {
		n, edited := nodes[0], limitA("capacity: 100, window: lifetime, key: user")
		n.OK("POST /v1/take/a/ann", "POST /-/erase/org=ann")
		time.Sleep(3 * time.Second)
		n.MustTake("a", "ann", 60)
		n.Reload(2, edited)
		time.Sleep(time.Minute)
		backup := n.Do("GET /-/backup", "")
		n.Stop()
		n.Config = fixture.WithFile(n.T, n.Config, harness.AccountsFile(2, edited))
		n.Config.DataDir = nodetest.Disk(n.T)
		n.Start()
		n.Do("POST /-/restore?merge=true", backup)
		time.Sleep(time.Second)
		n.Reload(3, limitA("capacity: 100, window: lifetime"))
		n.ExpectLevel("after the revert", "a", "ann", 40, 0)
	})
}
