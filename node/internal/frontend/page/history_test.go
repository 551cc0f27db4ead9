package page_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/seeds"
)

// ledgerConfig has one quota for each key, with the same name.
const ledgerConfig = `
keys: {org: {header: X-Org, lowercase: true}, id: {header: X-ID}, api_key: {header: X-Key, hash: true}}
limits:
  - {name: org, key: org, capacity: 500, window: month}
  - {name: id, key: id, capacity: 500, window: month}
  - {name: api_key, key: api_key, capacity: 500, window: month}
  - {name: ip, key: ip, capacity: 500, window: month}
plans: {pro: {org: 700, id: 700, api_key: 700, ip: 700}}
`

const hexKey = "0123456789abcdef0123456789abcdef"

func hashOf(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:16])
}

// A customer is the test's own record of what one customer should have.
type customer struct {
	key   string
	value string // as in a request
	shown string // as in a response

	used, override int
	topUps         []int // in force, oldest first
	plan           string
	isBlocked      bool
}

// newCustomers returns customers whose names are easy to get wrong.
func newCustomers() []*customer {
	return []*customer{
		{key: "org", value: "Acme", shown: "acme"},
		{key: "org", value: strings.ToUpper(hexKey), shown: hexKey},
		{key: "id", value: hexKey, shown: hexKey},
		{key: "id", value: "علی\u200cرضا", shown: "علی\u200cرضا"},
		{key: "id", value: "a/b?c&d=e#f%41+g|", shown: "a/b?c&d=e#f%41+g|"},
		{key: "api_key", value: hexKey, shown: hashOf(hexKey)},
		{key: "api_key", value: secretKey, shown: hashOf(secretKey)},
		{key: "ip", value: "2001:db8::7", shown: "2001:db8::/64"},
	}
}

func (c *customer) total() int {
	total := 500
	if c.plan != "" {
		total = 700
	}
	if c.override > 0 {
		total = c.override
	}
	for _, tokens := range c.topUps {
		total += tokens
	}
	return total
}

func (c *customer) query() string { return url.Values{c.key: {c.value}}.Encode() }

// A change is what one control of the page does with the amount n.
type change struct {
	action    string
	fields    func(n int) map[string]any
	isOffered func(c *customer) bool // nil: always
	apply     func(c *customer, n int)
}

func amountField(n int) map[string]any { return map[string]any{"tokens": n} }

func fixedFields(fields map[string]any) func(int) map[string]any {
	return func(int) map[string]any { return fields }
}

// changes are in an order in which each is offered after the previous ones.
var changes = []change{
	{"charge", amountField, nil, func(c *customer, n int) { c.used += n }},
	{"credit", amountField, func(c *customer) bool { return c.used > 0 }, func(c *customer, n int) { c.used = max(0, c.used-n) }},
	{"topup", amountField, nil, func(c *customer, n int) { c.topUps = append(c.topUps, n) }},
	{"revoke", fixedFields(nil), func(c *customer) bool { return len(c.topUps) > 0 }, func(c *customer, _ int) { c.topUps = c.topUps[:len(c.topUps)-1] }},
	{"reset", fixedFields(nil), nil, func(c *customer, _ int) { c.used = 0 }},
	{"plan", fixedFields(map[string]any{"plan": "pro"}), nil, func(c *customer, _ int) { c.plan = "pro" }},
	{"block", fixedFields(map[string]any{"note": "unpaid", "period": "24h"}), nil, func(c *customer, _ int) { c.isBlocked = true }},
	{"override", func(n int) map[string]any { return map[string]any{"capacity": 800 + n, "period": "7d"} }, func(c *customer) bool { return c.override == 0 },
		func(c *customer, n int) { c.override = 800 + n }},
	{"unblock", fixedFields(nil), func(c *customer) bool { return c.isBlocked }, func(c *customer, _ int) { c.isBlocked = false }},
	{"remove-override", fixedFields(nil), func(c *customer) bool { return c.override > 0 }, func(c *customer, _ int) { c.override = 0 }},
	{"clear", fixedFields(nil), func(c *customer) bool { return c.plan != "" || c.isBlocked || c.override > 0 },
		func(c *customer, _ int) { c.plan = ""; c.isBlocked, c.override = false, 0 }},
	{"erase", fixedFields(map[string]any{"word": "erase"}), nil, func(c *customer, _ int) { *c = customer{key: c.key, value: c.value, shown: c.shown} }},
}

