package reservations

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/middleware"
	"github.com/openclaw/edge/node/reserve"
	"github.com/openclaw/edge/testnet/memnet"
)

const keyedLimits = `limits:
- {name: quota, key: org, capacity: 1000, window: minute, strict: %v}
- {name: total, key: org, capacity: 5000, window: day}
groups: {both: [quota, total]}`

// keyedStories plays a story on one and three nodes, with an ordinary and a strict quota.
func keyedStories(t *testing.T, play func(a, b *harness.Operator)) {
	for _, count := range []int{1, 3} {
		for _, strict := range []bool{false, true} {
			t.Run(fmt.Sprintf("nodes=%d,strict=%v", count, strict), func(t *testing.T) {
				harness.Story(t, count, fmt.Sprintf(keyedLimits, strict), func(_ *memnet.Network, nodes []*harness.Operator) { play(nodes[0], nodes[count-1]) })
			})
		}
	}
}

func TestIdempotentRequestsCountOnce(t *testing.T) {
	keyedStories(t, func(a, b *harness.Operator) {
		for _, name := range []string{"quota", "both"} {
			for _, step := range []struct {
				op, args, body string
				used           float64
			}{
				{"take", "cost=100", `"cost":100`, 100},
				{"charge", "cost=100", `"cost":100`, 200},
				{"charge", "cost=50&ttl=2m", `"cost":50`, 250},
				{"credit", "tokens=30", `"tokens":30`, 220},
				{"refund", "cost=100", `"tokens":100`, 120},
				{"reset", "", `"cleared":120`, 0},
			} {
				call := fmt.Sprintf("POST /v1/%s/%s/%[2]s?%s", step.op, name, step.args)
				a.Want(call+"&idempotency_key=k", "^200 .*"+step.body+`.*"again":false`)
				time.Sleep(time.Second)
				b.Want(call+` {"idempotency_key":"k"}`, "^200 .*"+step.body+`.*"again":true`)
				b.WantUsage("org="+name, step.used, 0)
			}
			b.Want("POST /v1/take/"+name+"/"+name+"?cost=100&idempotency_key=k", "^409 ")
		}
		a.Want("POST /v1/refund/quota/late?idempotency_key=k", "^202 ")
		a.Want("POST /v1/take/quota/late?idempotency_key=k", "^409 ")
	})
}

func TestIdempotencyKeySurvivesRestartButNotErasure(t *testing.T) {
	keyedStories(t, func(a, _ *harness.Operator) {
		a.Want("POST /v1/charge/quota/acme?cost=7", `"again":false`, "k")
		a.Restart()
		time.Sleep(10 * time.Second)
		a.Want("POST /v1/charge/quota/acme?cost=7", `"used":7,.*"again":true`, "k")
		a.OK("POST /-/erase/org=acme")
		time.Sleep(10 * time.Second)
		a.Want("POST /v1/charge/quota/acme?cost=7", `"used":7,.*"again":false`, "k")
	})
}

func TestIdempotencyArguments(t *testing.T) {
	harness.Story(t, 1, fmt.Sprintf(keyedLimits, false), func(_ *memnet.Network, nodes []*harness.Operator) {
		a, long := nodes[0], strings.Repeat("k", 256)
		for _, bad := range []string{"&idempotency_key=" + long, " idempotency_key=" + long, "&idempotency_key=", "&ttl=1m", "&idempotency_key=k&ttl=2h"} {
			a.Want("POST /v1/take/quota/acme?cost=1"+bad, "^400 ")
		}
		for range 2 {
			a.Want("POST /v1/take/quota/acme ttl=soon", "^200 ", "k")
			a.Want("POST /v1/charge/quota/acme?cost=10", "^200 ", long)
			a.OK("POST /v1/take/quota/acme?cost=100&idempotency_key=" + long[1:])
		}
		a.WantUsage("org=acme", 112, 0)
	})
}

func TestIdempotentEmbeddedCalls(t *testing.T) {
	keyedStories(t, func(a, _ *harness.Operator) {
		for _, op := range []node.Op{node.OpTake, node.OpReserve, node.OpCharge, node.OpCredit, node.OpRefund, node.OpReset} {
			r := node.Request{Op: op, Limit: "quota", Key: "acme", Cost: 10, IdempotencyKey: "k"}
			first, _ := a.Decide(r)
			if second, err := a.Decide(r); err != nil || !first.Allowed || first.Again || !second.Again || first.ID != second.ID {
				a.T.Errorf("operation %d: %+v, then %+v, %v", op, first, second, err)
			}
		}
		a.WantUsage("org=acme", 10, 0) // the open estimate
	})
}

func TestIdempotentMiddlewareRefundLeavesTheNextWindow(t *testing.T) {
	keyedStories(t, func(a, _ *harness.Operator) {
		limited := a.Middleware(middleware.Config{Limit: "quota", Cost: 20, OnFailure: middleware.FailClosed,
			Key: func(*http.Request) string { return "acme" }, Count: func(int) bool { return false }})
		limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			time.Sleep(time.Minute)
			a.OK("POST /v1/take/quota/acme?cost=50")
		})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(a.T.Context(), http.MethodGet, "/", nil))
		time.Sleep(2 * time.Second)
		a.WantUsage("org=acme", 50, 0)
	})
}

func TestIdempotentChargeAcrossPartition(t *testing.T) {
	for _, strict := range []bool{false, true} {
		harness.Story(t, 3, fmt.Sprintf(keyedLimits, strict), func(net *memnet.Network, nodes []*harness.Operator) {
			harness.Partition(net, true, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
			for _, n := range nodes {
				n.Want("POST /v1/charge/both/acme?cost=100", "^200 ", "k")
			}
			net.HealAll()
			time.Sleep(25 * time.Second)
			for _, n := range nodes {
				n.Want("GET /v1/buckets/both/acme", `"used":100,.*"used":100,`)
			}
		})
	}
}

func TestIdempotencyKeyIsIgnoredWithOlderMembers(t *testing.T) {
	harness.Story(t, 1, fmt.Sprintf(keyedLimits, false), func(_ *memnet.Network, nodes []*harness.Operator) {
		mixed := new(reserve.Reservations)
		mixed.Upgraded = func() bool { return false }
		s := decision.Service{Limiter: nodes[0].Limiter, Reservations: mixed}
		for range 2 {
			var res decision.Result
			if err := s.Do(&decision.Request{Name: "quota", Key: "acme", IdempotencyKey: "k"}, &res); err != nil || res.Key != decision.KeyIgnored {
				t.Errorf("status %d, %v", res.Key, err)
			}
		}
		nodes[0].WantUsage("org=acme", 2, 0)
	})
}

func TestIdempotencyArgumentsYieldToConfiguredNames(t *testing.T) {
	harness.Story(t, 1, "limits: [{name: quota, key: org, counts: idempotency_key, capacity: 100, window: day}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/take/quota/acme?idempotency_key=7", "POST /v1/take/quota/acme idempotency_key=7")
		nodes[0].WantUsage("org=acme", 14, 0)
	})
}
