package keys

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/middleware"
	"github.com/openclaw/edge/node/nodetest/inside"
)

// goCalls returns the calls of an embedding program. The first four can be denied.
func goCalls(n *inside.Node, key string) []func() error {
	return []func() error{
		func() error { _, err := n.Take(name, key, 1); return err },
		func() error { _, err := n.Reserve(name, key, 10, time.Minute); return err },
		func() error { return check(n, name, key) },
		func() error {
			r, err := n.Decide(node.Request{Limit: name, Key: key, Cost: 100})
			if r.Reason == api.ReasonBlocked {
				return api.Blocked("")
			}
			return err
		},
		func() error { _, err := n.Charge(name, key, 1000); return err },
		func() error { _, err := n.Credit(name, key, 500); return err },
		func() error { _, err := n.Look(name, key); return err },
	}
}

func TestGoCallsAcceptTheSameKeys(t *testing.T) {
	f := start(t, limitCase{key: "[org, user]", blocks: []string{"org=bad"}})
	defer f.stop()
	const accepts, rejects, blocks = "200 200 200 200 200 200 200", "400 400 400 400 400 400 400", "403 403 403 403 200 200 200"
	for key, want := range map[string]string{
		"acme|ann": accepts, "acme:ann": accepts, "acme|ann|more": accepts, "\xff\x00\x01": accepts, "acme|bad": accepts,
		"bad|ann": blocks, "bad": blocks, long(256): rejects,
	} {
		var got []string
		for _, call := range goCalls(f.node, key) {
			refusal := &api.Refusal{Status: http.StatusOK}
			if err := call(); err != nil && !errors.As(err, &refusal) {
				t.Fatal(err)
			}
			got = append(got, fmt.Sprint(refusal.Status))
		}
		if got := strings.Join(got, " "); got != want {
			t.Errorf("%.20q: %s, want %s", key, got, want)
		}
		if want != accepts {
			continue
		}
		if b, err := f.node.Look(name, key); err != nil || b.Used.Whole() != 611 {
			t.Errorf("%q: the calls did not all use one bucket: %d used, %v", key, b.Used.Whole(), err)
		}
		if err := f.node.Reset(name, key); err != nil {
			t.Errorf("%q: %v", key, err)
		}
		if b, _ := f.node.Look(name, key); b.Used != 0 {
			t.Errorf("%q: %d used after a reset", key, b.Used.Whole())
		}
	}
}

// With FailOpen, a request would pass uncounted if the middleware mistook an invalid key for a
// failure of the node.
func TestTheMiddlewareFailsOpenForNoKey(t *testing.T) {
	f := start(t, limitCase{key: "[org, email]", blocks: []string{"org=bad"}})
	defer f.stop()
	for key, want := range map[string]int{"acme:ann": 200, "acme|ann|more": 200, "bad": 403} {
		limited := f.node.Middleware(middleware.Config{Limit: name, OnFailure: middleware.FailOpen, Key: func(*http.Request) string { return key }})
		w := httptest.NewRecorder()
		limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		if b, _ := f.node.Look(name, key); w.Code != want || (b.Used > 0) != (want == 200) {
			t.Errorf("%s: status %d and %v used, want status %d", key, w.Code, b.Used.Tokens(), want)
		}
	}

	lower := start(t, limitCase{key: "email"})
	defer lower.stop()
	grows := strings.Repeat("\u023a", 100) // 200 bytes, and 300 in lower case
	limited := lower.node.Middleware(middleware.Config{Limit: name, OnFailure: middleware.FailOpen, Key: func(*http.Request) string { return grows }})
	w := httptest.NewRecorder()
	limited(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	if w.Code != 400 {
		t.Errorf("a key that is too long: status %d", w.Code)
	}
}

func TestADeniedReservationIsCounted(t *testing.T) {
	f := start(t, limitCase{key: "org", blocks: []string{"org=bad"}})
	defer f.stop()
	for key, cost := range map[string]int64{"bad": 1, "acme": capacity + 1} {
		if r, err := f.node.Reserve(name, key, cost, time.Minute); err == nil || r.ID != "" {
			t.Errorf("%s: %+v, %v", key, r, err)
		}
	}
	if got := f.node.Stats().Limits[0].Rejected; got != 2 {
		t.Errorf("%d takes count as rejected, want 2", got)
	}
}

// check applies the steps before a take, and takes nothing.
func check(n *inside.Node, name, key string) error {
	var res decision.Result
	if err := n.Decisions.Prepare(&decision.Request{Name: name, Key: key, AnyParts: true, Cost: 1, HasCost: true}, &res); err != nil {
		return err
	}
	if res.Customer != "" {
		return api.Blocked(res.Customer)
	}
	return nil
}
