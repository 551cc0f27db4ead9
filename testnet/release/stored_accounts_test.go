package release_test

import (
	"encoding/json"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

type accountBucket struct {
	Capacity, Used, Debt float64
	RefillRate           float64 `json:"refill_rate"`
	ToppedUp             float64 `json:"topped_up"`
	Unlimited            bool
}

// storedAccounts is what the fixtures of the third release add to storedBudgets: overrides, top-ups
// with an ID, temporary blocks, blocked networks, erasures and strict limits.
type storedAccounts struct {
	Accounts map[string]accountBucket // by path below /v1/buckets/
	Blocked  map[string]bool          // whether each bucket is blocked, by the same path
}

// checkThirdRelease opens a fixture with the clock set to the given duration after it was stored.
// All fixtures hold the same data, and two hold it in a special way:
//
//   - In "killed", the last overrides, plan changes, top-ups, revocations, blocks and an erasure
//     are only in the journal.
//   - In "cluster", edge-4 has died, and edge-3 has taken over its vote.
func checkThirdRelease(t *testing.T, store string, age time.Duration) {
	f, budgets := readBudgets(t, thirdRelease, store, age)
	var want storedAccounts
	f.readJSON(t, "answers.json", &want)
	expired := age > time.Hour
	if expired { // two blocks were for 30 minutes
		delete(budgets.Customers, "org=suspended")
		delete(budgets.Customers, "ip=10.9.0.0/16")
		want.Blocked["quota?org=suspended"], want.Blocked["address/10.9.0.1"] = false, false
	}
	nodes := budgets.check(t, f, store)
	for _, n := range nodes {
		want.compare(t, n, age)
		checkPreviousWindow(t, n)
		checkVoters(t, n, nodes)
		if !expired {
			checkLockout(t, n)
		}
		if strings.Contains(n.Logs(), "cannot read") {
			t.Errorf("%s logs that it cannot read something", n.Node)
		}
	}
	n := nodes[len(nodes)-1]
	if !expired { // the IDs of top-ups are remembered for 7 days, and erasures for 35
		repeatTopUp(t, n, "quota?org=invoiced&tokens=50000", "inv-3")
		repeatTopUp(t, n, "quota?org=refunded&tokens=80", "inv-4") // it was revoked
		restore(t, n, string(budgets.Fixtures[store].OlderBackup))
		want.compare(t, n, age) // neither the retries nor the older backup have changed an account
	}
	checkStrictLimit(t, n)
	if slices.Contains([]string{"stopped", "killed", "cluster"}, store) { // only data directories have the file named "term"
		n.Eventually(patience, "continues after the stored term, 1", func() bool { return n.Metric("openclaw_strict_term") > 1 })
	}
}

// repeatTopUp retries a stored top-up, which the node must recognize by its ID.
func repeatTopUp(t *testing.T, n *process.Node, path, id string) {
	t.Helper()
	var is struct{ Again bool }
	_, body, err := askWith(n, "POST /v1/topup/"+path, http.Header{"Idempotency-Key": {id}})
	if err != nil || json.Unmarshal(body, &is) != nil || !is.Again {
		t.Errorf("%s does not remember the top-up %s: %v %s", n.Node, id, err, body)
	}
}

func (want *storedAccounts) compare(t *testing.T, n *process.Node, age time.Duration) {
	t.Helper()
	for path, was := range want.Accounts {
		var is accountBucket
		ok := n.Get("/v1/buckets/"+path, &is)
		if refilled := was.Used - is.Used; refilled > 0 && refilled <= was.RefillRate*(age+time.Hour).Seconds() {
			is.Used = was.Used
		}
		if !ok || is != was {
			t.Errorf("%s: %s is %+v, want %+v", n.Node, path, is, was)
		}
	}
	for path, blocked := range want.Blocked {
		separator := "?"
		if strings.Contains(path, "?") {
			separator = "&"
		}
		answer, body, err := ask(n, "POST /v1/take/"+path+separator+"cost=999999") // more than the capacity, so it consumes nothing
		if err != nil || (answer.StatusCode == http.StatusForbidden) != blocked {
			t.Errorf("%s: a take from %s: %v %s, want blocked: %v", n.Node, path, err, body, blocked)
		}
	}
}

// checkPreviousWindow checks the usage of the limit "era" in the window that ended before the data
// was stored.
func checkPreviousWindow(t *testing.T, n *process.Node) {
	type usage struct {
		Key      string
		Used     float64
		ToppedUp float64 `json:"topped_up"`
	}
	for window, want := range map[string][]usage{
		"current":  {{"org-0", 5, 0}},
		"previous": {{"org-0", 100, 25}, {"org-1", 101, 0}, {"org-2", 102, 0}},
	} {
		var is struct{ Usage []usage }
		n.Get("/-/usage?partial=true&limit=era&window="+window, &is) // some fixtures have a member that has crashed
		slices.SortFunc(is.Usage, func(a, b usage) int { return strings.Compare(a.Key, b.Key) })
		if !slices.Equal(is.Usage, want) {
			t.Errorf("%s: the usage of the %s window is %v, want %v", n.Node, window, is.Usage, want)
		}
	}
}

// checkLockout checks that ann is still locked out for 365 days, and that bob, whose lockout was
// reset, is not.
func checkLockout(t *testing.T, n *process.Node) {
	for key, want := range map[string]float64{"ann": 365, "bob": 0} {
		var is struct {
			MS float64 `json:"locked_for_ms"`
		}
		ok := n.Get("/v1/buckets/login/"+key, &is)
		if days := math.Ceil(is.MS / float64(24*time.Hour/time.Millisecond)); !ok || days != want {
			t.Errorf("%s: %s is locked out for %v days, want %v", n.Node, key, days, want)
		}
	}
}

// checkStrictLimit checks that a coordinator is elected, and allows exactly the tokens that were left.
func checkStrictLimit(t *testing.T, n *process.Node) {
	n.Eventually(patience, "denies a strict limit that was used up", func() bool {
		var denial struct{ Reason string }
		_, body, _ := ask(n, "POST /v1/take/offer?org=all")
		return json.Unmarshal(body, &denial) == nil && denial.Reason == "rate_limited"
	})
	expect(t, n, "POST /v1/take/offer?org=some&cost=2", http.StatusOK)
	expect(t, n, "POST /v1/take/offer?org=some", http.StatusTooManyRequests)
}

// checkVoters checks that the running nodes are the voters, and that a replaced member is not one.
func checkVoters(t *testing.T, n *process.Node, running []*process.Node) {
	var cluster struct {
		Members []struct {
			Node  string
			Voter bool
		}
	}
	if !n.Get("/v1/cluster", &cluster) || len(cluster.Members) < len(running) {
		t.Errorf("%s lists the members %v, want at least %d", n.Node, cluster.Members, len(running))
	}
	for _, m := range cluster.Members {
		if want := slices.ContainsFunc(running, func(r *process.Node) bool { return r.Node == m.Node }); m.Voter != want {
			t.Errorf("%s: %s is a voter: %v, want %v", n.Node, m.Node, m.Voter, want)
		}
	}
}

// checkVotesFile checks that the file named "votes" is enough to remember that a dead member was
// replaced. The file named "clock" also records that, but is not synced, so a power failure can
// lose it.
func checkVotesFile(t *testing.T) {
	f, _ := readBudgets(t, thirdRelease, "cluster", time.Minute)
	f.lost = "clock"
	nodes := f.startOnDisks(t, "cluster")
	for _, n := range nodes {
		n.Ready(patience)
		checkVoters(t, n, nodes)
	}
}

// checkLimitsFile checks that a node compares its config with the limits that it had before its
// restart, which it reads from the file named "limits".
func checkLimitsFile(t *testing.T) {
	f, _ := readBudgets(t, thirdRelease, "stopped", time.Minute)
	f.limits = strings.NewReplacer("version: 1", "version: 2", "name: offer", "name: renamed").Replace(f.limits)
	n := f.startOnDisks(t, "stopped")[0]
	n.Eventually(patience, "rejects the file, which lacks the limit offer", func() bool {
		return slices.ContainsFunc(strings.Split(n.Logs(), "\n"), func(line string) bool {
			return strings.Contains(line, "ERROR") && strings.Contains(line, "limit offer: it is removed or renamed")
		})
	})
}
