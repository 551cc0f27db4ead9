package queues

import (
	"fmt"
	"testing"
	"time"
)

// ask waits for a model of the group llm, whose account has room for one request of 10 tokens a second.
func (c *cluster) ask(node int, model string, cost int, headers ...string) *call {
	defer time.Sleep(50 * time.Millisecond)
	return start(c.nodes[node%3], fmt.Sprint("take/llm?org=", model, "&cost=", cost), append(headers, "Wait: 1m", "Queue: model")...)
}

func TestPrioritiesHoldAcrossQueuesThatShareALimit(t *testing.T) {
	play(t, func(c *cluster) {
		for i := range 100 {
			defer c.ask(i, fmt.Sprint("small", i%5), 2, "Priority: low").cancel()
		}
		for i := range 3 {
			c.ask(i, fmt.Sprint("large", i), 10, "Priority: high").want("^200").after(0.7, 1.2)
		}
	})
}

func TestTenantsOfRivalQueuesGetEqualShares(t *testing.T) {
	play(t, func(c *cluster) {
		c.nodes[0].OK("POST /v1/charge/account/global?cost=30")
		time.Sleep(500 * time.Millisecond) // until the owner knows of that debt
		var large, small []*call
		for range 3 {
			large = append(large, c.ask(0, "a", 9, "Tenant: large"))
		}
		for range 6 {
			small = append(small, c.ask(1, "b", 4, "Tenant: small"))
		}
		c.wantOrder(small[0], small[1], large[0], small[2], small[3], large[1], small[4], small[5], large[2])
	})
}

func TestAQueueThatWaitsForSomethingElseHoldsUpNoRival(t *testing.T) {
	play(t, func(c *cluster) {
		start(c.nodes[0], "pause/model/paused", "Wait: 10s").want("^200")
		paused := c.ask(0, "paused", 10, "Priority: high")
		var calls []*call
		for i := range 12 {
			calls = append(calls, c.ask(i, "other", 10, "Priority: low"))
		}
		calls[8].want("^200").after(7.4, 8.2)
		paused.want("^200").after(9.9, 10.2) // the other queue has left the account enough tokens for the end of the pause
		c.wantOrder(calls...)
	})
}
