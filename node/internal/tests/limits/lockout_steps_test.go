package limits

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// escalating returns a config whose limit login has these settings. Its bucket is full again before
// any lockout ends.
func escalating(settings string) string {
	return "limits: [{name: login, key: user, capacity: 1, refill_rate: 1/2s, " + settings + "}, {name: other, capacity: 1, window: day}]\n"
}

const threeSteps = "lockout: [5s, 10s, 20s]"

// lockOut exhausts a key, and expects each node to lock it out for the given number of seconds.
func lockOut(key string, seconds int, nodes ...*harness.Operator) {
	nodes[0].T.Helper()
	for _, o := range nodes {
		o.OK("POST /v1/take/login/" + key)
		o.Want("POST /v1/take/login/"+key, fmt.Sprintf(`^429 .*"retry_after_ms":%d000,.*"locked":true`, seconds))
	}
}

// sitOut calls lockOut, and then waits until the lockout has ended and the debt of simultaneous
// takes is repaid.
func sitOut(key string, seconds int, nodes ...*harness.Operator) {
	nodes[0].T.Helper()
	lockOut(key, seconds, nodes...)
	time.Sleep(time.Duration(seconds+2*len(nodes)) * time.Second)
}

func TestLockoutsGetLongerOnAllNodesAndAcrossRestarts(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, strict := range []bool{false, true} {
		harness.Story(t, 3, escalating(fmt.Sprintf("%s, strict: %t", threeSteps, strict)), func(_ *memnet.Network, nodes []*harness.Operator) {
			stopFor := func(d time.Duration) {
				harness.RestartAfter(d, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
			}
			time.Sleep(5 * time.Second)
			if strict {
				sitOut("ann", 5, nodes[0])
			} else {
				sitOut("ann", 5, nodes...) // simultaneous lockouts on all nodes escalate only once
			}
			nodes[2].Want("GET /v1/buckets/login/ann", `"lockout_step":1,"next_lockout_ms":10000`)
			nodes[2].Want("GET /v1/top", `"locked":0`)
			sitOut("ann", 10, nodes[1])
			stopFor(23 * time.Hour)
			sitOut("ann", 20, nodes[2])
			lockOut("ann", 20, nodes[0])
			nodes[0].Want("GET /v1/usage?user=ann", `locked out for another 2\ds \(step 3 of 3\)`)
			time.Sleep(time.Second)

			nodes[1].OK("POST /v1/reset/login/ann?only=lockout")
			time.Sleep(3 * time.Second)
			sitOut("ann", 20, nodes[2])
			nodes[1].OK("POST /v1/reset/login/ann")
			time.Sleep(time.Second)
			sitOut("ann", 5, nodes[0])
			stopFor(24 * time.Hour)
			sitOut("ann", 5, nodes[1])
			nodes[0].OK("POST /-/erase/user=ann")
			time.Sleep(time.Minute)
			lockOut("ann", 5, nodes[2])
		})
	}
}

func TestLockoutsOnBothSidesOfAPartitionAreOneStep(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, escalating(threeSteps+", on_partition: open"), func(net *memnet.Network, nodes []*harness.Operator) {
		a, b, c := nodes[0], nodes[1], nodes[2]
		harness.Partition(net, true, c.Machine, a.Machine, b.Machine)
		time.Sleep(10 * time.Second)
		sitOut("ann", 5, a)
		sitOut("ann", 5, c)
		sitOut("bob", 5, a)
		sitOut("bob", 10, b)
		sitOut("bob", 5, c) // c is cut off, so it treats bob's third lockout as his first
		harness.Partition(net, false, c.Machine, a.Machine, b.Machine)
		time.Sleep(30 * time.Second)
		lockOut("ann", 10, b)
		lockOut("bob", 20, c)
	})
}

func TestStepsSurviveEditsOfTheList(t *testing.T) {
	harness.Story(t, 1, escalating(threeSteps), func(_ *memnet.Network, nodes []*harness.Operator) {
		a, version := nodes[0], 1
		edit := func(yaml string) {
			version++
			a.Reload(version, yaml)
			time.Sleep(time.Second)
		}
		sitOut("ann", 5, a)
		edit(escalating("lockout: 7s"))
		sitOut("ann", 7, a) // a lockout of fixed length does not count toward escalation
		for _, interim := range []string{escalating("shadow: false"), strings.Replace(escalating(threeSteps), "login", "renamed", 1)} {
			edit(interim)
			a.Restart()
			edit(escalating(threeSteps))
			a.Want("GET /v1/buckets/login/ann", `"lockout_step":1,`)
		}
		sitOut("ann", 10, a)
		edit(escalating("lockout: [5s, 6s]"))
		sitOut("ann", 6, a)
		edit(escalating("lockout: [5s, 6s, 7s, 1h, 2h]"))
		lockOut("ann", 3600, a)
		edit(escalating(threeSteps))
		a.Want("GET /v1/buckets/login/ann", `"locked_for_ms":35\d{5},"lockout_step":3,"next_lockout_ms":20000`)
	})
}

func TestStepsOfAQuotaMoveToAnotherClock(t *testing.T) {
	const quota = "limits: [{name: login, key: user, capacity: 1, window: lifetime, lockout: [5s, 1h]%s}]\n"
	harness.Story(t, 1, fmt.Sprintf(quota, ""), func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		for _, key := range []string{"ended", "running"} {
			time.Sleep(10 * time.Second)
			a.OK("POST /v1/take/login/" + key)
			a.Want("POST /v1/take/login/"+key, `"locked":true`)
		}
		a.Reload(2, fmt.Sprintf(quota, ", on_partition: open"))
		a.Want("GET /v1/buckets/login/ended", `\],"lockout_step":1,`)
		a.Want("GET /v1/buckets/login/running", `"locked_for_ms":[1-5]\d{3},"lockout_step":1,`)
	})
}

func TestRememberedStepsLeaveRoomForLockouts(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 1, escalating(threeSteps+", max_buckets: 16"), func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		for round := range 10 {
			for i := range 2 {
				lockOut(fmt.Sprintf("user-%d-%d", round, i), 5, a)
			}
			time.Sleep(time.Minute)
		}
		if held := a.Find("login").Locks.Held.Load(); held != 16 {
			t.Errorf("the steps of %d keys are remembered, want max_buckets", held)
		}
	})
}
