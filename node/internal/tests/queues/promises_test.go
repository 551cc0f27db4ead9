package queues

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestHigherPrioritiesGoFirstAcrossNodes(t *testing.T) {
	play(t, func(c *cluster) {
		c.pause("rate", "1s")
		starved := start(c.nodes[0], "take/rate/acme", "Wait: 2s", "Priority: low")
		var calls []*call
		for i, priority := range []string{"low", "normal", "normal", "high"} {
			calls = append(calls, start(c.nodes[i%3], "take/rate/acme?cost=10", "Wait: 1m", "Priority: "+priority))
			time.Sleep(100 * time.Millisecond)
		}
		c.wantOrder(calls[3], calls[1], calls[2], calls[0])
		starved.want(`^429 1 .*"reason":"rate_limited"`).after(2, 2.1)
	})
}

func TestTenantsGetEqualSharesAndKeepTheirOrder(t *testing.T) {
	play(t, func(c *cluster) {
		c.nodes[0].OK("POST /v1/charge/rate/acme?cost=20")
		c.pause("rate", "1s")
		var heavy, light []*call
		for i := range 6 {
			heavy = append(heavy, start(c.nodes[i%3], "take/rate/acme?cost=5", "Wait: 1m", "Tenant: heavy"))
			time.Sleep(50 * time.Millisecond)
		}
		for range 6 {
			light = append(light, start(c.nodes[1], "take/rate/acme?cost=2", "Wait: 1m", "Tenant: light"))
			time.Sleep(time.Millisecond)
		}
		c.wantOrder(light[0], light[1], heavy[0], light[2], light[3], heavy[1], light[4], light[5], heavy[2], heavy[3], heavy[4], heavy[5])
	})
}

func TestTenantsGetEqualStartsOfAConcurrencyLimit(t *testing.T) {
	play(t, func(c *cluster) {
		_, a, _ := c.roles("slots")
		c.pause("slots", "1s")
		var calls []*call
		for _, tenant := range "aaabb" {
			calls = append(calls, start(a, "reserve/slots/acme", "Wait: 10s", "Tenant: "+string(tenant)))
			time.Sleep(time.Millisecond)
		}
		for _, i := range []int{0, 3, 1, 4, 2} {
			a.Want("POST /v1/settle/"+calls[i].want("^200").id(), "^20[02]") // before gossip has brought the reservation
		}
	})
}

func TestTokensAccumulateForALargeRequest(t *testing.T) {
	play(t, func(c *cluster) {
		for i := range 60 {
			defer start(c.nodes[i%3], "take/rate/acme", "Wait: 1m").want("^200")
		}
		time.Sleep(200 * time.Millisecond)
		start(c.nodes[0], "take/rate/acme?cost=10", "Wait: 1m", "Tenant: large").want("^200").after(1.5, 2.3)
	})
}

func TestWaitersUseTheWholeLimitAndNoMore(t *testing.T) {
	seeds.SkipSlow(t)
	for _, limit := range []string{"rate/acme", "strict-rate/acme", "sized/acme?capacity=10&refill_rate=10"} {
		play(t, func(c *cluster) {
			var calls []*call
			for i := range 60 {
				calls = append(calls, start(c.nodes[i%3], "take/"+limit, "Wait: 1m"))
			}
			for _, one := range calls {
				one.want(`^200 .*"backup":false}`)
			}
			slices.SortFunc(calls, func(a, b *call) int { return a.ended.Compare(b.ended) })
			for i, one := range calls[10:] {
				one.after(float64(i+1)/10-0.05, float64(i+1)/10+0.4) // the refill clock ticks every 50 ms
			}
		})
	}
}

func TestACallerThatLeavesConsumesNothing(t *testing.T) {
	play(t, func(c *cluster) {
		_, a, _ := c.roles("rate")
		c.pause("rate", "1s")
		served := start(a, "take/billed/acme?cost=10", "Wait: 5s", "Queue: rate")
		time.Sleep(time.Millisecond)
		gone, late := start(a, "take/billed/acme", "Wait: 5s", "Queue: rate"), start(a, "take/billed/acme?cost=10", "Wait: 1500ms", "Queue: rate")
		gone.cancel()
		served.want("^200")
		late.want("^429 1 ").after(0.9, 1.1)
		c.wantUsed("quota", 10)
	})
}

