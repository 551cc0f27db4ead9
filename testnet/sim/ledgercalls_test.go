package sim_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"github.com/openclaw/edge/node/nodetest/inside"
)

const (
	callerTimeout = 4 * time.Second
	callTTL       = 2 * time.Second
	keyTTL        = 10 * time.Second
	manyTries     = 100 // enough tries to outlast every fault
)

// invoiced is the customer whose quotas are reset during its calls.
const invoiced = "invoiced"

// call is one entry of the ledger, and the caller that makes it. It retries as the guide to strict
// limits says.
type call struct {
	l              *ledger
	random         *rand.Rand
	name, customer string // name is a limit or a group
	key            int
	cost           int64
	next           *inside.Node // gets the next request; nil: any

	used    int64 // negative for a credit or a reset
	bought  int64 // by a top-up that was not revoked
	isTopUp bool
	active  period // the period in which the call may change a bucket
	trace   []string
}

func (l *ledger) newCall(name, customer string, cost int64) *call {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &call{l: l, random: l.fork(), name: name, customer: customer, key: len(l.calls), cost: cost, active: period{from: l.Now()}}
	l.calls = append(l.calls, c)
	return c
}

// begin runs a caller in the background.
func (l *ledger) begin(caller func()) {
	l.running.Add(1)
	l.clients.Go(func() {
		defer l.running.Add(-1)
		caller()
	})
}

func (c *call) buckets() (all []strictBucket) {
	for _, limit := range ledgerGroups[c.name] {
		all = append(all, strictBucket{limit, c.customer})
	}
	if all == nil {
		return []strictBucket{{c.name, c.customer}}
	}
	return all
}

// amount returns the query parameter for a number of tokens. For a call that does not use a group,
// the first argument is that parameter's name.
func (c *call) amount(single string, tokens int64) string {
	if ledgerGroups[c.name] != nil {
		single = "tokens"
	}
	return fmt.Sprintf("%s=%d", single, tokens)
}

func (c *call) path(operation string) string {
	name := c.name
	if operation == "topup" {
		name = creditsOf(name)
	}
	path := fmt.Sprintf("/v1/%s/%s/%s?idempotency_key=%d", operation, name, c.customer, c.key)
	switch operation {
	case "reset":
		return path
	case "credit", "topup":
		return path + "&" + c.amount("tokens", c.cost)
	case "reserve":
		path += "&ttl=" + callTTL.String()
	default:
		path += "&ttl=" + keyTTL.String()
	}
	return path + "&" + c.amount("cost", c.cost)
}

// post sends one request, with DELETE if the path begins with that. A paused node handles it when
// it resumes, even if the caller has given up.
func (c *call) post(path string) (r reply) {
	l, n, response := c.l, c.next, make(chan reply, 1)
	for ; l.closed.Load(); n = nil {
		time.Sleep(500 * time.Millisecond)
	}
	c.next = nil
	if n == nil {
		n = l.anyNode(c.random)
	}
	method, target, hasMethod := strings.Cut(path, " ")
	if !hasMethod {
		method, target = "POST", path
	}
	sent := l.Now()
	l.underWay.Add(1)
	l.clients.Go(func() {
		defer l.underWay.Add(-1)
		var r reply
		l.awaitResume(n)
		if !l.isKilled(n) {
			r = l.ask(n, method, target)
		}
		l.awaitResume(n)
		if l.isKilled(n) {
			r = reply{}
		}
		c.activeUntil(l.Now() + max(0, time.Until(r.Expires)))
		response <- r
	})
	select {
	case r = <-response:
	case <-time.After(callerTimeout):
	}
	lost := l.lossy && c.random.IntN(8) == 0
	c.trace = append(c.trace, fmt.Sprintf("%8.3f to %.3f %s %s: %d %s%.40s applied=%v again=%v tokens=%d lost=%v",
		sent.Seconds(), l.Now().Seconds(), n.Reservations.Node, path, r.status, r.Reason, r.Detail, r.Applied, r.Again, r.Tokens, lost))
	if lost {
		return reply{}
	}
	if r.status == http.StatusBadRequest || r.status == http.StatusInternalServerError {
		l.t.Errorf("rejected: %s: %s", path, r.Detail)
	}
	return r
}

func (c *call) activeUntil(at time.Duration) {
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	c.active.to = max(c.active.to, at)
}

func (r reply) isDecided() bool {
	return r.status != 0 && r.status != http.StatusServiceUnavailable && r.Reason != "undecided"
}

func (r reply) isApplied() bool { return r.isDecided() && !r.pending }

// retry repeats a request until isFinal accepts the response, at most tries times.
func (c *call) retry(path string, tries int, isFinal func(reply) bool) reply {
	for try := 1; ; try++ {
		r := c.post(path)
		if isFinal(r) {
			return r
		} else if try == tries {
			if tries == manyTries && !isOrdinary(c.name) {
				c.l.t.Errorf("stuck: %s: %+v", path, r)
			}
			return r
		}
		time.Sleep(time.Duration(c.random.IntN(100*min(try, 8))) * time.Millisecond)
	}
}