// An outage is what happens to the first attempt of a change.
type outage struct {
	name        string
	fault       fault
	reachesNode bool
}

var outages = []outage{
	{"the response is lost", afterNode(hangUp), true},
	{"the gateway times out", afterNode(respond(504, "application/json", `{"message":"upstream timed out"}`)), true},
	{"the request is lost", hangUp, false},
	{"the gateway rejects it", respond(401, "application/json", `{"message":"session expired"}`), false},
}

var (
	arrivals = []string{"typed", "pasted", "copied", "linked", "reloaded", "back"}
	retries  = []string{"dialog", "reload", "anew"}
)

// A shift is an operator's work on the page, and the customers as they should be after it.
type shift struct {
	desk
	gateway   *gateway
	customers []*customer
}

func newShift(t *testing.T) shift {
	d, g, _ := openDesk(t, 1, ledgerConfig)
	return shift{d, g, newCustomers()}
}

// arrive opens a customer's page in one of the arrivals.
func (s shift) arrive(c *customer, how string) {
	s.t.Helper()
	s.t.Logf("%s=%s is %s", c.key, c.value, how)
	switch how {
	case "typed":
		s.lookUp(c.key, " "+c.value+" ")
	case "pasted":
		s.lookUp("org", c.key+"="+c.value)
	case "copied": // from the form, which the page has filled in
		s.arrive(c, "typed")
		s.click("#lookup button")
	case "linked":
		s.run(fmt.Sprintf(`location.hash = %q`, url.Values{c.key: {c.shown}}.Encode()))
	case "reloaded":
		s.arrive(c, "linked")
		s.reload()
	case "back":
		s.arrive(c, "typed")
		s.lookUp("id", "somebody else")
		s.run(`history.back()`)
	}
	s.checkPage(c)
}

func (s shift) checkPage(c *customer) {
	s.t.Helper()
	card := fmt.Sprintf(`[data-usage=%q]`, c.key)
	s.Until("it shows the customer", visible("#customer")+fmt.Sprintf(` && document.querySelector("#customer-name").textContent === %q`, c.key+"="+map[string]string{"api_key": "sha256:"}[c.key]+c.shown))
	s.Until("it shows the usage", fmt.Sprintf(`document.querySelector('%s .figures b').textContent.replaceAll(",", "") === "%d of %d used"`, card, c.used, c.total()))
	s.Until("it shows the account", fmt.Sprintf(`%s === %t && %s === %t && %s === %t`, chromium.Says("#accounts", "Plan: pro"), c.plan != "",
		chromium.Says("#accounts", "Override of"), c.override > 0, chromium.Says("#answer", "are blocked"), c.isBlocked))
	s.Until("it blames the quota only if that denies", fmt.Sprintf(`%s === %t`, visible(card+".denies"), c.used >= c.total() && !c.isBlocked))
	if c.key == "api_key" {
		s.Until("the secret is not in the address", fmt.Sprintf(`!location.href.includes(%q)`, c.value))
	}
}

// checkNode compares every customer with what the HTTP API reports.
func (s shift) checkNode() {
	s.t.Helper()
	for _, c := range s.customers {
		var usage api.Usage
		s.get("/v1/usage?"+c.query(), &usage)
		u, account := usage.Limits[0], usage.Customers[0]
		got := fmt.Sprint(u.Used, u.Capacity+u.ToppedUp, account.Plan, account.Blocked != "")
		if want := fmt.Sprint(c.used, c.total(), c.plan, c.isBlocked); got != want {
			s.t.Fatalf("%s: the node has the usage, total, plan and block %s, want %s", account.Customer, got, want)
		}
	}
}