func TestAnUndeliveredGrantIsUndone(t *testing.T) {
	play(t, func(c *cluster) {
		for _, limit := range []string{"quota", "strict-quota", "allowance"} {
			for _, op := range []string{"take/", "reserve/"} {
				_, a, _ := c.roles(limit)
				gone := start(a, op+limit+"/acme?cost=8", "Wait: 5s")
				time.Sleep(60 * time.Millisecond)
				gone.cancel()
				gone.want("^499")
				c.wantUsed(limit, 0)
			}
		}
		c.wantUsed("strict-quota", 0)
	})
}

func TestOnlyAnImpossibleDeadlineIsDeniedAtOnce(t *testing.T) {
	play(t, func(c *cluster) {
		_, a, _ := c.roles("rate")
		start(a, "take/rate/acme?cost=10", "Wait: 1ms").want("^200")
		start(a, "take/rate/acme?cost=10", "Wait: 500ms").want("^429 1 ").after(0, 0.1)
		start(a, "take/rate/acme?cost=11", "Wait: 1m").want("^400 .*exceeds_capacity").after(0, 0)
		c.pause("rate", "30s")
		start(a, "take/rate/acme", "Wait: 20s").want("^429 30 ").after(0, 0.1)

		estimate := start(a, "reserve/quota/acme?cost=100000", "Wait: 1s").want("^200")
		next := start(a, "take/quota/acme?cost=99999", "Wait: 5s")
		time.Sleep(time.Second)
		a.OK("POST /v1/settle/" + estimate.id() + "?used=1")
		next.want("^200").after(1, 1.5)
		start(a, "take/quota/acme", "Wait: 10m").want(`^429 \d{7} `).after(0, 0.1)
	})
}

func TestRequestsWaitOnlyForSharedLimits(t *testing.T) {
	play(t, func(c *cluster) {
		owner, a, _ := c.roles("tokens")
		chat := func(user string) *call {
			return start(a, "reserve/chat?org=acme&tokens=5&ttl=10s&user="+user, "Wait: 1m", "Queue: tokens")
		}
		owner.OK("POST /v1/settle/" + chat("ann").want("^200").id() + "?tokens=5")
		chat("ann").want(`^429 1 {"allowed":false,"limit":"per-user"`).after(0, 0.1)
		chat("bob").want("^200")
		next := chat("cat").want("^200").after(10, 12) // when the slot expires
		expires, err := time.Parse(time.RFC3339, strings.Split(next.response.Body.String(), `"`)[7])
		if ttl := expires.Sub(next.ended).Round(time.Second); err != nil || ttl < 10*time.Second || ttl > 11*time.Second { // it ends on a whole second
			c.Errorf("the reservation expires %v after its grant (%v)", ttl, err)
		}
	})
}

func TestAPauseHoldsWaitersUntilItsLatestEnd(t *testing.T) {
	play(t, func(c *cluster) {
		c.pause("rate", "2s")
		waiter := start(c.nodes[1], "take/rate/acme?cost=10", "Wait: 1m")
		start(c.nodes[1], "pause/rate?org=acme", "Wait: 5s").want(`^200  {"paused_for_ms":5000}`)
		start(c.nodes[2], "pause/billed/acme", "Wait: 1s", "Queue: rate").want(`^200  {"paused_for_ms":49\d\d}`)
		c.nodes[0].OK("POST /v1/take/rate/acme?cost=10")
		start(c.nodes[0], "take/rate/other", "Wait: 1ms").want("^200")
		waiter.want("^200").after(5, 5.15)
	})
}

func TestWaitingStartsNoLockoutAndCountsNoDenial(t *testing.T) {
	play(t, func(c *cluster) {
		owner, a, _ := c.roles("locks")
		start(a, "take/locks/acme", "Wait: 1s").want("^200")
		start(a, "take/locks/acme", "Wait: 1ms").want("^429")
		next := start(owner, "take/locks/acme", "Wait: 2s")
		owner.Want("GET /v1/stats", `"name":"locks"[^}]*"refused":0[^}]*"waiters":1`)
		page := owner.Server().Page() + a.Server().Page()
		for _, series := range []string{`waiters{bucket="locks"} 1`, "wait_queues 1", `wait_duration_seconds_count{bucket="locks",outcome="timeout"} 1`} {
			if !strings.Contains(page, "\nopenclaw_"+series+"\n") {
				c.Errorf("the metrics lack %s", series)
			}
		}
		next.want("^200")
	})
}

