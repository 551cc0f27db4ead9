package sim_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/sim"
)

const (
	bitsPerKey = 16
	temporary  = 3 * time.Second  // how long a temporary override or block lasts
	patience   = 30 * time.Second // how long a caller repeats a change
	contract   = 250_000
)

// books has what the callers of a business were told.
type books struct {
	takes, payments []*amount
	customers       []*customer
	pending         []func() // repeats the changes that were not acknowledged
}

// amount is a take or a payment. Those of one key are different powers of two, so their sum shows
// which of them count, and whether one counts twice.
type amount struct {
	key    string
	tokens int64
	on     *sim.Machine
	at     time.Duration
	fate   fate
}

type fate int

const (
	unknown fate = iota // the caller has no response, or the invariant allows the loss
	counts
	refused
)

func nextAmount(list *[]*amount, prefix string) *amount {
	n := len(*list)
	a := &amount{key: fmt.Sprint(prefix, n/bitsPerKey), tokens: 1 << (n % bitsPerKey)}
	*list = append(*list, a)
	return a
}

// customer is the state of an account after its last acknowledged change.
type customer struct {
	name               string
	plan               string
	contract, isBanned bool
	isChanging         bool // a change is not acknowledged yet
}

// answer is a response. Its status is 0 if the node has ended before it.
type answer struct {
	status  int
	body    string
	partial string
}

// send makes a request with the operator's token, and injects the waiting fault meanwhile.
func (b *business) send(m *sim.Machine, method, path, body string) answer {
	n := m.Node
	b.handler(n) // creating the handler writes the token
	token, err := os.ReadFile(filepath.Join(m.Dir(), "operator.token"))
	must(b.t, err)
	target, id, hasID := strings.Cut(path, " ")
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	if hasID {
		r.Header.Set("Idempotency-Key", id)
	}
	response := make(chan answer, 1)
	b.clients.Go(func() {
		w := b.serve(n, r)
		if b.isKilled(n) {
			response <- answer{}
			return
		}
		response <- answer{w.Code, w.Body.String(), strings.Join(w.Header()[api.HeaderPartial], "")} //nolint:staticcheck // the header is set with this spelling
	})
	if fault := b.interrupt; fault != nil {
		b.interrupt = nil
		b.pause(4 * b.delay)
		fault()
	}
	a := <-response
	if method != "GET" || a.status != http.StatusOK {
		b.note("%s: %s %s %s: %d %.150s", m.Name, method, path, body, a.status, errorOf(a))
	}
	return a
}

func errorOf(a answer) string {
	var r reply
	_ = json.Unmarshal([]byte(a.body), &r) // only for the log
	return r.Detail
}

// pick returns the node for the next request, or nil if none runs.
func (b *business) pick() *sim.Machine {
	running := b.runningNodes()
	switch {
	case len(running) == 0:
		return nil
	case slices.Contains(running, b.favorite) && b.traffic.IntN(2) == 0:
		return b.favorite
	}
	return requestOneOf(b.strictCluster, running...)
}

// open gives the business some data of each kind.
func (b *business) open() {
	b.mustServe = true
	b.take(b.pick())
	b.pay()
	b.signContract()
	b.ban()
	b.mustServe = false
	time.Sleep(2 * time.Second)
}

// work makes random calls, one after the other.
func (b *business) work(calls int) {
	for range calls {
		m := b.pick()
		take, export := func() { b.take(m) }, func() { b.export(m) }
		requestOneOf(b.strictCluster, take, take, take, take, export, export, func() { b.backUp(m) }, b.pay, b.pay, func() { b.payWithoutID(m) },
			b.signContract, b.ban, b.setPlan, b.removePlan, b.erase, func() { b.changeTemporarily(m) }, func() { b.changeTemporarily(m) })()
		time.Sleep(time.Duration(b.traffic.IntN(700)) * time.Millisecond)
	}
}

