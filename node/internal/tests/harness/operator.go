package harness

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/testnet/memnet"
)

// Operator calls the HTTP API of a node that runs in virtual time, with the operator token.
type Operator struct {
	*Machine
	server *Server
}

// NewOperator returns a client for the nodes that run on m.
func NewOperator(m *Machine) *Operator { return &Operator{Machine: m} }

// Server returns the front ends of the current node. It creates them on first use after each start,
// which is not safe for concurrent use.
func (o *Operator) Server() *Server {
	o.T.Helper()
	if o.server == nil || o.server.Node != o.Node {
		var err error
		if o.server, err = NewServer(o.Node); err != nil {
			o.T.Fatal(err)
		}
	}
	return o.server
}

// Operators starts a cluster whose config is AccountsFile(1, yaml).
func Operators(t *testing.T, net *memnet.Network, count int, yaml string) (all []*Operator, machines []*Machine) {
	machines = StartCluster(t, net, count, func(c *config.Config) { *c = fixture.WithFile(t, *c, AccountsFile(1, yaml)) })
	for _, m := range machines {
		all = append(all, NewOperator(m))
	}
	return all, machines
}

// AccountsFile adds a version and the keys org and user to a config file.
func AccountsFile(version int, yaml string) string {
	return "version: " + strconv.Itoa(version) + "\nkeys: {org: {header: X-Org}, user: {header: X-User-ID}}\n" + yaml
}

// Send sends "METHOD PATH [BODY]" with an optional Idempotency-Key. It returns the status, the
// RateLimit-Policy header and the body.
func (o *Operator) Send(request string, id ...string) string {
	o.T.Helper()
	words := append(strings.SplitN(request, " ", 3), "")
	r, w := httptest.NewRequestWithContext(context.Background(), words[0], words[1], strings.NewReader(words[2])), httptest.NewRecorder()
	server := o.Server() // creates the operator token
	r.Header.Set("Authorization", fixture.OperatorBearer(o.T, &o.Config))
	r.Header["Idempotency-Key"] = id
	server.ServeHTTP(w, r)
	return w.Result().Status[:4] + strings.Join(map[string][]string(w.Header())[api.HeaderPolicy], "") + " " + w.Body.String()
}

// Want sends a request, and matches the result of Send against a pattern.
func (o *Operator) Want(request, pattern string, id ...string) string {
	o.T.Helper()
	got := o.Send(request, id...)
	if !regexp.MustCompile(pattern).MatchString(got) {
		o.T.Errorf("%s: %s\ngot  %swant %s", o.Config.Node, request, got, pattern)
	}
	return got
}

// OK sends requests, and checks that each returns 200.
func (o *Operator) OK(requests ...string) {
	o.T.Helper()
	for _, request := range requests {
		o.Want(request, "^200 ")
	}
}

// WantUsage checks the first limit in /v1/usage. The usage may be half a token less than used,
// because of refill.
func (o *Operator) WantUsage(query string, used, toppedUp float64) {
	o.T.Helper()
	_, body, _ := strings.Cut(o.Send("GET /v1/usage?"+query), "{")
	var u api.Usage
	if err := json.Unmarshal([]byte("{"+body), &u); err != nil || len(u.Limits) == 0 {
		o.T.Fatalf("%s: {%s: %v", query, body, err)
	}
	if got := u.Limits[0]; got.Used > used || got.Used < used-0.5 || got.ToppedUp != toppedUp {
		o.T.Errorf("%s: %s has used %v and topped up %v, want %v and %v", o.Config.Node, query, got.Used, got.ToppedUp, used, toppedUp)
	}
}

// Reload replaces the limits of the running node, and those of later starts. It makes any edit.
func (o *Operator) Reload(version int, yaml string) {
	o.T.Helper()
	o.Config = fixture.WithFile(o.T, o.Config, AccountsFile(version, yaml))
	if err := o.Impose(&o.Config); err != nil {
		o.T.Fatal(err)
	}
}

// Story runs a test on a cluster in virtual time, which begins at midnight.
func Story(t *testing.T, count int, yaml string, play func(net *memnet.Network, nodes []*Operator)) {
	Bubble(t, func(t *testing.T, net *memnet.Network) {
		nodes, machines := Operators(t, net, count, yaml)
		defer StopAll(machines...)
		time.Sleep(5 * time.Second)
		play(net, nodes)
	})
}

// Restart shuts the node down cleanly, and starts it again.
func (o *Operator) Restart() {
	o.Stop()
	o.Start()
}

// Try sends "METHOD PATH" with a body, and returns the status and the body of the response. All
// top-ups get the same Idempotency-Key.
func (o *Operator) Try(call, body string) (status int, response string) {
	method, path, _ := strings.Cut(call, " ")
	r, w := httptest.NewRequestWithContext(context.Background(), method, path, strings.NewReader(body)), httptest.NewRecorder()
	server := o.Server() // creates the operator token
	r.Header.Set("Authorization", fixture.OperatorBearer(o.T, &o.Config))
	if strings.Contains(path, "/topup/") {
		r.Header.Set("Idempotency-Key", "invoice-1")
	}
	server.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

// Do is like Try, but fails the test unless the status is 200.
func (o *Operator) Do(call, body string) string {
	o.T.Helper()
	status, response := o.Try(call, body)
	if status != http.StatusOK {
		o.T.Fatalf("%s: %d %s", call, status, response)
	}
	return response
}