func TestARetriedWaitIsGrantedOnceAndKeepsItsPlace(t *testing.T) {
	play(t, func(c *cluster) {
		try := func(node int, key string) *call {
			defer time.Sleep(100 * time.Millisecond)
			return start(c.nodes[node], "take/chained/acme?cost=8&idempotency_key="+key, "Wait: 5s", "Queue: rate")
		}
		c.pause("rate", "1s")
		first, other, retry := try(0, "a"), try(1, "b"), try(2, "a")
		first.cancel()
		c.wantOrder(retry.want(`"spent":{"allowance":5,"strict-quota":3}`), other.want(`"again":false`))
		c.pause("rate", "1m")
		for node := range 3 {
			try(node, "a").want(`^200 .*"again":true.*"spent":{"allowance":5,"strict-quota":3}`).after(0, 0.3)
		}
		c.wantUsed("strict-quota", 11)
	})
}

func TestInvalidHeadersAreNamed(t *testing.T) {
	play(t, func(c *cluster) {
		for _, route := range []string{"take", "reserve", "pause"} {
			for _, wait := range []string{"", "5", "0s", "-1s", "999us", "10m1ms", "soon"} {
				start(c.nodes[0], route+"/rate/acme", "Wait: "+wait).want("^400 .*X-RateLimit-Wait")
			}
			for _, h := range []string{"Wait: 2s", "Tenant: " + strings.Repeat("x", 256), "Priority: urgent", "Queue: quota", "Request: method=GET", "Amounts: optional"} {
				name, _, _ := strings.Cut(h, ":")
				start(c.nodes[0], route+"/rate/acme", "Wait: 1s", h).want("^400 .*X-RateLimit-" + name)
			}
		}
		start(c.nodes[0], "take/billed/acme", "Wait: 1s").want("^400 .*X-RateLimit-Queue.*rate")
		start(c.nodes[0], "take/rate/acme?cost=10", "Wait: 10m", "Tenant: "+strings.Repeat("x", 255)).want("^200").after(0, 0.1)
	})
}

func TestAWaiterThatLosesARaceKeepsItsTurn(t *testing.T) {
	play(t, func(c *cluster) {
		coordinator := c.nodes[slices.IndexFunc(c.nodes, func(n *harness.Operator) bool { return n.Node.Strict().Coordinates() })]
		for key := range 6 { // try several keys, so that some queue's owner is not the leader and learns of the non-waiting take too late
			bucket := fmt.Sprint("take/strict-rate/", key)
			first := start(coordinator, bucket+"?cost=10", "Wait: 5s")
			time.Sleep(50 * time.Millisecond)
			coordinator.Send("POST /v1/" + bucket + "?cost=5")
			c.wantOrder(first, start(coordinator, bucket+"?cost=2", "Wait: 5s", "Tenant: other"))
		}
	})
}

func TestASettlementOnAnyNodeServesWaiters(t *testing.T) {
	seeds.SkipSlow(t)
	play(t, func(c *cluster) {
		for _, limit := range []string{"quota", "strict-quota", "slow", "allowance"} {
			var ids []string
			var calls []*call
			bucket := func(i int) string { return fmt.Sprint(limit, "/", limit, i) }
			for i := range 18 {
				ids = append(ids, fixture.IDOf(c.nodes[i%3].Do("POST /v1/reserve/"+bucket(i)+"?cost=50000", "")))
			}
			time.Sleep(time.Second)
			for i, id := range ids {
				n := c.nodes[i/3%3]
				if i < 9 {
					calls = append(calls, start(n, "take/"+bucket(i)+"?cost=90000", "Wait: 15s"))
					time.Sleep(100 * time.Millisecond)
				}
				n.OK("POST /v1/settle/" + id + "?used=1")
				if i >= 9 {
					calls = append(calls, start(n, "take/"+bucket(i)+"?cost=90000", "Wait: 15s"))
				}
			}
			for _, one := range calls {
				one.want("^200")
			}
		}
	})
}

func TestALimitInShadowModeHoldsNobody(t *testing.T) {
	play(t, func(c *cluster) {
		c.pause("watched", "1m")
		for range 3 {
			start(c.nodes[0], "take/watched/acme", "Wait: 5s").want("^200").after(0, 0.1)
		}
	})
}
