package reservations

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const chainLimits = `limits:
- {name: plan, key: org, capacity: 100, window: minute, counts: tokens, then: credits, strict: %v}
- {name: credits, key: org, capacity: 50, window: lifetime, counts: tokens, then: overage, strict: %v}
- {name: overage, key: org, capacity: 30, window: lifetime, counts: tokens}
- {name: once, key: org, capacity: 1, window: lifetime}
groups: {chat: [once, plan]}`

// chainStories holds the steps of each test. A step is a request and its expected status, or "wait"
// and a duration, followed by the expected usage of the three quotas. ID stands for the latest
// reservation.
var chainStories = map[string][]string{
	"takes": {"take/plan?tokens=90 200 90 0 0", "take/plan?tokens=30 200 100 20 0", "take/plan?tokens=61 429 100 20 0",
		"take/plan?tokens=181 400 100 20 0", "take/plan?tokens=60 200 100 50 30", "take/plan?tokens=0 429 100 50 30"},
	"group":   {"take/chat?tokens=110 200 100 10 0", "take/chat?tokens=10 429 100 10 0"},
	"charges": {"charge/plan?tokens=120 200 100 20 0", "charge/plan?tokens=100 200 100 50 70", "credit/plan?tokens=5 200 95 50 70"},
	"keys": {"take/plan?tokens=160&idempotency_key=k 200 100 50 10", "take/plan?tokens=160&idempotency_key=k 200 100 50 10",
		"refund/plan?tokens=160 400 100 50 10", "take/plan?tokens=5&idempotency_key=l 200 100 50 15",
		"refund/plan?tokens=160&idempotency_key=k 200 0 0 5", "refund/plan?tokens=160&idempotency_key=k 200 0 0 5"},
	"less":  {"reserve/chat?tokens=170 200 100 50 20", "settle/ID?tokens=110 200 100 10 0", "settle/ID?tokens=110 200 100 10 0"},
	"more":  {"reserve/plan?tokens=10 200 10 0 0", "settle/ID?tokens=200 200 100 50 50"},
	"freed": {"take/plan?tokens=100 200 100 0 0", "reserve/plan?tokens=40 200 100 40 0", "credit/plan?tokens=15 200 85 40 0", "settle/ID?tokens=20 200 100 5 0"},
	"late":  {"reserve/plan?tokens=170&ttl=2s 200 100 50 20", "wait 4s 0 0 0", "settle/ID?tokens=120 200 100 20 0"},
	"renewals": {"reserve/plan?tokens=170 200 100 50 20", "renew/ID?tokens=60 200 100 50 20", "renew/ID?tokens=60 200 100 50 20",
		"settle/ID?tokens=5 200 100 25 0"},
	"window": {"reserve/plan?tokens=120&ttl=5m 200 100 20 0", "wait 1m 0 20 0", "settle/ID?tokens=130 200 10 20 0"},
	"renewal in a used window": {"reserve/plan?tokens=80&ttl=5m 200 80 0 0", "wait 1m 0 0 0", "take/plan?tokens=90 200 90 0 0",
		"renew/ID?tokens=10 200 100 50 10", "settle/ID?tokens=40 200 100 30 0"},
	"renewal of a split in a used window": {"reserve/plan?tokens=120&ttl=5m 200 100 20 0", "wait 1m 0 20 0", "take/plan?tokens=100 200 100 20 0",
		"renew/ID?tokens=60 200 100 50 10", "settle/ID?tokens=55 200 100 50 5"},
	"late renewal": {"reserve/plan?tokens=40&ttl=2s 200 40 0 0", "wait 4s 0 0 0", "take/plan?tokens=90 200 90 0 0",
		"renew/ID?tokens=5 200 100 30 0", "settle/ID?tokens=20 200 100 15 0"},
}

func TestAChainIsSpentInOrder(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	for _, strict := range [][2]bool{{false, false}, {false, true}, {true, true}} {
		for name, steps := range chainStories {
			t.Run(fmt.Sprint(name, strict), func(t *testing.T) {
				harness.Story(t, 3, fmt.Sprintf(chainLimits, strict[0], strict[1]), func(_ *memnet.Network, nodes []*harness.Operator) {
					id := ""
					for i, step := range steps {
						o, words := nodes[(i+1)%3], strings.Fields(step)
						call := "POST /v1/" + strings.NewReplacer("ID?", id+"?", "?", "/ann?").Replace(words[0])
						if wait, err := time.ParseDuration(words[1]); err == nil {
							time.Sleep(wait)
						} else if strings.HasPrefix(step, "reserve") || strings.HasPrefix(step, "renew") {
							id = newID(o, call)
						} else {
							o.Want(call, "^"+words[1])
						}
						time.Sleep(time.Second)
						for k, quota := range []string{"plan", "credits", "overage"} {
							o.Want("GET /v1/buckets/"+quota+"/ann", `"used":`+words[2+k]+",")
						}
					}
				})
			})
		}
	}
}

func TestSpentListsQuotasThatHaveLeftTheChain(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	for _, strict := range [][2]bool{{false, false}, {false, true}, {true, true}} {
		for _, then := range []string{"", "then: overage,"} {
			limits := fmt.Sprintf(chainLimits, strict[0], strict[1])
			t.Run(fmt.Sprint(then, strict), func(t *testing.T) {
				harness.Story(t, 3, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
					const keyed = "?tokens=120&idempotency_key=k"
					calls := []string{"POST /v1/take/plan/ann" + keyed, "POST /v1/charge/plan/bob" + keyed,
						"POST /v1/settle/" + newID(nodes[1], "POST /v1/reserve/plan/cy?tokens=130") + "?tokens=120"}
					open := newID(nodes[1], "POST /v1/reserve/plan/di?tokens=130")
					nodes[1].OK(calls...)
					nodes[0].Reload(2, strings.NewReplacer("then: credits,", then, "then: overage,", "").Replace(limits))
					for _, call := range append(calls, "POST /v1/settle/"+open+"?tokens=120", "POST /v1/refund/plan/ann"+keyed) {
						for i := range nodes {
							time.Sleep(time.Second)
							nodes[(i+1)%3].Want(call, `"spent":{("plan":100,"credits":20|"credits":20,"plan":100)}`)
						}
					}
				})
			})
		}
	}
}
