package sim_test

import (
	"fmt"
	"math"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/openclaw/edge/testnet/seeds"
)

// Under the faults of the ledger, takes, top-ups and invoices behave as if one machine had executed
// each of them at some moment between its first request and its final response. OPENCLAW_LONG=1
// plays 200 histories.
//
// The requests go to a chain of three strict quotas, and Porcupine must find one order of them that
// explains all of their responses. Cached denials, and reads before the end, are not covered.
func TestStrictHistoriesAreLinearizable(t *testing.T) {
	count := 4
	if seeds.Long() {
		count = 20
	}
	seeds.Run(t, count, func(t *testing.T, seed uint64) {
		r := &recorder{operations: map[string][]porcupine.Operation{}}
		playHistory(t, seed, func(h *history) {
			r.history = h
			h.run(r.randomOperation)
			h.finish()
			r.closeAccounts()
		})
		for customer, operations := range r.operations { // outside virtual time, because the checker has a timeout
			if result := porcupine.CheckOperationsTimeout(accountModel, operations, time.Minute); result != porcupine.Ok {
				t.Errorf("not linearizable: %s: %s\n%s%s", customer, result, describe(operations), strings.Join(r.log, "\n"))
			}
		}
	})
}

// The quotas of the chain "monthly", in the order in which they pay.
const (
	monthly = iota
	prepaid
	metered
)

var accountQuotas = [...]string{monthly: "monthly", prepaid: "prepaid", metered: "metered"}

// amounts has a number of tokens for each quota. As the output of an operation, it is what was
// spent or cleared; a denial spends nothing.
type amounts [len(accountQuotas)]int64

// account is the sequential specification of one customer.
type account struct{ capacity, used amounts }

// operation is the input of a take, topup, reset or read.
type operation struct {
	verb   string
	quota  int
	tokens int64
}

// accountModel accepts any result of an operation whose output is nil.
var accountModel = porcupine.Model{
	Init: func() any { return account{capacity: amounts{monthly: 500, metered: 800}} },
	Step: func(state, input, output any) (bool, any) {
		next, result := state.(account).execute(input.(operation))
		return output == nil || output == result, next
	},
}

func (a account) execute(op operation) (next account, result amounts) {
	switch op.verb {
	case "take":
		return a.take(op.tokens)
	case "topup":
		a.capacity[prepaid] += op.tokens
	case "reset":
		result[op.quota], a.used[op.quota] = a.used[op.quota], 0
	case "read":
		result[op.quota] = a.used[op.quota]
	}
	return a, result
}

func (a account) take(tokens int64) (next account, spent amounts) {
	next = a
	for i := range spent {
		spent[i] = min(tokens, a.capacity[i]-a.used[i])
		next.used[i] += spent[i]
		tokens -= spent[i]
	}
	if tokens > 0 {
		return a, amounts{}
	}
	return next, spent
}

// recorder makes calls, and records them for the checker instead of the ledger.
type recorder struct {
	*history
	begun int
	clock atomic.Int64 // orders events of the same virtual instant

	recording  sync.Mutex
	operations map[string][]porcupine.Operation // by customer
}

// recordedCustomers is how many customers the operations are spread over. An outage makes many
// operations concurrent, and the checker's search is exponential in the concurrent operations of
// one customer.
const recordedCustomers = 3

func (r *recorder) randomOperation() (*call, func(*call)) {
	c := r.strictCluster
	take := operation{verb: "take", tokens: 200 + int64(r.begun)} // no two have the same cost, so none gets the cached denial of another
	topUp := operation{verb: "topup", tokens: 50 + r.traffic.Int64N(200)}
	invoice := operation{verb: "reset", quota: requestOneOf(c, monthly, metered)}
	op := requestOneOf(c, take, take, take, topUp, invoice)
	return r.callFor(r.traffic.IntN(recordedCustomers), op), func(c *call) { r.perform(c, op) }
}

func (r *recorder) callFor(customer int, op operation) *call {
	r.begun++
	return &call{l: r.ledger, random: r.fork(), name: accountQuotas[op.quota], customer: fmt.Sprint("c", customer), key: r.begun, cost: op.tokens}
}

func (r *recorder) perform(c *call, op operation) {
	began := r.clock.Add(1)
	response := c.insist(op.verb)
	done := porcupine.Operation{Input: op, Call: began, Output: outputOf(op, response), Return: r.clock.Add(1), Metadata: c.trace}
	denied := op.verb == "take" && response.status == http.StatusTooManyRequests
	if response.status != http.StatusOK && !denied {
		r.t.Errorf("rejected: %+v: %+v", op, response)
	}

	r.recording.Lock()
	defer r.recording.Unlock()
	r.operations[c.customer] = append(r.operations[c.customer], done)
	if denied && len(c.trace) > 1 { // denials are not remembered, so an attempt that got no decision may still be allowed
		done.Output, done.Return = nil, math.MaxInt64
		r.operations[c.customer] = append(r.operations[c.customer], done)
	}
}

func outputOf(op operation, response reply) (output amounts) {
	switch {
	case response.status != http.StatusOK:
	case op.verb == "reset":
		output[op.quota] = response.Limits[0].Cleared
	case op.verb == "take":
		for i, quota := range accountQuotas {
			output[i] = response.Spent[quota]
		}
	}
	return output
}

// closeAccounts reveals the final usage. A prepaid balance cannot be reset, so it is read at rest.
func (r *recorder) closeAccounts() {
	r.lossy = false
	for customer := range recordedCustomers {
		for _, quota := range []int{monthly, metered} {
			op := operation{verb: "reset", quota: quota}
			r.perform(r.callFor(customer, op), op)
		}
	}
	r.sleep(5 * time.Second)
	for customer := range recordedCustomers {
		name := fmt.Sprint("c", customer)
		read := porcupine.Operation{Input: operation{verb: "read", quota: prepaid}, Call: r.clock.Add(1), Return: r.clock.Add(1), Metadata: []string{}}
		read.Output = amounts{prepaid: r.ask(r.victim().Node, "GET", "/v1/buckets/prepaid/"+name).Used}
		r.operations[name] = append(r.operations[name], read)
	}
}

func describe(operations []porcupine.Operation) string {
	var text strings.Builder
	for _, op := range operations {
		fmt.Fprintf(&text, "%+v returned %v\n%s\n", op.Input, op.Output, strings.Join(op.Metadata.([]string), "\n"))
	}
	return text.String()
}
