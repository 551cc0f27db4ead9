package sim_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/sim"
)

const ledgerYAML = strictYAML + `
  - {name: credits, key: user, capacity: 1000000, window: lifetime, counts: tokens, strict: true}
  - {name: overage, key: user, capacity: 1000000, window: lifetime, counts: tokens, strict: true}
  - {name: plain, key: user, capacity: 1000000, window: lifetime, counts: tokens}
  - {name: plan, key: user, capacity: 700, window: lifetime, counts: tokens, strict: true, then: packs}
  - {name: packs, key: user, capacity: 0, window: lifetime, counts: tokens, strict: true, then: extra}
  - {name: extra, key: user, capacity: 1000000, window: lifetime, counts: tokens, strict: true}
  - {name: free, key: user, capacity: 700, window: lifetime, counts: tokens, then: paid}
  - {name: ended, key: user, capacity: 0, window: lifetime, counts: tokens, then: owed}
  - {name: paid, key: user, capacity: 1000000, window: lifetime, counts: tokens, strict: true}
  - {name: owed, key: user, capacity: 1000000, window: lifetime, counts: tokens, strict: true}
  - {name: seats, key: user, capacity: 1000, in_flight: true, strict: true}
  - {name: monthly, key: user, capacity: 500, window: lifetime, counts: tokens, strict: true, then: prepaid}
  - {name: prepaid, key: user, capacity: 0, window: lifetime, counts: tokens, strict: true, then: metered}
  - {name: metered, key: user, capacity: 800, window: lifetime, counts: tokens, strict: true}
groups:
  seated: [seats, plain]
  both: [credits, overage]
  mixed: [credits, plain]
`

var ledgerGroups = map[string][]string{"both": {"credits", "overage"}, "mixed": {"credits", "plain"}, "seated": {"plain"}}

// ledgerChains maps the first quota of each spending chain to the quotas that follow it. The ledger
// records only a chain's total usage, because the division among its quotas depends on the order of
// concurrent calls.
var ledgerChains = map[string][]string{"plan": {"packs", "extra"}, "free": {"paid"}, "ended": {"owed"}, "monthly": {"prepaid", "metered"}}

// creditsOf returns the quota that receives a spending chain's top-ups.
func creditsOf(chain string) string { return ledgerChains[chain][0] }

// isOrdinary reports whether a limit keeps usage in an ordinary quota.
func isOrdinary(limit string) bool { return limit == "plain" || limit == "free" }

// ledger is a cluster whose callers use the HTTP API, and record what they have really used.
type ledger struct {
	*strictCluster
	running  atomic.Int64 // the number of calls in progress
	underWay atomic.Int64 // the number of requests in flight
	closed   atomic.Bool  // callers wait before their next request
	lossy    bool         // some responses are lost

	// strictCluster.mu guards what follows.
	handlers map[*inside.Node]http.Handler
	paused   map[*inside.Node]time.Duration // when each paused node resumes
	calls    []*call
	unshared []period // what a node did to ordinary quotas in this time may be lost, or arrive after its records have expired
}

type period struct{ from, to time.Duration }

// playLedger runs the test function story, and then compares the usage on every node with what the
// callers have recorded.
func playLedger(t *testing.T, seed uint64, nodes int, story func(l *ledger)) {
	t.Helper()
	playStrictWith(t, &strictCluster{snapshots: seed%2 == 0}, seed, nodes, ledgerYAML, func(c *strictCluster) {
		l := &ledger{strictCluster: c, handlers: map[*inside.Node]http.Handler{}, paused: map[*inside.Node]time.Duration{}}
		story(l)
		l.finish()
		l.audit()
	})
}

// reply has the fields of all responses that callers read. Its status is 0 if there was no response.
type reply struct {
	status                int
	ID, Reason, Detail    string
	Applied, Again        bool
	Used, Tokens, Cleared int64
	Expires               time.Time `json:"expires_at"`
	ToppedUp              int64     `json:"topped_up"`
	Spent                 map[string]int64
	Limits                []reply
	pending               bool // the response says "applied":false, which differs from having no such field
}

func (l *ledger) serve(n *inside.Node, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	r.Host, r.RemoteAddr = "127.0.0.1", "127.0.0.1:1"
	l.handler(n).ServeHTTP(w, r)
	return w
}

func (l *ledger) handler(n *inside.Node) http.Handler {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.handlers[n] == nil {
		h, _, err := n.Handlers()
		must(l.t, err)
		l.handlers[n] = h
	}
	return l.handlers[n]
}

