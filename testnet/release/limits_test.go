package release_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// exempting returns a config whose limit exempts the given number of networks, starting with
// 10.0.0.0/24.
func exempting(version, networks int) string {
	var list []string
	for i := range networks {
		list = append(list, fmt.Sprintf("10.%d.%d.0/24", i/256, i%256))
	}
	return fmt.Sprintf("version: %d\nlimits: [{name: calls, key: ip, capacity: 1, window: lifetime, exempt: [%s]}]\n", version, strings.Join(list, ", "))
}

// reloadWith replaces the config file of a running node, and returns the response to a reload.
func reloadWith(t *testing.T, n *process.Node, config string) (status int, body string) {
	t.Helper()
	n.Config = config
	if err := os.WriteFile(filepath.Join(n.Dir, "config.yaml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	response, raw, err := ask(n, "POST /-/reload")
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(raw)
}

func TestAThousandExemptNetworksWaitForTheUpgrade(t *testing.T) {
	tier.Integration(t)
	old := process.Start(t, process.Options{Binary: released.Binary(t, secondRelease), Config: exempting(1, 1)})
	reloaded := process.Start(t, process.Options{Node: "edge-2", Join: []string{old.Gossip}, Config: exempting(1, 1)})
	started := process.Start(t, process.Options{Node: "edge-3", Join: []string{old.Gossip}, Config: exempting(2, 1000)})
	nodes := []*process.Node{old, reloaded, started}
	whole(nodes, 1)
	if status, body := reloadWith(t, reloaded, exempting(2, 1000)); status != http.StatusConflict || !strings.Contains(body, "upgrade edge-1,") {
		t.Errorf("reload beside an older node: %d %s", status, body)
	}
	expect(t, started, "POST /v1/take/calls/192.0.2.1", http.StatusOK)
	old.Eventually(patience, "hears of the take", func() bool { return old.Tokens("calls", "192.0.2.1") == 0 })

	before := old.Binary
	old.Stop()
	old.Binary, old.Join = reloaded.Binary, []string{reloaded.Gossip}
	old.Restart()
	whole(nodes, 2)
	for _, n := range nodes {
		expect(t, n, "POST /v1/take/calls/10.3.231.7?cost=2", http.StatusOK)
		expect(t, n, "POST /v1/take/calls/10.3.232.7?cost=2", http.StatusBadRequest)
		expect(t, n, "POST /v1/take/calls/192.0.2.1", http.StatusTooManyRequests)
		understood(t, n)
	}
	if status, body := reloadWith(t, reloaded, exempting(3, 4000)); status != http.StatusOK {
		t.Errorf("reload after the upgrade: %d %s", status, body)
	}
	whole(nodes, 3)

	old.Stop()
	old.Binary = before
	old.Restart()
	old.Ready(patience)
	started.Eventually(patience, "names the node that was rolled back", func() bool { return strings.Contains(started.Logs(), "upgrade them") })
	old.Ready(patience)
}

func TestEveryNodeWarnsOfAChangeThatResetsUsage(t *testing.T) {
	config := func(version int, window string) string {
		return fmt.Sprintf("version: %d\nlimits: [{name: calls, capacity: 1, window: %s}]\n", version, window)
	}
	warns := func(n *process.Node, change string) {
		t.Helper()
		n.Eventually(patience, "warns", func() bool { return strings.Contains(n.Logs(), "limit calls: window changes "+change) })
	}
	first := process.Start(t, process.Options{Config: config(1, "lifetime")})
	second := process.Start(t, process.Options{Node: "edge-2", Join: []string{first.Gossip}, Config: config(1, "lifetime")})
	first.Ready(patience)
	second.Ready(patience)
	expect(t, first, "POST /v1/take/calls/ann", http.StatusOK)
	expect(t, second, "POST /v1/take/calls/bob", http.StatusOK)
	for _, want := range []int{1, 0} {
		var done api.Reloaded
		_, body := reloadWith(t, first, config(2, "5h"))
		if err := json.Unmarshal([]byte(body), &done); err != nil || !done.Reloaded || len(done.Warnings.List()) != want {
			t.Errorf("%s, %v; want %d warnings", body, err, want)
		}
	}
	warns(first, "from lifetime to 5h")
	warns(second, "from lifetime to 5h")
	second.Stop()
	second.Config = config(3, "6h")
	second.Restart()
	warns(second, "from 5h to 6h")
}