func (b *business) take(m *sim.Machine) {
	a := nextAmount(&b.takes, "user")
	a.on, a.at = m, b.Now()
	a.fate = counts // a fault during the request may change that
	operation := requestOneOf(b.strictCluster, "take", "charge")
	if r := b.send(m, "POST", fmt.Sprintf("/v1/%s/usage/%s?cost=%d", operation, a.key, a.tokens), ""); r.status != http.StatusOK {
		a.fate = fateOf(r)
	}
}

func fateOf(r answer) fate {
	switch r.status {
	case 0, http.StatusGatewayTimeout:
		return unknown
	case http.StatusOK:
		return counts
	}
	return refused
}

// doubtUsage allows the loss of what a node has counted since the given time.
func (k *books) doubtUsage(m *sim.Machine, since time.Duration) {
	for _, a := range k.takes {
		if a.on == m && a.at >= since && a.fate == counts {
			a.fate = unknown
		}
	}
}

// change sends a request that is safe to repeat, and calls done once it is acknowledged. While the
// cluster may lack a majority, the caller postpones the repeats.
func (b *business) change(method, path, body string, done func()) {
	for deadline := b.Now() + patience; ; time.Sleep(time.Second) {
		m := b.pick()
		r := b.send(m, method, path, body)
		switch {
		case r.status == http.StatusOK:
			done()
			return
		case r.status != 0 && r.status != http.StatusServiceUnavailable:
			b.t.Fatalf("no service: %s %s returns %d %s", method, path, r.status, r.body)
		case !b.mustServe:
			b.pending = append(b.pending, func() { b.change(method, path, body, done) })
			return
		case b.Now() > deadline:
			b.t.Fatalf("no service: %s %s has failed for %v: %s", method, path, patience, r.body)
		}
	}
}

func (b *business) pay() {
	a := nextAmount(&b.payments, "payer")
	b.change("POST", fmt.Sprintf("/v1/topup/credits/%s?tokens=%d id-%d", a.key, a.tokens, len(b.payments)), "", func() { a.fate = counts })
}

// payWithoutID cannot recognize a repeat, so a refusal must change nothing.
func (b *business) payWithoutID(m *sim.Machine) {
	a := nextAmount(&b.payments, "payer")
	a.fate = fateOf(b.send(m, "POST", fmt.Sprintf("/v1/topup/credits/%s?tokens=%d", a.key, a.tokens), ""))
}

func (b *business) newCustomer() *customer {
	c := &customer{name: fmt.Sprint("c", len(b.customers))}
	b.customers = append(b.customers, c)
	return c
}

// someCustomer returns a customer that matches and has no change under way, or nil.
func (b *business) someCustomer(matches func(*customer) bool) *customer {
	found := slices.DeleteFunc(slices.Clone(b.customers), func(c *customer) bool { return c.isChanging || !matches(c) })
	if len(found) == 0 {
		return nil
	}
	return requestOneOf(b.strictCluster, found...)
}

func (b *business) put(c *customer, body string, done func()) {
	c.isChanging = true
	b.change("PUT", "/-/plans/org="+c.name, body, func() {
		c.isChanging = false
		done()
	})
}

func (b *business) signContract() {
	c := b.newCustomer()
	b.put(c, fmt.Sprintf(`{"overrides":{"daily":%d}}`, contract), func() { c.contract = true })
}

func (b *business) ban() {
	c := b.newCustomer()
	b.put(c, `{"blocked":"fraud"}`, func() { c.isBanned = true })
}

func (b *business) setPlan() {
	c := b.newCustomer()
	b.put(c, `{"plan":"pro"}`, func() { c.plan = "pro" })
}

func hasPlan(c *customer) bool { return c.plan != "" }

func (b *business) removePlan() {
	if c := b.someCustomer(hasPlan); c != nil {
		b.put(c, `{"plan":""}`, func() { c.plan = "" })
	}
}