// newRequest moves the idempotency key of a top-up into its header, so that a path describes any
// request.
func newRequest(method, path string) *http.Request {
	r := httptest.NewRequest(method, path, nil)
	if method == "POST" && strings.HasPrefix(path, "/v1/topup/") {
		query := r.URL.Query()
		r.Header.Set("Idempotency-Key", query.Get("idempotency_key"))
		query.Del("idempotency_key")
		r.URL.RawQuery = query.Encode()
	}
	return r
}

func (l *ledger) ask(n *inside.Node, method, path string) reply {
	w := l.serve(n, newRequest(method, path))
	r := reply{status: w.Code, pending: strings.Contains(w.Body.String(), `"applied":false`)}
	if err := json.Unmarshal(w.Body.Bytes(), &r); err != nil {
		l.t.Errorf("%s: %d %s: %v", path, w.Code, w.Body, err)
	}
	return r
}

// operate sends a request with the operator's token, and returns the response's body.
func (l *ledger) operate(m *sim.Machine, method, path string, body []byte) []byte {
	l.note("%s on %s", path, m.Name)
	l.handler(m.Node) // creating the handler writes the token
	token, err := os.ReadFile(filepath.Join(m.Dir(), "operator.token"))
	must(l.t, err)
	r := httptest.NewRequest(method, path, bytes.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	w := l.serve(m.Node, r)
	if w.Code != http.StatusOK {
		l.t.Errorf("%s: %d %s", path, w.Code, w.Body)
	}
	return w.Body.Bytes()
}

// finish ends all faults, and waits until all calls have ended and their reservations have expired.
func (l *ledger) finish() {
	for l.recover(); l.running.Load()+l.underWay.Load() > 0; {
		l.sleep(100 * time.Millisecond)
	}
	for _, c := range l.calls {
		l.sleep(c.active.to - l.Now())
	}
	l.sleep(2 * time.Second)
}

// audit compares the usage on every node with the ledger. Strict quotas must match at once. For
// ordinary ones, it waits for gossip's own audit, which runs every three minutes and delivers what
// was lost in a fault.
func (l *ledger) audit() {
	wrong := l.differences()
	for end := l.Now() + 4*time.Minute; onlyOrdinary(wrong) && l.Now() < end; wrong = l.differences() {
		l.sleep(2 * time.Second)
	}
	for b, difference := range wrong {
		l.t.Errorf("misbilled: %s/%s: %s", b.limit, b.key, difference)
		for _, c := range l.calls {
			if slices.Contains(c.buckets(), b) {
				l.t.Logf("used %d:\n%s", c.used, strings.Join(c.trace, "\n"))
			}
		}
	}
}

// onlyOrdinary reports whether there are differences, and none of them in a strict quota.
func onlyOrdinary(wrong map[strictBucket]string) bool {
	for b := range wrong {
		if !isOrdinary(b.limit) {
			return false
		}
	}
	return len(wrong) > 0
}

func (l *ledger) differences() map[strictBucket]string {
	used, atRisk, wrong := map[strictBucket]int64{}, map[strictBucket]int64{}, map[strictBucket]string{}
	for _, c := range l.calls {
		crashed := slices.ContainsFunc(l.unshared, func(p period) bool { return p.from <= c.active.to && c.active.from <= p.to })
		for _, b := range c.buckets() {
			used[b] += c.used
			if crashed && isOrdinary(b.limit) {
				atRisk[b] += max(c.cost, c.used)
			}
		}
	}
	for b, want := range used {
		var got []int64
		for _, m := range l.roles() {
			total := int64(0)
			for _, limit := range append([]string{b.limit}, ledgerChains[b.limit]...) {
				total += l.ask(m.Node, "GET", "/v1/buckets/"+limit+"/"+b.key).Used
			}
			got = append(got, total)
		}
		if slices.Min(got) != slices.Max(got) || max(got[0]-want, want-got[0]) > atRisk[b] {
			wrong[b] = fmt.Sprintf("the nodes count %v, the ledger %d, and crashes explain %d", got, want, atRisk[b])
		}
	}
	maps.Copy(wrong, l.wrongTopUps())
	return wrong
}

func (l *ledger) wrongTopUps() map[strictBucket]string {
	bought, wrong := map[strictBucket]int64{}, map[strictBucket]string{}
	for _, c := range l.calls {
		if c.isTopUp {
			bought[strictBucket{c.name, c.customer}] += c.bought
		}
	}
	for b, want := range bought {
		for _, m := range l.roles() {
			if got := l.ask(m.Node, "GET", "/v1/buckets/"+creditsOf(b.limit)+"/"+b.key).ToppedUp; got != want {
				wrong[b] = fmt.Sprintf("%s has top-ups of %d, the ledger of %d", m.Name, got, want)
			}
		}
	}
	return wrong
}