func (c *call) insist(operation string) reply {
	return c.retry(c.path(operation), manyTries, reply.isApplied)
}

func (c *call) take() { c.takeWithin(1 + c.random.IntN(4)) }

// takeWithin makes a take, and refunds it unless it gets 200 within the given number of tries.
func (c *call) takeWithin(tries int) {
	if c.retry(c.path("take"), tries, reply.isDecided).status != http.StatusOK {
		c.refund()
		return
	}
	c.used = c.cost
	c.grant(&grant{start: c.active.from, end: c.l.Now(), tokens: c.cost})
}

// refund cancels a take. What an invoice has cleared meanwhile stays billed, and the response says so.
func (c *call) refund() reply {
	r := c.insist("refund")
	c.used = 0
	if c.customer == invoiced && r.status == http.StatusOK {
		c.used = c.cost - r.Tokens
	}
	return r
}

// takeAndRefund makes a take and then refunds it, like an application whose work fails after it was
// allowed.
func (c *call) takeAndRefund() {
	allowed := c.insist("take").status == http.StatusOK
	time.Sleep(time.Duration(c.random.IntN(500)) * time.Millisecond)
	if r := c.refund(); allowed && r.status != http.StatusOK {
		c.l.t.Errorf("misbilled: the refund of an allowed take got %d\n%s", r.status, strings.Join(c.trace, "\n"))
	}
}

func (c *call) topUp() {
	c.isTopUp, c.bought = true, c.cost
	c.insist("topup")
}

func (c *call) topUpAndRevoke() {
	c.topUp()
	time.Sleep(time.Duration(c.random.IntN(500)) * time.Millisecond)
	c.bought = 0
	path := fmt.Sprintf("DELETE /v1/topup/%s/%s?id=%d", creditsOf(c.name), c.customer, c.key)
	c.retry(path, manyTries, func(r reply) bool { return r.status == http.StatusOK })
}

// grant records an allowed request, so that strictCluster.check can verify that the limit was not
// exceeded. It does so only for the limit "budget", because no other is small enough to run out.
func (c *call) grant(g *grant) {
	if c.name == "budget" {
		c.l.record(strictBucket{c.name, c.customer}, g)
	}
}

func (c *call) charge() {
	c.used = c.cost
	c.insist("charge")
}

func (c *call) credit() {
	c.used = -c.cost
	c.insist("credit")
}

// reset resets a quota, and subtracts the cleared tokens from the ledger, as an invoice would.
func (c *call) reset() {
	if chain := ledgerChains[c.name]; chain != nil { // for a spending chain, an invoice resets the last quota
		defer func(name string) { c.name = name }(c.name)
		c.name = chain[len(chain)-1]
	}
	for _, limit := range c.insist("reset").Limits {
		c.used -= limit.Cleared
	}
}

// reserve makes a reservation, perhaps renews it, and then settles it or lets it expire.
func (c *call) reserve() {
	r := c.retry(c.path("reserve"), 1+c.random.IntN(4), reply.isDecided)
	if r.status != http.StatusOK {
		return
	}
	expires := c.l.Now() + time.Until(r.Expires)
	g := &grant{start: c.active.from, end: c.l.Now(), tokens: c.cost, heldUntil: expires}
	defer c.grant(g)
	work := func() { time.Sleep(time.Duration(c.random.IntN(500)) * time.Millisecond) }
	for work(); c.name != "budget" && c.random.IntN(4) == 0; work() {
		used := c.random.Int64N(c.cost / 2)
		c.used += used
		r = c.retry(fmt.Sprintf("/v1/renew/%s?ttl=%v&%s", r.ID, callTTL, c.amount("used", used)), manyTries, reply.isDecided)
		if r.status != http.StatusOK {
			c.chargeIfGone(r, used)
			return
		}
	}
	if c.random.IntN(8) == 0 {
		return
	}
	used := c.random.Int64N(c.cost)
	if c.name != "budget" && c.random.IntN(4) == 0 {
		used += c.cost
	}
	g.heldUntil = min(expires, c.l.Now())
	c.settle(r.ID, used)
	if c.l.Now() < expires {
		// The usage counts against the capacity only if it was settled in time. After the expiry,
		// the estimate may have been refunded and spent by others, and the late usage is allowed to
		// become debt.
		g.kept = used
	}
}

func (c *call) settlement(id string, used int64) string {
	return "/v1/settle/" + id + "?" + c.amount("used", used)
}

func (c *call) settle(id string, used int64) {
	c.used += used
	isFinal := func(r reply) bool {
		return r.Applied || r.status == http.StatusGone || isOrdinary(c.name) && r.isDecided()
	}
	c.chargeIfGone(c.retry(c.settlement(id, used), manyTries, isFinal), used)
}

// chargeIfGone charges usage whose reservation has been forgotten, as the API reference says.
func (c *call) chargeIfGone(r reply, used int64) {
	if r.status == http.StatusGone && used > 0 {
		path := fmt.Sprintf("/v1/charge/%s/%s?idempotency_key=%d&%s", c.name, c.customer, c.key, c.amount("cost", used))
		c.retry(path, manyTries, reply.isApplied)
	}
}
