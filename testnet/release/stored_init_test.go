package release_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// init finds the lists of nodes in a directory's files by their exact text, so it must still recognize what a release has written.
func TestInitUpdatesTheDirectoryOfARelease(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	binary, dir := process.Binary(t), t.TempDir()
	if err := extract(fixture{release: tenthRelease}.path("init.tar.gz"), dir); err != nil {
		t.Fatal(err)
	}
	// The fixture has no keys or certificates, so they come from a new directory.
	keys := t.TempDir()
	run(t, keys, binary, "init", ".", "eu=edge-1.example", "--cluster", "fixture")
	for _, name := range []string{"ca.key", "ca.pem", "edge-1.example/gossip.key"} {
		writeFile(t, filepath.Join(dir, name), readFile(t, filepath.Join(keys, name)))
	}
	run(t, dir, binary, "init", ".")
	for _, name := range []string{"rules/cluster.yml", "rules/data.yml", "templates/openclaw.tmpl", "grafana/openclaw-edge.json"} {
		if readFile(t, filepath.Join(dir, "monitoring", name)) != readFile(t, filepath.Join(keys, "monitoring", name)) {
			t.Errorf("%s is still that of the release", name)
		}
	}

	config := filepath.Join(dir, "edge-2.example/edge.yaml")
	writeFile(t, config, strings.Replace(readFile(t, config), "version: 2 ", "version: 3 ", 1))
	writeFile(t, filepath.Join(dir, "edge-2.example/crawlers.txt"), "198.51.100.0/24\n")
	run(t, dir, binary, "init", ".", "--renew", "sa=edge-4.example")
	run(t, dir, binary, "check", "--strict", "edge-4.example/edge.yaml")
	for _, want := range []struct{ file, text string }{
		{"edge-1.example/edge.yaml", "version: 3 "},
		{"edge-1.example/edge.yaml", "edge-4.example:7946"},
		{"edge-1.example/crawlers.txt", "198.51.100.0/24"},
		{"edge-4.example/crawlers.txt", "198.51.100.0/24"},
		{"edge-4.example/environment", "OPENCLAW_API_TOKEN=api-token-of-the-fixture"},
		{"client.env", "edge-4.example"},
		{"monitoring/prometheus.yml", "edge-4.example"},
		{"monitoring/alertmanager.yml", "edge-4.example"},
	} {
		if !strings.Contains(readFile(t, filepath.Join(dir, want.file)), want.text) {
			t.Errorf("%s lacks %q", want.file, want.text)
		}
	}
}
