package limits

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// No time passes between the reload and the reset, so both have the same timestamp, and the other
// nodes apply the reload only after the time of the reset.
func TestAResetRightAfterAReloadEndsTheLockout(t *testing.T) {
	for _, kind := range []string{"window: lifetime", "refill_rate: 1/d", "window: day, strict: true"} {
		for _, count := range []int{1, 3} {
			t.Run(fmt.Sprint(kind, " on ", count), func(t *testing.T) {
				without := limitA("capacity: 1, " + kind)
				with := limitA("capacity: 1, lockout: 5h, " + kind)
				harness.Story(t, count, with, func(_ *memnet.Network, nodes []*harness.Operator) {
					a := nodes[0]
					time.Sleep(5 * time.Second)
					for _, key := range []string{"ann", "bob", "cyd"} {
						a.OK("POST /v1/take/a/" + key)
						a.Want("POST /v1/take/a/"+key, `"locked":true`)
					}
					time.Sleep(time.Second)
					a.Reload(2, without)
					a.OK("POST /v1/reset/a/ann", "POST /v1/reset/a/cyd?idempotency_key=once")
					time.Sleep(2 * time.Second)
					a.Reload(3, with)
					time.Sleep(2 * time.Second)
					nodes[count-1].OK("POST /v1/take/a/ann", "POST /v1/take/a/cyd")
					nodes[count-1].Want("GET /v1/buckets/a/bob", `"locked_for_ms":1[78]\d{6}`)
				})
			})
		}
	}
}

func TestAnEarlierResetDoesNotEndALockoutThatIsSetAside(t *testing.T) {
	const settings = "capacity: 1, window: lifetime"
	withEdits(t, settings+", lockout: 5h", func(e *editor) {
		e.OK("POST /v1/take/a/ann", "POST /v1/reset/a/ann", "POST /v1/take/a/ann")
		e.Want("POST /v1/take/a/ann", `"locked":true`)
		e.edit(settings)
		e.edit(settings + ", lockout: 5h")
		e.Want("GET /v1/buckets/a/ann", `"locked_for_ms":1[78]\d{6}`)
	})
}
