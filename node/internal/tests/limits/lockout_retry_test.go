package limits

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// ordinaryAndStrict plays a story twice on three nodes. Each %[1]v in the config is the value of
// strict.
func ordinaryAndStrict(t *testing.T, yaml string, play func(t *testing.T, nodes []*harness.Operator)) {
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			harness.Story(t, 3, fmt.Sprintf(yaml, strict), func(_ *memnet.Network, nodes []*harness.Operator) { play(t, nodes) })
		})
	}
}

const retryLimits = `
limits:
  - {name: login, key: user, capacity: 3, refill_rate: 1/8s, lockout: 5s, strict: %[1]v}
  - {name: slow, key: user, capacity: 1, refill_rate: 1/h, lockout: 5s, strict: %[1]v}
  - {name: minutely, key: user, capacity: 10, window: minute, lockout: 20s, strict: %[1]v}
  - {name: org, key: org, capacity: 100, window: day, lockout: 1h, strict: %[1]v}
  - {name: user, key: user, capacity: 70, refill_rate: 1/20s}
groups: {team: [user, org]}
`

func TestOtherDenialsStartNoLockout(t *testing.T) {
	ordinaryAndStrict(t, retryLimits, func(_ *testing.T, nodes []*harness.Operator) {
		a := nodes[1]
		a.OK("POST /v1/take/org/acme?cost=50", `PUT /-/plans/user=eve {"blocked":"abuse"}`)
		a.Want("POST /v1/take/team?org=acme&user=eve&cost=60", "^403 ")
		a.Want("POST /v1/take/team?org=acme&user=ann&cost=71", "^400 ")
		a.Want(`POST /v1/take {"atomic":true,"takes":[{"limit":"org","key":"acme","cost":60},{"limit":"user","key":"eve"}]}`, `"reason":"blocked"`)
		a.OK("POST /v1/take/team?org=acme&user=ann")
		a.Want("POST /v1/take/team?org=acme&user=ann&cost=60", `^429 .*"locked":true`)
	})
}

func TestEarlyRetriesStartNoSecondLockout(t *testing.T) {
	seeds.SkipSlow(t)
	ordinaryAndStrict(t, retryLimits, func(_ *testing.T, nodes []*harness.Operator) {
		const take = "POST /v1/take/login/ann"
		nodes[0].OK(take + "?cost=3")
		nodes[0].Want(take, `"retry_after_ms":(79\d\d|8000),.*"locked":true`)
		retry := time.Now().Add(8 * time.Second)
		time.Sleep(time.Second)
		for i := 0; time.Until(retry) > 100*time.Millisecond; i++ {
			nodes[i%3].Want(fmt.Sprint(take, "?cost=", 1+i/3%3), "^429 ")
			time.Sleep(50 * time.Millisecond)
		}
		time.Sleep(time.Until(retry))
		nodes[0].OK(take)
		nodes[0].Want(take, `^429 .*"locked":true`) // the lockout has ended, so this denial starts a new one
	})
}

func TestTimeToRetryOutlastsIdleTimeAndRestarts(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.Story(t, 1, fmt.Sprintf(retryLimits, false), func(_ *memnet.Network, nodes []*harness.Operator) {
		const take = "POST /v1/take/slow/ann"
		a, retry := nodes[0], time.Now().Add(time.Hour)
		a.OK(take)
		a.Want(take, `"locked":true`)
		time.Sleep(30 * time.Minute)
		a.Restart()
		time.Sleep(time.Until(retry) - 2*time.Second)
		a.Want(take, "^429 ")
		time.Sleep(4 * time.Second) // a restart may withhold a second of refill
		a.OK(take)
	})
}

func TestLockoutSparesAClientThatWaitsForAnotherLimit(t *testing.T) {
	seeds.SkipSlow(t)
	ordinaryAndStrict(t, retryLimits, func(_ *testing.T, nodes []*harness.Operator) {
		const take = "POST /v1/take/team?org=acme&user=ann"
		a := nodes[1]
		a.OK(take + "&cost=70")
		a.Want(take, `^429 .*"limit":"user"`)
		time.Sleep(18 * time.Second)
		a.Want(take+"&cost=40", `^429 .*"limit":"org"`)
		time.Sleep(2200 * time.Millisecond)
		a.OK(take)
	})
}

func TestLaterLockoutEndsWithTheAnnouncedWindow(t *testing.T) {
	seeds.SkipSlow(t)
	ordinaryAndStrict(t, retryLimits, func(_ *testing.T, nodes []*harness.Operator) {
		const take = "POST /v1/take/minutely/ann"
		a, retry := nodes[1], time.Now().Truncate(time.Minute).Add(time.Minute+40*time.Millisecond)
		a.OK(take + "?cost=8")
		a.Want(take+"?cost=5", `"locked":true`)
		time.Sleep(time.Until(retry) - 5*time.Second)
		a.OK(take)
		a.Want(take+"?cost=5", `"locked":true`)
		time.Sleep(time.Until(retry))
		a.OK(take + "?cost=5")
	})
}
