package release_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

const webhookSecret = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="

// storedNotes is what the fixtures of the fourth release add to storedAccounts. Most of it is
// stored as notes, which are slots of a bucket that hold metadata instead of a node's usage.
type storedNotes struct {
	storedAccounts
	Fixtures map[string]struct {
		ForeignBackups [2][]byte         `json:"foreign_backups"` // of another cluster. The first was restored, and the second has 50 more tokens used
		Calls          map[string]string // IDs of open reservations, by path below /v1/buckets/
		Delivered, Due []string          // IDs of webhook events
	}
	SetAside map[string]accountBucket `json:"set_aside"` // the buckets as they were before the config edit that revertEdit undoes
}

// checkFourthRelease opens a fixture a minute after it was stored. In "killed", the last strict
// decisions and overrides are only in the journal.
func checkFourthRelease(t *testing.T, store string) {
	var events sync.Map
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { events.Store(r.Header.Get("Webhook-Id"), true) }))
	t.Cleanup(receiver.Close)
	received := func(id string) bool { _, ok := events.Load(id); return ok }

	f, budgets := readBudgets(t, fourthRelease, store, time.Minute)
	f.env = []string{"WEBHOOK_URL=" + receiver.URL, "WEBHOOK_SECRET=" + webhookSecret}
	var want storedNotes
	f.readJSON(t, "answers.json", &want)
	nodes, stored := budgets.check(t, f, store), want.Fixtures[store]
	for _, n := range nodes {
		want.compare(t, n, time.Minute)
		checkVoters(t, n, nodes)
		checkLockout(t, n)
		checkStepsAndExpiries(t, n)
	}
	n := nodes[0]
	checkStrictLimit(t, n)
	expect(t, n, "POST /v1/take/coupon?org=all", http.StatusTooManyRequests)
	expect(t, n, "POST /v1/take/coupon?org=reset&cost=3", http.StatusOK)

	for _, id := range stored.Due {
		n.Eventually(patience, "delivers the event "+id, func() bool { return received(id) })
	}
	if i := slices.IndexFunc(stored.Delivered, received); i >= 0 {
		t.Errorf("the event %s was delivered again", stored.Delivered[i])
	}

	expect(t, n, "POST /v1/settle/"+stored.Calls["quota?org=again"]+"?used=0", http.StatusOK)  // from before a reset, so it refunds nothing
	expect(t, n, "POST /v1/settle/"+stored.Calls["quota?org=unsure"]+"?used=7", http.StatusOK) // with an estimate of 0
	awaitUsed(t, n, "quota?org=unsure", 7)
	for i, backup := range stored.ForeignBackups {
		restore(t, n, string(backup))
		awaitUsed(t, n, "moved?org=both", float64(800+50*i))
		awaitUsed(t, n, "moved?org=reset-here", float64(50*i))
	}
	awaitUsed(t, n, "quota?org=again", 130)

	revertEdit(t, n)
	awaitUsed(t, n, "removed?org=idle", want.SetAside["removed?org=idle"].Used)
	(&storedAccounts{Accounts: want.SetAside}).compare(t, n, time.Minute)
}

func awaitUsed(t *testing.T, n *process.Node, path string, want float64) {
	t.Helper()
	n.Eventually(patience, fmt.Sprintf("has used %v tokens of %s", want, path), func() bool {
		var is accountBucket
		return n.Get("/v1/buckets/"+path, &is) && is.Used == want
	})
}

// checkStepsAndExpiries checks lockouts that get longer, and overrides that expire.
func checkStepsAndExpiries(t *testing.T, n *process.Node) {
	type notes struct {
		Step  int    `json:"lockout_step"`
		Until string `json:"override_until"`
	}
	for path, want := range map[string]notes{
		"tries/once": {Step: 1}, "tries/twice": {Step: 2}, "tries/unlocked": {Step: 2}, "tries/reset": {},
		"quota?org=lasting": {Until: "2099-01-01T00:00:00Z"},
	} {
		var is notes
		if !n.Get("/v1/buckets/"+path, &is) || is != want {
			t.Errorf("%s: %s has %+v, want %+v", n.Node, path, is, want)
		}
	}
}

// revertEdit undoes an edit of the config, and reloads it. The config keeps the previous form of
// each edited limit in a comment that starts with "# was:".
func revertEdit(t *testing.T, n *process.Node) {
	file := filepath.Join(n.Dir, "config.yaml")
	text := regexp.MustCompile(`(?m)^.*# was: `).ReplaceAllString(readFile(t, file), "  - ")
	var edited []string
	for _, match := range regexp.MustCompile(`(?m)^ *- \{name: (\w+).*# was: `).FindAllStringSubmatch(readFile(t, file), -1) {
		edited = append(edited, match[1])
	}
	text += "\ndiscard: [" + strings.Join(edited, ", ") + "]\n"
	if err := os.WriteFile(file, []byte(strings.Replace(text, "version: 2", "version: 3", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	expect(t, n, "POST /-/reload", http.StatusOK)
}
