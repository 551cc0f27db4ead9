package release_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

// storedBilling describes one fixture of the fifth or a later release.
type storedBilling struct {
	Made                 int64
	Call, Chain, Sliding string // IDs of open reservations
	Leaderless           string // the ID of a reservation that was settled without a leader
	Overdrawn            string // the ID of an open reservation whose quota was overdrawn by a later take

	IDs map[string]string // IDs of further reservations, by "KEY ROLE"
}

// readBilling returns a fixture whose nodes start a minute after it was stored. In "trio-outage",
// two nodes were killed while the third was down, and must decide without it, unless they ran
// d343fc4. In "trio-voters", the nodes were stopped in turn, and the first two must decide without
// the last.
func readBilling(t *testing.T, release, store string) (fixture, storedBilling) {
	var answers map[string]storedBilling
	f := fixture{release: release}
	f.readJSON(t, "answers.json", &answers)
	stored := answers[store]
	f.limits, f.clock = readFile(t, f.path("config.template")), time.Unix(stored.Made, 0).Add(time.Minute)
	if store == "trio-outage" && release != fifthRelease || store == "trio-voters" {
		f.absent = "edge-3"
	}
	return f, stored
}

// checkFifthRelease opens a fixture whose killed nodes have their last decisions only in the
// journal. That release has no Raft log, so strict limits wait for all of its voters.
func checkFifthRelease(t *testing.T, archive string) {
	f, stored := readBilling(t, fifthRelease, archive)
	nodes := f.startOnDisks(t, archive)
	stored.check(t, nodes)
	checkStrictTopUps(t, nodes)
}

// check checks idempotency keys, invoices, chains and strict limits.
func (stored storedBilling) check(t *testing.T, nodes []*process.Node) {
	awaitCoordinator(nodes...)
	expectBodies(t, nodes[0], []exchange{
		{"/v1/take/offer/strict-others", `"reason":"rate_limited"`},
		{"/v1/take/login/strict-others", `"locked":true`},
		{"/v1/reserve/seats/strict-slots", `"reason":"rate_limited"`},
		{"/v1/take/quota/retries-quota?cost=100&ttl=1h&idempotency_key=kept", `"again":true`},
		{"/v1/take/budget/retries-budget?cost=100&ttl=1h&idempotency_key=kept", `"again":true`},
		{"/v1/refund/budget/retries-budget?cost=60&ttl=1h&idempotency_key=regretted", `"tokens":60`},
		{"/v1/reset/budget/invoices-budget?idempotency_key=invoice-2", `"cleared":70`},
		{"/v1/settle/" + stored.Call + "?used=300", `"applied":true`},
		{"/v1/settle/" + stored.Chain + "?used=350", `"spent":{"credits":300,"overage":50}`},
	})
	for _, n := range nodes {
		awaitUsed(t, n, "budget/retries-budget", 132)
		awaitUsed(t, n, "budget/reservations-budget", 325)
		awaitUsed(t, n, "budget/strict-others", 1700)
		awaitUsed(t, n, "overage/chain-open", 50)
	}
}

// checkStrictTopUps checks the top-ups of a strict allowance. Later fixtures have none,
// because such top-ups are now rejected.
func checkStrictTopUps(t *testing.T, nodes []*process.Node) {
	expectBodies(t, nodes[0], []exchange{
		{"/v1/take/budget/strict-top-ups?cost=101", `"reason":"rate_limited"`},
		{"/v1/take/budget/strict-top-ups?cost=100", `"allowed":true`},
	})
	for _, n := range nodes {
		expect(t, n, "POST /v1/take/budget/strict-top-ups", http.StatusTooManyRequests)
	}
}

// exchange is the path of a POST request, and a part of the expected response.
type exchange struct{ path, want string }

func expectBodies(t *testing.T, n *process.Node, exchanges []exchange) {
	t.Helper()
	for _, e := range exchanges {
		_, body, err := ask(n, "POST "+e.path)
		if err != nil || !strings.Contains(string(body), e.want) {
			t.Errorf("%s: %s %v, want %s", e.path, body, err, e.want)
		}
	}
}

func awaitCoordinator(nodes ...*process.Node) {
	for _, n := range nodes {
		n.Ready(patience)
		n.Eventually(patience, "reaches a coordinator", func() bool { return n.Metric("openclaw_strict_available") == 1 })
	}
}
