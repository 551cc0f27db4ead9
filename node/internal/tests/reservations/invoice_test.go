package reservations

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestARefundReportsOnlyWhatHasReturned(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	const limits = `limits:
- {name: plan, key: org, capacity: 60, window: lifetime, then: overage}
- {name: overage, key: org, capacity: 1000, window: lifetime, strict: %v}
groups: {all: [plan]}`
	const invoice, more = "reset/overage?idempotency_key=invoice", "take/overage?cost=30"
	cases := []struct {
		limit   string
		between []string
		want    string
		overage float64
	}{
		{"overage", nil, `"tokens":100,`, 0},
		{"overage", []string{invoice}, `"tokens":0,`, 0},
		{"overage", []string{invoice, more}, `"tokens":30,`, 0},
		{"overage", []string{invoice, "take/overage?cost=130"}, `"tokens":100,`, 30},
		{"overage", []string{"reset/overage?", more}, `"tokens":0,`, 30},
		{"overage", []string{"credit/overage?tokens=80"}, `"tokens":20,`, 0},
		{"overage", []string{"credit/overage?tokens=80&idempotency_key=c"}, `"tokens":20,`, 0},
		{"plan", []string{invoice, more}, `"tokens":90,.*"spent":{("plan":60,?|"overage":30,?){2}}`, 0},
		{"all", []string{"reset/plan?idempotency_key=invoice"}, `"tokens":40,.*"spent":{"overage":40}`, 0},
		{"plan", []string{"reset/plan?idempotency_key=invoice", invoice}, `"tokens":0,`, 0},
	}
	for _, strict := range []bool{false, true} {
		harness.Story(t, 3, fmt.Sprintf(limits, strict), func(_ *memnet.Network, nodes []*harness.Operator) {
			post := func(n *harness.Operator, org int, request, want string) {
				n.Want(fmt.Sprintf("POST /v1/%s&org=%d", request, org), "^200 .*"+want)
				time.Sleep(time.Second)
			}
			const params = "?cost=100&idempotency_key=k"
			for i, c := range cases {
				post(nodes[0], i, "take/"+c.limit+params, "")
				for _, request := range c.between {
					post(nodes[1], i, request, "")
				}
				post(nodes[i%3], i, "refund/"+c.limit+params, c.want)
				time.Sleep(5 * time.Second)
				post(nodes[0], i, "take/overage?cost=200", "")
				post(nodes[(i+1)%3], i, "refund/"+c.limit+params, c.want)
			}
			harness.RestartAfter(time.Second, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
			time.Sleep(10 * time.Second)
			for i, c := range cases {
				post(nodes[(i+2)%3], i, "refund/"+c.limit+params, c.want)
				nodes[0].ExpectLevel(fmt.Sprint(c), "overage", fmt.Sprint(i), 800-c.overage, 0)
			}
		})
	}
}

func TestARefundCancelsOnlyTheUsageThatItReports(t *testing.T) {
	for _, strict := range []bool{false, true} {
		limits := fmt.Sprintf("limits: [{name: q, key: org, capacity: 1000, window: lifetime, strict: %v}]", strict)
		harness.Story(t, 3, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
			for org, n := range nodes {
				post := func(n *harness.Operator, request, want string) {
					n.Want(fmt.Sprintf("POST /v1/%s&org=%d", request, org), "^200 .*"+want)
					time.Sleep(2 * time.Second)
				}
				post(nodes[0], "take/q?cost=100&idempotency_key=a", "")
				post(nodes[0], "take/q?cost=100&idempotency_key=b", "")
				post(nodes[1], "reset/q?idempotency_key=first", `"cleared":200`)
				post(nodes[2], "take/q?cost=30&idempotency_key=c", "")
				post(n, "refund/q?cost=100&idempotency_key=a", `"tokens":30,`)
				post(n, "refund/q?cost=30&idempotency_key=c", `"tokens":0,`)
				id := newID(nodes[1], fmt.Sprint("POST /v1/reserve/q?cost=50&org=", org))
				post(nodes[1], "take/q?cost=7", "")
				post(n, "refund/q?cost=100&idempotency_key=b", `"tokens":7,`)
				post(nodes[2], "refund/q?cost=100&idempotency_key=b", `"tokens":7,`)
				nodes[2].OK("POST /v1/settle/" + id + "?used=45")
				time.Sleep(2 * time.Second)
				post(nodes[0], "reset/q?idempotency_key=second", `"cleared":45\b`)
			}
		})
	}
}

// A reset has already returned the take, so the refund returns and reports nothing, on any node.
func TestARefundAfterAResetReportsNothing(t *testing.T) {
	for _, kind := range []string{"refill_rate: 1/h", "refill_rate: 1/h, strict: true", "window: 12h, sliding: true", "window: lifetime"} {
		t.Run(kind, func(t *testing.T) {
			harness.Story(t, 3, "limits: [{name: a, key: org, capacity: 100, "+kind+"}]", func(_ *memnet.Network, nodes []*harness.Operator) {
				for _, request := range []string{"take/a/ann?cost=60&idempotency_key=old", "reset/a/ann", "take/a/ann?cost=10&idempotency_key=new"} {
					nodes[0].OK("POST /v1/" + request)
					time.Sleep(time.Second)
				}
				for _, n := range nodes {
					n.Want("POST /v1/refund/a/ann?cost=60&idempotency_key=old", `^200 .*"tokens":0,.*"remaining":90,`)
					time.Sleep(time.Second)
				}
				nodes[1].Want("POST /v1/refund/a/ann?cost=10&idempotency_key=new", `^200 .*"tokens":10,`)
				time.Sleep(time.Second)
				nodes[2].ExpectLevel("after both refunds", "a", "ann", 100, 0)
			})
		})
	}
}
