package reservations

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/middleware"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const keyedLimits = `limits:
- {name: quota, key: org, capacity: 1000, window: minute, strict: %v}
- {name: total, key: org, capacity: 5000, window: day}
groups: {both: [quota, total]}`

// keyedStories runs a test on one and on three nodes, with an ordinary and with a strict quota.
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
	seeds.SkipSlow(t)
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
	seeds.SkipSlow(t)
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
		for _, bad := range []string{"&idempotency_key=" + long, " idempotency_key=" + long, "&idempotency_key=", "&ttl=1m", " ttl=1m", "&idempotency_key=k&ttl=2h"} {
			a.Want("POST /v1/take/quota/acme?cost=1"+bad, "^400 ")
		}
		for range 2 {
			a.Want("POST /v1/take/quota/acme", "^200 ", "k")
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
			second, err := a.Decide(r)
			replayed := second.Again && first.ID == second.ID
			if err != nil || !first.Allowed || first.Again || !replayed {
				a.T.Errorf("operation %d: %+v, then %+v, %v", op, first, second, err)
			}
		}
		a.WantUsage("org=acme", 10, 0) // the open estimate
	})
}

func TestIdempotentMiddlewareRefundLeavesTheNextWindow(t *testing.T) {
	seeds.SkipSlow(t)
	serve := func(a *harness.Operator, lasts time.Duration) {
		limited := a.Middleware(middleware.Config{Limit: "both", Cost: 20, OnFailure: middleware.FailClosed,
			Key: func(*http.Request) string { return "acme" }, Count: func(int) bool { return false }})
		limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			time.Sleep(lasts)
			a.OK("POST /v1/take/both/acme?cost=50")
		})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(a.T.Context(), http.MethodGet, "/", nil))
		time.Sleep(2 * time.Second)
		a.Want("GET /v1/buckets/both/acme", `"used":50,.*"used":50,`)
	}
	keyedStories(t, func(a, _ *harness.Operator) { serve(a, time.Minute) })
	harness.Story(t, 1, fmt.Sprintf(keyedLimits, true), func(_ *memnet.Network, nodes []*harness.Operator) { serve(nodes[0], 7*time.Minute) })
}

func TestIdempotentChargeAcrossPartition(t *testing.T) {
	seeds.SkipSlow(t)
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

func TestIdempotencyArgumentsYieldToConfiguredNames(t *testing.T) {
	harness.Story(t, 1, "limits: [{name: quota, key: org, counts: idempotency_key, capacity: 100, window: day}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/take/quota/acme?idempotency_key=7", "POST /v1/take/quota/acme idempotency_key=7")
		nodes[0].WantUsage("org=acme", 14, 0)
	})
}

func TestIdempotencyKeySurvivesAnEdit(t *testing.T) {
	const limits = `limits:
- {name: a, key: %s, counts: words, capacity: 300, window: day, strict: %v}
- {name: b, key: org, counts: words, capacity: 300, window: day}
- {name: c, key: org, counts: words, capacity: 300, window: day}
- {name: d, key: org, counts: words, capacity: 300, window: day}
groups: {g: [%s]}`
	for _, strict := range []bool{false, true} {
		for _, edit := range [][2]string{{"org", "a, b, c"}, {"org", "a, c"}, {"org", "c, d"}, {"global", "a, b"}} {
			t.Run(fmt.Sprint(strict, edit), func(t *testing.T) {
				harness.Story(t, 1, fmt.Sprintf(limits, "org", strict, "a, b"), func(_ *memnet.Network, nodes []*harness.Operator) {
					n, ops := nodes[0], []string{"take", "reserve", "charge"}
					for _, op := range ops {
						n.Want("POST /v1/"+op+"/g/acme?words=100&idempotency_key=k", `^200 .*"again":false`)
					}
					time.Sleep(3 * time.Second)
					n.Reload(2, fmt.Sprintf(limits, edit[0], strict, edit[1]))
					time.Sleep(3 * time.Second)
					for _, op := range ops {
						n.Want("POST /v1/"+op+"/g?org=acme&words=100&idempotency_key=k", `^200 .*"again":true`)
					}
					n.Want("POST /v1/refund/g/acme?words=100&idempotency_key=k", "^200 ")
					time.Sleep(time.Second)
					if edit[0] == "org" {
						n.Want("GET /v1/buckets/a/acme", `"used":200,`)
					}
					n.Want("GET /v1/buckets/b/acme", `"used":200,`)
					n.Want("GET /v1/buckets/c/acme", `"used":0,`)
				})
			})
		}
	}
}

// Two requests give back the same tokens, on one node or on both sides of a partition.
func TestIdempotentCreditsLeaveNoSurplus(t *testing.T) {
	seeds.SkipSlow(t)
	const credit, reset = "POST /v1/credit/total/acme?tokens=70&idempotency_key=", "POST /v1/reset/total/acme?confirm=none&idempotency_key="
	const refund = "POST /v1/refund/total/acme?cost=100&idempotency_key=k"
	for i, calls := range [][2]string{{credit + "1", credit + "2"}, {reset + "1", reset + "2"}, {reset + "1", reset + "1"}, {credit + "1", refund}, {reset + "1", refund}} {
		for _, count := range []int{1, 3} {
			t.Run(fmt.Sprint(i, count), func(t *testing.T) {
				harness.Story(t, count, fmt.Sprintf(keyedLimits, false), func(net *memnet.Network, nodes []*harness.Operator) {
					a, b := nodes[0], nodes[count-1]
					b.OK("POST /v1/take/total/acme?cost=100&idempotency_key=k")
					time.Sleep(time.Second)
					if a != b {
						harness.Partition(net, true, a.Machine, nodes[1].Machine, b.Machine)
					}
					a.OK(calls[0])
					b.OK(calls[1])
					if a != b {
						time.Sleep(time.Second)
						net.HealAll()
						time.Sleep(25 * time.Second)
					}
					b.OK("POST /v1/take/total/acme?cost=5000")
					b.Want("POST /v1/take/total/acme", "^429 ")
				})
			})
		}
	}
}

func TestRefundByAgeGoesToTheWindowOfItsTake(t *testing.T) {
	seeds.SkipSlow(t)
	keyedStories(t, func(a, _ *harness.Operator) {
		a.OK("POST /v1/take/both/acme?cost=20")
		time.Sleep(time.Minute)
		a.OK("POST /v1/take/both/acme?cost=50")
		for age, want := range map[string]int{"60000": http.StatusNoContent, "-1": http.StatusBadRequest, "1m": http.StatusBadRequest} {
			r, w := httptest.NewRequestWithContext(a.T.Context(), http.MethodPost, "/v1/refund/both/acme?cost=20", nil), httptest.NewRecorder()
			r.Header.Set("Authorization", fixture.OperatorBearer(a.T, &a.Config))
			r.Header.Set("X-RateLimit-Age", age)
			a.Server().ServeHTTP(w, r)
			if w.Code != want {
				a.T.Errorf("age %s: status %d, want %d", age, w.Code, want)
			}
		}
		a.Want("GET /v1/buckets/both/acme", `"used":50,.*"used":50,`)
	})
}

func TestAReplayIgnoresALoweredCapacity(t *testing.T) {
	keyedStories(t, func(a, _ *harness.Operator) {
		a.OK("POST /v1/take/quota/ann?cost=10&idempotency_key=k", `PUT /-/plans/org=ann {"overrides":{"quota":{"capacity":5}}}`)
		a.Want("POST /v1/take/quota/ann?cost=10&idempotency_key=k", `^200 .*"again":true`)
		a.Want("POST /v1/take/quota/ann?cost=10&idempotency_key=other", `^400 `)
	})
}

const requestsAndTokens = `limits:
- {name: calls, key: org, capacity: 1000, window: lifetime}
- {name: quota, key: org, capacity: 1000, window: lifetime, counts: tokens}
groups: {chat: [calls, quota]}`

func TestDuplicateReservationsCountOnce(t *testing.T) {
	harness.Story(t, 3, requestsAndTokens, func(_ *memnet.Network, nodes []*harness.Operator) {
		for i, o := range nodes { // the first two use the same ttl, and so get the same reservation ID
			o.OK("POST /v1/settle/" + newID(o, fmt.Sprintf("POST /v1/reserve/chat/ann?tokens=100&idempotency_key=k&ttl=%ds", 10+i/2)) + "?tokens=40")
		}
		time.Sleep(5 * time.Second)
		for _, o := range nodes {
			o.Want("GET /v1/buckets/calls/ann", `"used":1,`)
			o.Want("GET /v1/buckets/quota/ann", `"used":40,`)
		}
	})
}

func TestCallsContinueInAClusterWithAnotherName(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		nodes, _ := harness.Operators(t, net, 1, requestsAndTokens)
		const credit = "POST /v1/credit/quota/ann?tokens=10&idempotency_key=k"
		nodes[0].OK("POST /v1/take/quota/ann?tokens=100", credit)
		id := newID(nodes[0], "POST /v1/reserve/chat/ann?tokens=100")
		file := nodes[0].Do("GET /-/backup", "")
		nodes[0].Stop()
		o := harness.NewOperator(harness.StartCluster(t, net, 1, func(c *config.Config) {
			*c = fixture.WithFile(t, *c, harness.AccountsFile(1, requestsAndTokens))
			c.Cluster = "other"
		})[0])
		time.Sleep(5 * time.Second)
		defer o.Stop()
		o.OK(credit) // sent before the restore, so this credit finds no usage to give back
		o.Do("POST /-/restore?merge=true", file)
		o.OK("POST /v1/settle/" + id + "?tokens=4")
		time.Sleep(5 * time.Second)
		o.Want("GET /v1/buckets/quota/ann", `"used":94,`)
	})
}

// Work that began before a config change keeps reporting the amount of a removed limit, also after
// a renewal. Rejecting that would lose the usage of the other limits.
func TestASettlementAcceptsTheAmountOfARemovedLimit(t *testing.T) {
	const limits = `limits:
