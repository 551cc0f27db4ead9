package deploy_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// TestJavaScriptPackage runs the tests of the npm package that need real nodes: its middleware, and
// the examples of the manual.
func TestJavaScriptPackage(t *testing.T) {
	tier.Integration(t)
	dir := filepath.Join(root, "node/client/js")
	if _, err := os.Stat(filepath.Join(dir, "test/consumer/node_modules/jest")); err != nil {
		tier.Missing(t, "no Jest; run npm ci --ignore-scripts in node/client/js, and in its test/consumer")
	}
	config, err := os.ReadFile(filepath.Join(dir, "test/cluster/config.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	token := "OPENCLAW_API_TOKEN=" + apiToken
	options := process.Options{Region: "eu", Binary: process.Command(t, "openclaw-edge"), Config: string(config), Env: []string{token}}
	var urls []string
	for _, options.Node = range []string{"edge-1", "edge-2"} {
		n := process.Start(t, options)
		n.Ready(patience)
		options.Join = []string{n.Addresses.Gossip}
		urls = append(urls, "http://"+n.HTTP)
	}
	cmd := exec.CommandContext(t.Context(), "node", "--test", "test/cluster/middleware.test.js", "test/cluster/package.test.js")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), token, "OPENCLAW_TEST_NODES="+strings.Join(urls, ","),
		"OPENCLAW_TEST_DEFAULT_NODE=http://"+process.Start(t, process.Options{Binary: options.Binary}).HTTP)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
