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
	"github.com/openclaw/edge/testnet/process"
)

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

func TestEveryNodeWarnsOfAChangeThatResetsUsage(t *testing.T) {
	config := func(version int, window string) string {
		return fmt.Sprintf("version: %d\nlimits: [{name: calls, capacity: 1, window: %s}]\ndiscard: [calls@%[1]d]\n", version, window)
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