- {name: a, key: org, counts: words, capacity: 300, window: day}
- {name: b, key: org, %s capacity: 300, window: day}
groups: {g: [a, b]}`
	harness.Story(t, 1, fmt.Sprintf(limits, "counts: cents,"), func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		newID := func(call string) string {
			_, body, _ := strings.Cut(n.Want(call, "^200 "), "{")
			return fixture.IDOf(body)
		}
		id := newID("POST /v1/reserve/g/acme?words=100&cents=5")
		time.Sleep(3 * time.Second)
		n.Reload(2, fmt.Sprintf(limits, ""))
		time.Sleep(3 * time.Second)
		id = newID("POST /v1/renew/" + id + "?words=10&cents=1")
		n.Want("POST /v1/settle/"+id+"?words=20&cent=1", "^400 .*cent: unknown parameter")
		n.Want("POST /v1/settle/"+id+"?words=20&cents=1", "^200 ")
		n.Want("GET /v1/buckets/a/acme", `"used":30,`)
	})
}

// A crash keeps both a charge and its idempotency key, or neither, so the retry counts once.
func TestARetryAfterACrashCountsOnce(t *testing.T) {
	harness.Story(t, 1, fmt.Sprintf(keyedLimits, false), func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		for i := range 20 {
			a.Want("POST /v1/charge/quota/acme?cost=7", `"again":false`, fmt.Sprint(i))
			time.Sleep(100 * time.Millisecond)
		}
		a.Want("POST /v1/charge/quota/acme?cost=7", `"again":false`, "20")
		a.Crash()
		a.Start()
		for i := range 21 {
			want := "^200 "
			if i <= 10 {
				want = `"again":true`
			}
			a.Want("POST /v1/charge/quota/acme?cost=7", want, fmt.Sprint(i))
		}
		a.WantUsage("org=acme", 21*7, 0)
	})
}
