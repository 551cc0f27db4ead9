package release_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

// checkRestartInAMinority opens a fixture of three killed nodes with shares of quotas, paused
// queues and undelivered denials. They were a standby, and had copied two lockouts from a backup of
// the primary.
func checkRestartInAMinority(t *testing.T) {
	var events sync.Map
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { events.Store(r.Header.Get("Webhook-Id"), true) }))
	t.Cleanup(receiver.Close)

	f, stored := readBilling(t, tenthRelease, "trio-minority")
	f.env = []string{"WEBHOOK_URL=" + receiver.URL, "WEBHOOK_SECRET=" + webhookSecret}
	dir := t.TempDir()
	if err := extract(f.path("trio-minority.tar.gz"), dir); err != nil {
		t.Fatal(err)
	}
	starter := f.starter(t, "kv: {backend: local}")
	start := func(i int, join ...string) *process.Node {
		name := fmt.Sprint("edge-", i+1)
		home := filepath.Join(dir, name)
		replaceRosterAddresses(t, filepath.Join(home, "roster"))
		postponePauses(t, filepath.Join(home, "queue-pauses.json"), time.Since(time.Unix(stored.Made, 0)))
		writeFile(t, filepath.Join(home, "crawlers.txt"), readFile(t, f.path("crawlers.txt")))
		return starter(process.Options{Node: name, Region: regions[i], Dir: home, Join: join})
	}

	n := start(0)
	n.Eventually(patience, "decides alone", func() bool {
		answer, _, err := ask(n, "POST /v1/take/quota/probe")
		return err == nil && answer.StatusCode == http.StatusOK
	})
	for _, limit := range []string{"quota", "shared"} {
		take := "POST /v1/take/" + limit + "/share-" + limit
		expect(t, n, take+"?cost=989", http.StatusOK)
		expect(t, n, take, http.StatusTooManyRequests)
	}

	for _, member := range []*process.Node{start(1, n.Gossip), start(2, n.Gossip), n} {
		member.Ready(patience)
	}
	for i := range 3 {
		awaitUsed(t, n, fmt.Sprint("quota/denied-", i), 900)
		take := fmt.Sprint("POST /v1/wait/take/provider/paused-", i)
		expectWith(t, n, take, http.Header{"X-Ratelimit-Wait": {"1s"}}, http.StatusTooManyRequests)
		expectWith(t, n, take+"-free", http.Header{"X-Ratelimit-Wait": {"5s"}}, http.StatusOK)
	}
	for range 2 { // the limit allows one visit, unless the address is on a list
		expectWith(t, n, "POST /v1/check/site", http.Header{"X-Forwarded-For": {"192.0.2.64"}}, http.StatusOK)
		expectWith(t, n, "POST /v1/check/site", http.Header{"X-Forwarded-For": {"203.0.113.9"}}, http.StatusTooManyRequests)
	}
	for key, id := range stored.IDs {
		n.Eventually(patience, "delivers the denial of "+key, func() bool { _, ok := events.Load(id); return ok })
	}

	expect(t, n, "POST /-/restore?merge=true "+readFile(t, f.path("edge.backup")), http.StatusOK) // the primary has lifted one lockout
	expectBodies(t, n, []exchange{
		{"/v1/take/login/lifted", `"allowed":true`},
		{"/v1/take/login/kept", `"locked":true`},
	})
}

// postponePauses moves the ends of the saved pauses, which follow the machine's clock and last at
// most ten minutes.
func postponePauses(t *testing.T, file string, by time.Duration) {
	var ends map[string]int64 // Unix milliseconds
	if err := json.Unmarshal([]byte(readFile(t, file)), &ends); err != nil {
		t.Fatal(err)
	}
	for bucket := range ends {
		ends[bucket] += by.Milliseconds()
	}
	text, _ := json.Marshal(ends)
	writeFile(t, file, string(text))
}

const incompleteLimits = "compatibility_level: 2\ncluster: fixture\nkeys: {org: {header: X-Org}}\nlimits: [{name: quota, key: org, capacity: 1000, window: lifetime}]\n"

// checkPartialBackup restores the backup of a node that knew that its data was incomplete.
func checkPartialBackup(t *testing.T) {
	f, _ := readBilling(t, twelfthRelease, "solo-incomplete")
	f.limits = incompleteLimits
	n := f.starter(t, "kv: {backend: local}")(process.Options{})
	n.Ready(patience)
	restore(t, n, readFile(t, f.path("solo-incomplete.backup")))
	awaitUsed(t, n, "quota/ann", 7)
}

// checkIncompleteSnapshots opens the disk of a node that has never reached its Redis. It must still
// know that its exports are partial.
func checkIncompleteSnapshots(t *testing.T, release string) {
	f, _ := readBilling(t, release, "solo-incomplete")
	f.limits = incompleteLimits
	home := filepath.Join(f.unpack(t, "solo-incomplete"), "edge-1")
	n := f.starter(t, fmt.Sprintf("kv: {backend: none}, redis: {url: 'redis://%s'}", process.FreeAddr(t)))(process.Options{Dir: home})
	n.Ready(patience)
	awaitUsed(t, n, "quota/ann", 7)
	expect(t, n, "GET /-/usage?limit=quota", http.StatusServiceUnavailable)
	if _, body, err := ask(n, "GET /-/usage?limit=quota&partial=true"); !strings.Contains(string(body), `"used":7`) {
		t.Errorf("the partial export lacks the usage: %s %v", body, err)
	}
}

func expectWith(t *testing.T, n *process.Node, request string, header http.Header, status int) {
	t.Helper()
	answer, body, err := askWith(n, request, header)
	if err != nil {
		t.Fatal(err)
	}
	if answer.StatusCode != status {
		t.Errorf("%s: %s %v: %d %s, want %d", n.Node, request, header, answer.StatusCode, body, status)
	}
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
