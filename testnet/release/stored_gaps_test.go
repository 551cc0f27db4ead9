package release_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/openclaw/edge/testnet/process"
)

// checkProvisionalLockouts opens the disk of a node that has locked three customers out while its
// Redis was down. That Redis has the plan of locked-paying, and locked-upgraded got its plan after
// the lockout had begun.
func checkProvisionalLockouts(t *testing.T, release string) {
	f, _ := readBilling(t, release, "solo-provisional")
	f.env = []string{"OPENCLAW_MAX_MEMORY=256MiB"} // so the node reads memory.json
	f.limits = `compatibility_level: 2
cluster: fixture
keys: {org: {header: X-Org}}
plans: {pro: {login: {capacity: 5, refill_rate: 0.06/d}}}
limits:
  - {name: quota, key: org, capacity: 1000, window: lifetime}
  - {name: login, key: org, capacity: 1, refill_rate: 0.06/d, lockout: 365d}
`
	home := filepath.Join(f.unpack(t, "solo-provisional"), "edge-1")
	stillLocked := []exchange{
		{"/v1/take/login/locked-free", `"locked":true`},
		{"/v1/take/login/locked-upgraded", `"locked":true`},
	}

	withoutRedis := f.starter(t, fmt.Sprintf("kv: {backend: none}, redis: {url: 'redis://%s'}", process.FreeAddr(t)))
	n := withoutRedis(process.Options{Dir: home})
	n.Ready(patience)
	awaitUsed(t, n, "quota/ann", 7)
	expect(t, n, "GET /-/usage?limit=quota", http.StatusServiceUnavailable)
	expectBodies(t, n, stillLocked)
	expectBodies(t, n, []exchange{{"/v1/take/login/locked-paying", `"locked":true`}})
	n.Kill()

	f.clock = f.clock.Add(patience) // the clock must not run backward across the restart
	n = f.redisStarter(t)(process.Options{Dir: home})
	n.Ready(patience)
	awaitExport(n, "limit=quota", 27)
	expectBodies(t, n, stillLocked)
	expect(t, n, "POST /v1/take/login/locked-paying", http.StatusOK)
}

// checkUnmetVoter opens the disks of two voters that have never met the third. Their sliding window
// has several cells and an open reservation.
func checkUnmetVoter(t *testing.T) {
	f, stored := readBilling(t, eleventhRelease, "trio-unmet")
	dir := t.TempDir()
	if err := extract(f.path("trio-unmet.tar.gz"), dir); err != nil {
		t.Fatal(err)
	}
	starter := f.starter(t, "kv: {backend: local}")
	start := func(i int, join ...string) *process.Node {
		name := fmt.Sprint("edge-", i+1)
		return starter(process.Options{Node: name, Region: regions[i], Dir: filepath.Join(dir, name), Join: join})
	}
	if err := os.Mkdir(filepath.Join(dir, "edge-3"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"edge-1", "edge-2"} {
		replaceRosterAddresses(t, filepath.Join(dir, name, "roster"))
	}

	first := start(0)
	nodes := []*process.Node{first, start(1, first.Gossip)}
	for _, n := range nodes {
		n.Ready(patience)
		awaitBucket(n, "quota/ann", 5000, 35)
		awaitUsed(t, n, "recent/recent", 115)
		awaitExport(n, "limit=quota&partial=true", 35)
		expect(t, n, "GET /-/usage?limit=quota", http.StatusServiceUnavailable)
	}
	expect(t, first, "POST /v1/settle/"+stored.IDs["recent early"]+"?used=40", http.StatusOK)

	for _, n := range append(nodes, start(2, first.Gossip)) {
		n.Ready(patience)
		awaitExport(n, "limit=quota", 35)
		awaitUsed(t, n, "recent/recent", 55)
	}
}

// awaitExport waits until an export of usage succeeds, and has one customer who has used so many
// tokens.
func awaitExport(n *process.Node, query string, used float64) {
	n.Eventually(patience, fmt.Sprintf("exports a usage of %v for %s", used, query), func() bool {
		var export struct{ Usage []struct{ Used float64 } }
		return n.Get("/-/usage?"+query, &export) && len(export.Usage) == 1 && export.Usage[0].Used == used
	})
}