func (d desk) get(path string, body any) {
	d.t.Helper()
	response, err := http.Get("http://" + d.nodes[0].HTTP + path)
	if err != nil {
		d.t.Fatal(err)
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(body); err != nil || response.StatusCode != http.StatusOK {
		d.t.Fatalf("GET %s: status %d, %v", path, response.StatusCode, err)
	}
}

// submit opens the dialog of the first control for an action, fills it in, and confirms it. One
// script does all of that, because a dialog sends nothing if a refresh has changed its customer.
func (d desk) submit(action string, fields map[string]any) {
	d.t.Helper()
	d.Until("it offers "+action, visible(`[data-action="`+action+`"]`))
	steps := []string{fmt.Sprintf(`[...document.querySelectorAll('[data-action=%q]')].find((e) => e.checkVisibility()).click()`, action)}
	for name, value := range fields {
		steps = append(steps, fmt.Sprintf(`{ const e = document.querySelector('#sure [name=%q]'); e.value = %q; e.dispatchEvent(new Event("change")) }`, name, fmt.Sprint(value)))
	}
	steps = append(steps, `document.querySelector("#receipt").hidden = true`, `document.querySelector("#sure .primary").click()`)
	d.run(strings.Join(steps, ";"))
}

// play makes a change. After an outage, the customer makes a request and a colleague changes the plan,
// before the operator retries.
func (s shift) play(c *customer, it change, n int, o *outage, retry string) {
	s.t.Helper()
	s.t.Logf("%s %d", it.action, n)
	if o == nil {
		s.submit(it.action, it.fields(n))
	} else {
		s.interrupt(c, it, n, o)
		s.retry(c, it, n, retry)
	}
	s.Until("it reports the change", visible("#receipt:not(.bad)")+" && !"+visible("#sure, #unconfirmed"))
	wasMade := o != nil && o.reachesNode
	if !wasMade {
		it.apply(c, n)
	}
	s.checkNode()
	s.checkPage(c)
	s.Until("it says whether an earlier attempt had succeeded", fmt.Sprintf("%s === %t", chromium.Says("#receipt", "Nothing was changed now"), wasMade))
}

func (s shift) interrupt(c *customer, it change, n int, o *outage) {
	s.t.Helper()
	s.t.Log(o.name)
	s.gateway.failWrites(o.fault)
	s.submit(it.action, it.fields(n))
	s.Until("it says that the outcome is unknown", visible("#sure-refusal")+" && "+chromium.Says("#sure-refusal", "may or may not"))
	s.gateway.repair()
	if o.reachesNode {
		it.apply(c, n)
	}
	s.want(http.StatusOK, 0, "POST /v1/charge/"+c.key+"?cost="+strconv.Itoa(n+1)+"&"+c.query(), "")
	c.used += n + 1
	c.plan = map[string]string{"": "pro"}[c.plan]
	s.want(http.StatusOK, 0, "PUT /-/plans/"+url.PathEscape(c.key+"="+c.value), fmt.Sprintf(`{"plan":%q}`, c.plan))
}

func (s shift) retry(c *customer, it change, n int, how string) {
	s.t.Helper()
	s.t.Log("retried by", how)
	isSameControl := it.isOffered == nil && it.action != "block"
	switch {
	case how == "dialog":
		s.run(`document.querySelector("#sure .primary").click()`)
	case how == "anew" && isSameControl:
		s.reload()
		s.checkPage(c)
		s.submit(it.action, it.fields(n))
	default:
		s.reload()
		s.checkPage(c)
		s.click(`[data-notice="retry"]`)
	}
}

func TestEveryWayToACustomerTopsUpThatCustomer(t *testing.T) {
	s := newShift(t)
	for i, c := range s.customers {
		s.arrive(c, "reloaded") // while the node does not know the customer
		s.play(c, changes[2], 10+i, nil, "")
		s.arrive(c, arrivals[i%len(arrivals)])
	}
}

func TestEveryChangeCountsOnceIfItsResponseIsLost(t *testing.T) {
	s := newShift(t)
	c := s.customers[5]
	s.arrive(c, "typed")
	for _, it := range changes {
		s.play(c, it, 20, &outages[0], "dialog")
		if it.action == "remove-override" {
			s.play(c, changes[5], 0, nil, "") // so that there is something to clear
		}
	}
}

func TestThePageAgreesWithTheNodeInGeneratedHistories(t *testing.T) {
	for _, seed := range seeds.List(t, 1) { // not in parallel, because the nodes read their token from the environment
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { newShift(t).playHistory(rand.New(rand.NewPCG(seed, 0))) })
	}
}

func (s shift) playHistory(r *rand.Rand) {
	for range 8 {
		c := s.customers[r.IntN(len(s.customers))]
		s.arrive(c, arrivals[r.IntN(len(arrivals))])
		for range 4 {
			it := changes[r.IntN(len(changes))]
			if it.isOffered != nil && !it.isOffered(c) {
				it = changes[0]
			}
			var o *outage
			if r.IntN(3) > 0 {
				o = &outages[r.IntN(len(outages))]
			}
			s.play(c, it, 1+r.IntN(300), o, retries[r.IntN(len(retries))])
		}
	}
	s.Quiet("401", "504", "net::ERR")
}