func (b *business) erase() {
	if c := b.someCustomer(hasPlan); c != nil {
		c.isChanging = true
		b.change("POST", "/-/erase/org="+c.name, "", func() { *c = customer{name: c.name} })
	}
}

// changeTemporarily gives a customer with a permanent override or block a temporary one. Whatever
// the response, the permanent one must hold afterwards. The node may not have heard of it yet.
func (b *business) changeTemporarily(m *sim.Machine) {
	c := b.someCustomer(func(c *customer) bool { return c.contract || c.isBanned })
	body := fmt.Sprintf(`{"blocked":"abuse","blocked_for":"%v"}`, temporary)
	if c.contract {
		body = fmt.Sprintf(`{"overrides":{"daily":{"capacity":7,"for":"%v"}}}`, temporary)
	}
	b.send(m, "PUT", "/-/plans/org="+c.name, body)
}

// export reports whether a node exports the usage, and checks that it is then whole.
func (b *business) export(m *sim.Machine) bool {
	r := b.send(m, "GET", "/-/usage?limit=usage", "")
	if r.status == http.StatusOK {
		b.auditUsage("the export of "+m.Name, r)
	}
	return r.status == http.StatusOK
}

// backUp checks that a node has all usage if its backup names nothing that it lacks.
func (b *business) backUp(m *sim.Machine) {
	if r := b.send(m, "GET", "/-/backup", ""); r.status == http.StatusOK && r.partial == "" && m.Node != nil {
		b.auditUsage("the backup of "+m.Name, b.send(m, "GET", "/-/usage?limit=usage&partial=true", ""))
	}
}

func (b *business) auditUsage(source string, r answer) {
	var page api.UsagePage
	must(b.t, json.Unmarshal([]byte(r.body), &page))
	used := map[string]int64{}
	for _, row := range page.Usage {
		used[row.Key] = int64(row.Used)
	}
	b.compare("wrong usage: "+source, b.takes, used)
}

// compare checks the sums of some amounts by key.
func (b *business) compare(what string, amounts []*amount, sums map[string]int64) {
	for _, a := range amounts {
		has := sums[a.key]&a.tokens != 0
		if has && a.fate == refused || !has && a.fate == counts {
			b.t.Fatalf("%s at %v: %d for %s is counted: %v", what, b.Now(), a.tokens, a.key, has)
		}
		sums[a.key] &^= a.tokens
	}
	for key, rest := range sums {
		if rest != 0 {
			b.t.Fatalf("%s at %v: %s has %d that nobody has sent", what, b.Now(), key, rest)
		}
	}
}

func (b *business) read(m *sim.Machine, path string, into any) {
	r := b.send(m, "GET", path, "")
	if r.status != http.StatusOK {
		b.t.Fatalf("lost limit: %s responds to %s with %d %s", m.Name, path, r.status, r.body)
	}
	must(b.t, json.Unmarshal([]byte(r.body), into))
}

// auditAccounts compares a node's payments and customers with the books.
func (b *business) auditAccounts(m *sim.Machine) {
	bought := map[string]int64{}
	for i := 0; i < len(b.payments); i += bitsPerKey {
		var bucket reply
		b.read(m, "/v1/buckets/credits/"+b.payments[i].key, &bucket)
		bought[b.payments[i].key] = bucket.ToppedUp
	}
	b.compare("wrong payment: "+m.Name, b.payments, bought)

	for _, want := range b.customers {
		var account api.Customer
		var daily struct{ Capacity float64 }
		b.read(m, "/-/plans/org="+want.name, &account)
		b.read(m, "/v1/buckets/daily/"+want.name, &daily)
		got := customer{name: want.name, plan: account.Plan, contract: daily.Capacity == contract, isBanned: account.Blocked != ""}
		if got != *want {
			b.t.Fatalf("wrong account: at %v, %s has %+v, and the books %+v", b.Now(), m.Name, got, *want)
		}
	}
}
