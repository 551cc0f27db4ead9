package release_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

// checkFifthRelease opens idempotency keys, invoices, chains and strict limits a minute after they were stored. Killed nodes have their last decisions only
// in the journal. In "trio-outage", two nodes were killed while the third was down. Each left a file, journal/mark, which says that its journal has all its
// decisions, so the two may decide without the third.
func checkFifthRelease(t *testing.T, archive string) {
	var answers map[string]struct {
		Made        int64
		Call, Chain string // IDs of open reservations
	}
	f := fixture{release: fifthRelease}
	f.readJSON(t, "answers.json", &answers)
	stored := answers[archive]
	f.limits, f.clock = readFile(t, f.path("config.template")), time.Unix(stored.Made, 0).Add(time.Minute)
	if archive == "trio-outage" {
		f.absent = "edge-3"
	}
	nodes := f.startOnDisks(t, archive)
	awaitCoordinator(nodes...)

	for _, c := range []struct{ request, want string }{
		{"/v1/take/offer/strict-others", `"reason":"rate_limited"`},
		{"/v1/take/login/strict-others", `"locked":true`},
		{"/v1/reserve/seats/strict-slots", `"reason":"rate_limited"`},
		{"/v1/take/quota/retries-quota?cost=100&ttl=1h&idempotency_key=kept", `"again":true`},
		{"/v1/take/budget/retries-budget?cost=100&ttl=1h&idempotency_key=kept", `"again":true`},
		{"/v1/refund/budget/retries-budget?cost=60&ttl=1h&idempotency_key=regretted", `"tokens":60`},
		{"/v1/reset/budget/invoices-budget?idempotency_key=invoice-2", `"cleared":70`},
		{"/v1/take/budget/strict-top-ups?cost=101", `"reason":"rate_limited"`},
		{"/v1/take/budget/strict-top-ups?cost=100", `"allowed":true`},
		{"/v1/settle/" + stored.Call + "?used=300", `"applied":true`},
		{"/v1/settle/" + stored.Chain + "?used=350", `"spent":{"credits":300,"overage":50}`},
	} {
		_, body, err := ask(nodes[0], "POST "+c.request)
		if err != nil || !strings.Contains(string(body), c.want) {
			t.Errorf("%s: %s %v, want %s", c.request, body, err, c.want)
		}
	}
	for _, n := range nodes {
		awaitUsed(t, n, "budget/retries-budget", 132)
		awaitUsed(t, n, "budget/reservations-budget", 325)
		awaitUsed(t, n, "budget/strict-others", 1700)
		awaitUsed(t, n, "overage/chain-open", 50)
		expect(t, n, "POST /v1/take/budget/strict-top-ups", http.StatusTooManyRequests)
	}
}

func awaitCoordinator(nodes ...*process.Node) {
	for _, n := range nodes {
		n.Ready(patience)
		n.Eventually(patience, "reaches a coordinator", func() bool { return n.Metric("openclaw_strict_available") == 1 })
	}
}
