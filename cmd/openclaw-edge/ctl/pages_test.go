package ctl

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/openclaw/edge/node/api"
)

// balance returns the address of a round-robin load balancer.
func balance(t *testing.T, hosts ...string) string {
	var turn atomic.Int64
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: hosts[int(turn.Add(1)-1)%len(hosts)]})
	}})
	t.Cleanup(proxy.Close)
	return proxy.URL
}

// startWithCustomers starts a node that has imported the rows in their order, and returns its address.
func startWithCustomers(t *testing.T, rows []string) string {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"edge.yaml": "admin: {token_env: OPENCLAW_ADMIN_TOKEN}\nkeys: {org: {header: X-Org}}\nlimits: [{name: api, key: org, capacity: 5, window: lifetime}]\nplans: {pro: {api: 50}}\n",
		"plans.csv": "org,plan\n" + strings.Join(rows, "\n"),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	_, at, stop := startNode(t, dir)
	t.Cleanup(stop)
	expectOutput(t, "plan import "+filepath.Join(dir, "plans.csv")+" --addr "+at.HTTP, 0, "")
	return at.HTTP
}

func TestAPlanListThroughALoadBalancerIsWhole(t *testing.T) {
	t.Setenv("OPENCLAW_ADMIN_TOKEN", "an-operator-token-for-both-nodes")
	rows := make([]string, 10_500) // more than a page
	for i := range rows {
		rows[i] = fmt.Sprintf("customer-%d,pro", i)
	}
	first := startWithCustomers(t, rows)
	slices.Reverse(rows)
	second := startWithCustomers(t, rows)
	earlierRelease := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Write([]byte(`{"customers":[]}`)) // the cursor is beyond its table
	}))
	defer earlierRelease.Close()

	want, _, _ := outputOf(t, "plan list -o csv --addr "+first)
	got, errs, code := outputOf(t, "plan list -o csv --addr "+balance(t, first, second, earlierRelease.Listener.Addr().String()))
	if code != 0 || got != want || strings.Count(got, ",pro") != len(rows) {
		t.Errorf("exit code %d with %d rows: %s", code, strings.Count(got, ",pro"), errs)
	}

	neverAgain := append([]string{first}, slices.Repeat([]string{second}, pageAttempts)...)
	got, errs, code = outputOf(t, "plan list -o csv --addr "+balance(t, neverAgain...))
	if code != exitFailed || got != "" || !strings.Contains(errs, "another node") {
		t.Errorf("without the first node: exit code %d with %d bytes: %s", code, len(got), errs)
	}
}

func TestAUsageExportRepeatsAPageThatReachesAnotherNode(t *testing.T) {
	var requests atomic.Int64
	out, errs, code := outputOf(t, servePages(t, func(w http.ResponseWriter) {
		if requests.Add(1) < 3 {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusConflict)
			w.Write([]byte(`{"status":409,"detail":"the cursor belongs to another node"}`))
			return
		}
		writeGobPage(w, "", api.Used{Key: "a"})
	}))
	if code != 0 || strings.Count(out, `"key"`) != 2 {
		t.Errorf("exit code %d: %s%s", code, out, errs)
	}
}
