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

	"github.com/openclaw/edge/testnet/sim"
)

const gapYAML = `
keys: {user: {header: X-User-ID}}
limits:
  - {name: quota, key: user, capacity: 5, window: lifetime}
  - {name: rate, key: user, capacity: 2, refill_rate: 1/h, lockout: 6h}
  - {name: exact, key: user, capacity: 2, refill_rate: 1/h, lockout: 6h, strict: true}
  - {name: ban, key: user, capacity: 2, refill_rate: 1/h, lockout: 6h, count_when: {status: 401}}
  - {name: credits, key: user, capacity: 2, window: month, lockout: 6h}
plans:
  larger: {rate: {capacity: 100}, exact: {capacity: 100}, ban: {capacity: 100}, credits: {capacity: 100}}
  faster: {rate: {capacity: 2, refill_rate: 10}, exact: {capacity: 2, refill_rate: 10}}
  equal: {rate: {capacity: 2}, quota: {capacity: 100}}
  smaller: {rate: {capacity: 1}, exact: {capacity: 1}, ban: {capacity: 1}, credits: {capacity: 1}}
`

const (
	gapSpent  = 300 // customers who have used up their quota
	gapRounds = 3   // each has its own customers of every kind
)

var lockingLimits = []string{"rate", "exact", "ban", "credits"}

// customerKind is what the missing data says about a customer.
type customerKind struct {
	name    string
	account string   // the body of PUT /-/plans
	topUp   bool     // of the limit credits
	raises  []string // the limits in which the customer has a higher capacity or rate
}

var customerKinds = []customerKind{
	{name: "unknown"},
	{name: "larger", account: `{"plan":"larger"}`, raises: lockingLimits},
	{name: "faster", account: `{"plan":"faster"}`, raises: []string{"rate", "exact"}},
	{name: "equal", account: `{"plan":"equal"}`},
	{name: "smaller", account: `{"plan":"smaller"}`},
	{name: "raised", account: `{"overrides":{"rate":{"capacity":"100"}}}`, raises: []string{"rate"}},
	{name: "lowered", account: `{"overrides":{"rate":{"capacity":"1"}}}`},
	{name: "prepaid", topUp: true, raises: []string{"credits"}},
}

// lockout is a lockout that a caller was told of.
type lockout struct {
	kind       customerKind
	limit, key string
	wasKnown   bool // the node had the customer's data when the lockout began
}

func (g *gap) operator(m *sim.Machine, method, path, body string) *httptest.ResponseRecorder {
	g.handler(m.Node) // creating the handler writes the token
	token, err := os.ReadFile(filepath.Join(m.Dir(), "operator.token"))
	must(g.t, err)
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	return g.serve(m.Node, r)
}

func (g *gap) populate(m *sim.Machine) {
	for i := range gapSpent {
		_, err := m.Node.Take("quota", spentKey(i), 5)
		must(g.t, err)
	}
	for round := range gapRounds {
		for _, kind := range customerKinds {
			key := fmt.Sprint(kind.name, round)
			if kind.account != "" {
				g.operate(m, "PUT", "/-/plans/user="+key, []byte(kind.account))
			}
			if kind.topUp {
				g.ask(m.Node, "POST", "/v1/topup/credits/"+key+"?tokens=100&idempotency_key="+key)
			}
			if has, want := g.knows(m, kind, key), kind.name != "unknown"; has != want {
				g.t.Fatalf("%s has data about %s: %v", m.Name, key, has)
			}
		}
	}
	g.log = nil
}

// knows reports whether a node has a customer's plan, override or top-up.
func (g *gap) knows(m *sim.Machine, kind customerKind, key string) bool {
	if kind.topUp {
		return g.ask(m.Node, "GET", "/v1/buckets/credits/"+key).ToppedUp > 0
	}
	var account struct {
		Plan      string
		Overrides []any
	}
	must(g.t, json.Unmarshal(g.operator(m, "GET", "/-/plans/user="+key, "").Body.Bytes(), &account))
	return account.Plan == kind.name || len(account.Overrides) > 0
}

