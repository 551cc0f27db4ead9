package deploy_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/process"
)

var standbyQuotas = []string{"ordinary", "strict"}

const standbyEstimate = 500

// balance is what each quota of a customer should show, and the votes on the subject with the
// customer's name. used excludes reserved.
type balance struct{ used, reserved, toppedUp, votes float64 }

// ledgerClient is an application that sends each request for both quotas, and keeps its own accounts.
type ledgerClient struct {
	*testing.T
	addr   string
	ledger map[string]balance
}

func (c *ledgerClient) record(org string, change balance) {
	b := c.ledger[org]
	c.ledger[org] = balance{b.used + change.used, b.reserved + change.reserved, b.toppedUp + change.toppedUp, b.votes + change.votes}
}

// send returns the status 0 if there is no response.
func (c *ledgerClient) send(method, path, body string) (status int, response []byte) {
	req, _ := http.NewRequestWithContext(c.Context(), method, "http://"+c.addr+path, strings.NewReader(body))
	req.Header.Set("Authorization", "Bearer "+standbyToken)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, []byte(err.Error())
	}
	defer resp.Body.Close()
	response, _ = io.ReadAll(resp.Body)
	return resp.StatusCode, response
}

func (c *ledgerClient) post(path, body string, want int) []byte {
	c.Helper()
	status, response := c.send("POST", path, body)
	if status != want {
		c.Fatalf("POST %s: %d %s, want %d", path, status, response, want)
	}
	return response
}

func (c *ledgerClient) reaches(cluster string) bool {
	_, response := c.send("GET", "/v1/cluster", "")
	return strings.Contains(string(response), `"`+cluster+`-1"`)
}

// spend makes a take or a charge.
func (c *ledgerClient) spend(operation, org string, cost float64) {
	c.Helper()
	for _, quota := range standbyQuotas {
		c.post(fmt.Sprintf("/v1/%s/%s/%s?cost=%v", operation, quota, org, cost), "", 200)
	}
	c.record(org, balance{used: cost})
}

// visit takes, tops up and votes for each customer.
func (c *ledgerClient) visit(tokens float64, orgs ...string) {
	c.Helper()
	for _, org := range orgs {
		c.spend("take", org, tokens)
		for _, quota := range standbyQuotas {
			c.post(fmt.Sprintf("/v1/topup/%s/%s?tokens=%v", quota, org, 2*tokens), "", 200)
		}
		c.post("/v1/ratings/"+org, `{"vote":1}`, 200)
		c.post("/v1/ratings/"+org, fmt.Sprintf(`{"vote":1,"rater":%q}`, rand.Text()), 200)
		c.record(org, balance{toppedUp: 2 * tokens, votes: 2})
	}
}

// openCall has a reservation in each quota.
type openCall struct {
	org string
	ids []string
}

// reserve first takes more than the estimate, so that a second refund would be visible.
func (c *ledgerClient) reserve(org string) openCall {
	c.Helper()
	c.spend("take", org, 2*standbyEstimate)
	call := openCall{org: org}
	for _, quota := range standbyQuotas {
		var reserved struct{ ID string }
		json.Unmarshal(c.post(fmt.Sprintf("/v1/reserve/%s/%s?cost=%d&ttl=1h", quota, org, standbyEstimate), "", 200), &reserved)
		call.ids = append(call.ids, reserved.ID)
	}
	c.record(org, balance{reserved: standbyEstimate})
	return call
}

// abandon makes reservations that soon expire, and so leave the ledger as it is.
func (c *ledgerClient) abandon(org string) {
	c.Helper()
	for _, quota := range standbyQuotas {
		c.post(fmt.Sprintf("/v1/reserve/%s/%s?cost=%d&ttl=5s", quota, org, standbyEstimate), "", 200)
	}
}

func (c *ledgerClient) settle(call openCall, used float64) {
	c.Helper()
	for _, id := range call.ids {
		c.post(fmt.Sprintf("/v1/settle/%s?used=%v", id, used), "", 200)
	}
	c.record(call.org, balance{used: used, reserved: -standbyEstimate})
}

// wantLedger waits until every node agrees with the ledger.
func (c *ledgerClient) wantLedger(cluster edgeCluster) {
	c.Helper()
	deadline := time.Now().Add(patience)
	for _, n := range cluster {
		for wrong := c.differences(n); len(wrong) > 0; wrong = c.differences(n) {
			if time.Now().After(deadline) {
				c.Fatalf("%s differs from the ledger:\n%s", n.Node, strings.Join(wrong, "\n"))
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func (c *ledgerClient) differences(n *process.Node) (wrong []string) {
	for org, want := range c.ledger {
		var usage api.Usage
		if !n.Get("/v1/usage?org="+org, &usage) || len(usage.Limits) != len(standbyQuotas) {
			return []string{"cannot read the usage of " + org}
		}
		var rating struct{ Up float64 }
		n.Get("/v1/ratings/"+org, &rating)
		for _, l := range usage.Limits {
			if got := (balance{l.Used - l.Reserved, l.Reserved, l.ToppedUp, rating.Up}); got != want {
				wrong = append(wrong, fmt.Sprintf("%s/%s: %+v, want %+v", l.Limit, org, got, want))
			}
		}
	}
	return wrong
}

// eventCounter is a webhook receiver that discards repeated IDs.
type eventCounter struct {
	section string // for a config file
	want    map[string]int

	mu     sync.Mutex
	seen   map[string]bool
	counts map[string]int // by "TYPE LIMIT/KEY"
}

func startEventCounter(t *testing.T) *eventCounter {
	e := &eventCounter{want: map[string]int{}, seen: map[string]bool{}, counts: map[string]int{}}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var event struct {
			Type string
			Data struct{ Limit, Key string }
		}
		if json.NewDecoder(r.Body).Decode(&event) != nil {
			return // the node was killed
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		if id := r.Header.Get("Webhook-Id"); !e.seen[id] {
			e.seen[id] = true
			e.counts[event.Type+" "+event.Data.Limit+"/"+event.Data.Key]++
		}
	}))
	t.Cleanup(server.Close)
	e.section = fmt.Sprintf("webhook: {url: %q, secret_env: EDGE_WEBHOOK_SECRET}\n", server.URL)
	return e
}

// wantNext waits until each quota has sent one more event for a customer, and no unexpected event
// has arrived.
func (e *eventCounter) wantNext(t *testing.T, eventType, org string) {
	t.Helper()
	for _, quota := range standbyQuotas {
		e.want[eventType+" "+quota+"/"+org]++
	}
	for deadline := time.Now().Add(2 * patience); ; time.Sleep(100 * time.Millisecond) {
		e.mu.Lock()
		got := maps.Clone(e.counts)
		e.mu.Unlock()
		if maps.Equal(got, e.want) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("events: %v, want %v", got, e.want)
		}
	}
}
