package release_test

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
)

// unpack extracts an archive of data directories, and returns the directory that has them.
func (f fixture) unpack(t *testing.T, archive string) string {
	dir := t.TempDir()
	if err := extract(f.path(archive+".tar.gz"), dir); err != nil {
		t.Fatal(err)
	}
	rosters, _ := filepath.Glob(dir + "/*/roster") // the pattern is valid
	for _, roster := range rosters {
		replaceRosterAddresses(t, roster)
	}
	return dir
}

// checkVoidLog opens the disks of three nodes that ran 270fc67, and were then rolled back in turn
// to d343fc4, which has no Raft log. Each still has its outdated log, beside a file term without
// the stamp, and d343fc4 has replaced the snapshot on which that log builds. The last takes are
// only in the journals of edge-1 and edge-2.
func checkVoidLog(t *testing.T) {
	f, _ := readBilling(t, twelfthRelease, "trio-rolled-back")
	f.limits, _, _ = strings.Cut(strictConfig, "persist:")
	c := &strictCluster{t: t, nodes: f.startOnDisks(t, "trio-rolled-back"), spent: 19}
	awaitCoordinator(c.nodes...)
	c.spend(c.nodes...)
	for _, n := range c.nodes {
		expectNoLoss(t, n)
	}
}

// checkStaleManifest opens the disk of a node that ran 270fc67, and was then rolled back to
// 58d0024. That release has deleted a journal file, which journal.manifest still lists.
func checkStaleManifest(t *testing.T) {
	f, _ := readBilling(t, twelfthRelease, "solo-rolled-back")
	f.limits = "keys: {org: {header: X-Org}}\nlimits: [{name: quota, key: org, capacity: 1000, window: lifetime}]\nplans: {pro: {quota: 5000}}\n"
	n := f.startOnDisks(t, "solo-rolled-back")[0]
	n.Ready(patience)
	awaitBucket(n, "quota/ann", 5000, 7)
	expect(t, n, "GET /-/usage?limit=quota", http.StatusOK)
	expectNoLoss(t, n)
}

// expectNoLoss fails the test if a node has reported lost data, which it logs as an error.
func expectNoLoss(t *testing.T, n *process.Node) {
	t.Helper()
	for line := range strings.Lines(n.Logs()) {
		if strings.Contains(line, "level=ERROR") {
			t.Errorf("%s reports: %s", n.Node, line)
		}
	}
}