// exports asks a node for its usage, and reports whether it got it. It must then be complete.
func (g *gap) exports(m *sim.Machine) bool {
	w := g.operator(m, "GET", "/-/usage?limit=quota", "")
	rows := strings.Count(w.Body.String(), `"used"`)
	switch {
	case w.Code == http.StatusServiceUnavailable:
		g.refused++
	case w.Code != http.StatusOK || rows < gapSpent && !g.isLost:
		g.t.Fatalf("at %v, the export of %s returns %d with %d of %d customers", g.Now(), m.Name, w.Code, rows, gapSpent)
	}
	return w.Code == http.StatusOK
}

// watch lets time pass, and asks every running node for an export once a second.
func (g *gap) watch(d time.Duration) {
	for end := g.Now() + d; g.Now() < end; time.Sleep(time.Second) {
		for _, m := range g.runningMembers() {
			g.exports(m)
		}
	}
}

// awaitComplete waits until every node is ready, exports its data, and does not report that some is
// missing.
func (g *gap) awaitComplete() {
	deadline := g.Now() + 3*time.Minute
	for _, m := range g.members {
		for {
			isReady, why := m.Node.Ready()
			exports := g.exports(m)
			status := g.operator(m, "GET", "/v1/status", "").Body.String()
			if isReady && exports && !strings.Contains(status, "data_incomplete") {
				break
			}
			if g.Now() > deadline {
				g.t.Fatalf("the start of %s does not end: ready: %v (%s), exports: %v, status: %s", m.Name, isReady, why, exports, status)
			}
			g.watch(time.Second)
		}
	}
	g.note("all nodes are complete")
	g.watch(5 * time.Second)
}

// takeOne returns the status of a take, and whether the response names a lockout.
func (g *gap) takeOne(m *sim.Machine, limit, key string) (status int, isLocked bool) {
	w := g.serve(m.Node, newRequest("POST", "/v1/take/"+limit+"/"+key))
	return w.Code, strings.Contains(w.Body.String(), `"locked":true`)
}

// provoke exceeds the default of every limit with a new set of customers. Only a larger allowance
// that the node knows of prevents a lockout, or a strict limit that does not decide.
func (g *gap) provoke(m *sim.Machine) {
	began := map[string]int{}
	for _, kind := range customerKinds {
		key := fmt.Sprint(kind.name, g.rounds)
		for _, limit := range lockingLimits {
			l := lockout{kind, limit, key, g.knows(m, kind, key)}
			status, isLocked := 0, false
			for i := 0; i < 4 && !isLocked; i++ {
				if limit == "ban" {
					g.ask(m.Node, "POST", "/v1/charge/ban/"+key+"?cost=1")
				}
				status, isLocked = g.takeOne(m, limit, key)
			}
			switch {
			case isLocked:
				g.lockouts = append(g.lockouts, l)
				began[limit]++
			case l.wasKnown && slices.Contains(kind.raises, limit), limit == "exact" && status != http.StatusOK:
			default:
				g.t.Fatalf("%s does not lock %s out of %s: the last take returns %d", m.Name, key, limit, status)
			}
		}
	}
	g.rounds++
	g.note("lockouts on %s: %v", m.Name, began)
}

// checkLockouts checks on every running node that a lockout has ended exactly if a larger allowance
// has arrived since it began.
func (g *gap) checkLockouts() {
	for _, m := range g.runningMembers() {
		isComplete := g.exports(m) && !g.isLost
		for _, l := range g.lockouts {
			hasArrived := !l.wasKnown && (isComplete || g.knows(m, l.kind, l.key))
			wantLocked := !hasArrived || !slices.Contains(l.kind.raises, l.limit)
			status, isLocked := g.takeOne(m, l.limit, l.key)
			if isLocked != wantLocked || (status == http.StatusOK) == wantLocked {
				g.t.Fatalf("at %v, %s returns %d for %s in %s; locked out: %v, want %v", g.Now(), m.Name, status, l.key, l.limit, isLocked, wantLocked)
			}
			if !isLocked && l.kind.name == "faster" {
				time.Sleep(time.Second) // for the next take to find a token
			}
		}
	}
}
