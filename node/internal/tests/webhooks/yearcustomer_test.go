package webhooks

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"
)

const packSize = 500

// customer makes one request at a time, so that the ledger knows their order.
type customer struct {
	ledger
	y          *year
	random     *rand.Rand
	name       string
	billingDay int
	maxCost    int64
	payments   chan string // the IDs of the events for which the receiver has sold a pack

	keys  int
	call  string   // the ID of the running call
	trace []string // today's requests, for failure messages
}

// reply has the fields of all responses that a customer reads. Its status is 0 if it was lost.
type reply struct {
	status     int
	ID, Reason string
	Applied    bool
	Limits     []struct {
		Limit         string
		Used, Cleared int64
		ToppedUp      int64 `json:"topped_up"`
	}
}

func (c *customer) failf(format string, args ...any) {
	if c.y.count("failures") <= 3 {
		c.y.t.Errorf("%s: %s\nledger: %+v\n%s", c.name, fmt.Sprintf(format, args...), c.ledger, strings.Join(c.trace, "\n"))
	}
}

func (c *customer) newKey() string {
	c.keys++
	return fmt.Sprint(c.name, "-", c.keys)
}

func (c *customer) sendTo(b *backend, request string, id ...string) (r reply) {
	status, body := b.serve(request, id)
	c.trace = append(c.trace, fmt.Sprintf("%s %s %s: %d %.300s", time.Now().Format(time.StampMilli), b.name, request, status, body))
	r.status = status
	if status != 0 && json.Unmarshal(body, &r) != nil {
		c.failf("unreadable response")
	}
	return r
}

// send repeats a request on random nodes until its response is final. One response in 20 is lost.
func (c *customer) send(request string, id ...string) reply {
	for range 60 {
		backends := *c.y.backends.Load()
		r := c.sendTo(backends[c.random.IntN(len(backends))], request, id...)
		switch {
		case r.status == 0 || r.status == http.StatusServiceUnavailable || r.Reason == "undecided":
			c.y.count("interrupted requests")
		case r.status >= http.StatusBadRequest && r.status != http.StatusTooManyRequests:
			c.failf("rejected")
			return r
		case strings.Contains(request, "/settle/") && !r.Applied:
		case c.random.IntN(20) > 0:
			return r
		}
		time.Sleep(gossipTime)
	}
	c.failf("no final response")
	return reply{}
}

// request sends a take, reservation or charge, and returns its cost, or 0 if the ledger expects a
// denial.
func (c *customer) request(operation, parameters string) (cost int64, id string) {
	cost = 1 + c.random.Int64N(c.maxCost)
	allowed := c.fits(cost) || operation == "charge"
	r := c.send(fmt.Sprintf("POST /v1/%s/trial?org=%s&cost=%d&idempotency_key=%s%s", operation, c.name, cost, c.newKey(), parameters))
	if allowed == (r.status == http.StatusTooManyRequests) {
		c.failf("status %d, but the ledger says allowed=%v", r.status, allowed)
	}
	if !allowed {
		c.y.count("denials")
		return 0, ""
	}
	return cost, r.ID
}

func (c *customer) use() {
	cost, _ := c.request([]string{"take", "take", "take", "charge"}[c.random.IntN(4)], "")
	c.spend(cost)
}

func (c *customer) beginCall() {
	c.trace = nil
	if c.isBilledToday() || c.random.IntN(4) == 0 {
		c.held, c.call = c.request("reserve", "&ttl=10m")
	}
}

func (c *customer) endCall() {
	if c.call == "" {
		return
	}
	used := c.random.Int64N(c.maxCost)
	c.send(fmt.Sprintf("POST /v1/settle/%s?used=%d", c.call, used))
	c.spend(used)
	c.held, c.call = 0, ""
}

// shop sometimes changes the plan or buys a pack.
func (c *customer) shop() {
	plans := c.prices.planNames()
	switch plan, choice := plans[c.random.IntN(len(plans))], c.random.IntN(40); {
	case choice == 0:
		c.y.count("packs bought")
		c.topUp(c.newKey())
	case plan != "" && plan != c.plan && (c.plan == "" || choice < 8):
		c.y.count("upgrades")
		c.send(fmt.Sprintf(`PUT /-/plans/org=%s {"plan":%q}`, c.name, plan))
		c.plan = plan
	case plan != c.plan && choice < 8:
		c.y.count("downgrades")
		c.send("DELETE /-/plans/org=" + c.name)
		c.plan = ""
	}
}

func (c *customer) topUp(id string) {
	c.send(fmt.Sprintf("POST /v1/topup/credits?org=%s&tokens=%d", c.name, packSize), id)
	c.bought[prepaid] += packSize
}

func (c *customer) isBilledToday() bool { return time.Now().UTC().Day() == c.billingDay }

func (c *customer) reset(quota int) {
	r := c.send(fmt.Sprintf("POST /v1/reset/%s/%s?idempotency_key=%s", quotaNames[quota], c.name, c.newKey()))
	if len(r.Limits) != 1 || r.Limits[0].Cleared != c.used[quota] {
		c.failf("the reset of %s cleared %+v, want %d", quotaNames[quota], r.Limits, c.used[quota])
	}
	c.used[quota] = 0
}

// meetFault sends requests at about the time of the day's fault. Those that change an ordinary
// quota come just after it, because a node that crashes loses the changes that it has not gossiped yet.
func (c *customer) meetFault() {
	afterFault := time.After(faultAfter + time.Millisecond)
	time.Sleep(time.Duration(c.random.Int64N(int64(faultAfter))))
	if !c.isBilledToday() {
		if c.left(trial)+c.left(allowance) > 0 {
			<-afterFault
		}
		c.use()
		return
	}
	c.y.count("invoices")
	if c.used[overage] > 0 {
		c.y.count("invoices with overage")
	}
	if c.held > c.left(trial)+c.left(allowance)+c.left(prepaid) {
		c.y.count("invoices during a call in overage")
	}
	c.reset(overage)
	<-afterFault
	c.reset(allowance) // the invoice is paid
}

// recharge expects one payment if the balance is low, and otherwise none.
func (c *customer) recharge() {
	if c.isLow() {
		select {
		case id := <-c.payments:
			c.y.count("recharges")
			c.topUp(id)
		case <-time.After(2 * time.Minute):
			c.failf("a low balance sold no pack")
		}
	}
	if len(c.payments) > 0 {
		c.failf("a pack was sold without a new low balance")
	}
}

// audit compares one node's balances with the ledger.
func (c *customer) audit() {
	backends := *c.y.backends.Load()
	var used, bought amounts
	for _, l := range c.sendTo(backends[c.random.IntN(len(backends))], "GET /v1/usage?org="+c.name).Limits {
		for quota, name := range quotaNames {
			if l.Limit == name {
				used[quota], bought[quota] = l.Used, l.ToppedUp
			}
		}
	}
	if used != c.used || bought != c.bought {
		c.failf("the node has used:%v bought:%v", used, bought)
	}
}
