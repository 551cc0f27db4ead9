package persistence

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestRestoreKeepsTheStepsOfLockouts(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	move(t, "capacity: 1, refill_rate: 1, lockout: [2s, 3s, 4s, 5s]", func(old *harness.Operator, nodes []*harness.Operator) {
		lockOut := func(o *harness.Operator, keys ...string) {
			for _, key := range keys {
				o.OK("POST /v1/take/api/" + key)
				o.Want("POST /v1/take/api/"+key, `"locked":true`)
			}
			time.Sleep(5 * time.Second)
		}
		check := func(want map[string]int) {
			t.Helper()
			for key, step := range want {
				if got := bucketOf(nodes[1], key); got.LockoutStep != step || got.LockedForMS != 0 {
					t.Errorf("%s is at step %d and locked for %d ms, want step %d", key, got.LockoutStep, got.LockedForMS, step)
				}
			}
		}
		lockOut(old, "theirs", "both", "reset")
		lockOut(old, "theirs", "both", "reset")
		file := old.Do("GET /-/backup", "")
		lockOut(nodes[0], "both", "reset")
		nodes[0].OK("POST /v1/reset/api/reset")
		for range 2 {
			restore(file, nodes...)
			check(map[string]int{"theirs": 2, "both": 1, "reset": 0})
		}
		harness.RestartAfter(24*time.Hour-5*time.Minute, nodes[0].Machine, nodes[1].Machine)
		check(map[string]int{"theirs": 2})
		harness.RestartAfter(6*time.Minute, nodes[0].Machine, nodes[1].Machine)
		check(map[string]int{"theirs": 0})
	})
}
