package limits

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const resetLimits = `
limits:
  - {name: once, key: user, capacity: 1, window: lifetime, strict: %[1]v}
  - {name: stock, key: global, capacity: 3, window: lifetime, strict: %[1]v}
  - {name: credits, key: org, capacity: 100, window: month, lockout: 1h, strict: %[1]v}
groups: {coupon: [once, stock], shared: [stock]}
`

func TestGroupResetLeavesGlobalLimitsAlone(t *testing.T) {
	ordinaryAndStrict(t, resetLimits, func(_ *testing.T, nodes []*harness.Operator) {
		a := nodes[1]
		a.OK("POST /v1/take/coupon?user=ann", "POST /v1/take/coupon?user=bob")
		a.Want("POST /v1/reset/coupon?user=ann", `^200  {"limits":\[{"limit":"once","key":"ann","tokens":1,[^\]]*\][^\[]*"allowed":true}}\]}`)
		a.OK("POST /v1/reset/coupon/bob")
		a.Want("POST /v1/reset/shared", `^200  {"limits":\[\]}`)
		a.Want("GET /v1/buckets/stock", `"used":2,`)
		a.Want("POST /v1/reset/stock", `^200 .*"used":0,`)
	})
}

func TestLockoutOnlyResetKeepsTheUsage(t *testing.T) {
	seeds.SkipSlow(t)
	ordinaryAndStrict(t, resetLimits, func(_ *testing.T, nodes []*harness.Operator) {
		const take = "POST /v1/take/credits/acme"
		for i, o := range nodes {
			nodes[0].OK(take + "?cost=20")
			nodes[0].Want(take+"?cost=90", `"locked":true`)
			if !o.Find("credits").Strict {
				time.Sleep(time.Second)
			}
			o.Want("POST /v1/reset/credits/acme?only=usage", "^400 ")
			o.OK("POST /v1/reset/credits?org=acme&only=lockout")
			if !o.Find("credits").Strict {
				time.Sleep(time.Second)
			}
			nodes[0].OK(take)
			nodes[0].WantUsage("org=acme", float64(21*(i+1)), 0)
		}
	})
}

// Simultaneous credits on two nodes give back more than was used. Each node then evicts the idle
// bucket at a different time. A reset on the node that still has the old bucket gossips it to the
// node that has started a new one, where the surplus must not cancel new takes.
func TestAResetDoesNotReviveASurplusOfCredits(t *testing.T) {
	harness.Story(t, 2, limitA("capacity: 10, refill_rate: 1/h, ttl: 20s"), func(_ *memnet.Network, nodes []*harness.Operator) {
		forAllKeys := func(n *harness.Operator, request string) {
			for key := range 50 {
				n.OK(fmt.Sprintf(request, key))
			}
		}
		forAllKeys(nodes[0], "POST /v1/take/a/%d?cost=5")
		time.Sleep(time.Second)
		for _, n := range nodes {
			forAllKeys(n, "POST /v1/credit/a/%d?tokens=5")
		}
		time.Sleep(26 * time.Second) // the ttl plus half of the periodic eviction sweep, so that only some buckets are evicted
		forAllKeys(nodes[0], "POST /v1/reset/a/%d")
		forAllKeys(nodes[1], "POST /v1/take/a/%d?cost=3")
		time.Sleep(time.Second)
		for key := range 50 {
			nodes[0].ExpectLevel("after the take", "a", fmt.Sprint(key), 7, 0.1)
		}
	})
}
