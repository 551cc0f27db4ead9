package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/cmd/openclaw-edge/ctl"
	"github.com/openclaw/edge/cmd/openclaw-edge/exporter"
)

func TestMisspelledVariablesAreNamed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(file, []byte(`persist: {redis: {url: "${OPENCLAW_REDIS2}"}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	cases := map[string]string{
		"OPENCLAW_REGOIN=secret": "OPENCLAW_REGION", "openclaw_region=eu": "OPENCLAW_REGION", "OPENCALW_REGION=eu": "OPENCLAW_REGION",
		"OPENCLAW_EDGE_JOIN=a:1": "OPENCLAW_JOIN", "OPENCLAW_DATADIR=/": "OPENCLAW_DATA_DIR", "OPENCLAW_HTTP_ADDR=:1": "OPENCLAW_HTTP?",
		"OPENCLAW_REGION=eu AWS_REGION=eu OPENAI_REGION=eu OPENCL_NODE=1 OPENCLAW_API_TOKEN=x OPENCLAW_REDIS2=x": "",
		"OPENCLAW_NODES=a OPENCLAW_NODE=a": "",
		"OPENCLAW_EDGE_METRICS_PORT=tcp://10.0.0.1:9100 OPENCLAW_PORT=tcp://10.0.0.1:80 OPENCLAW_SERVICE_PORT=80 OPENCLAW_PORT_80_TCP_PORT=80": "",
	}
	for _, f := range append(ctl.Program().Flags, exporter.Program().Flags...) {
		cases[f.Env+"=x"] = ""
	}
	for environ, want := range cases {
		got := strings.Join(misspelledVariables(strings.Fields(environ), file), "\n")
		if (got == "") != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%s: got %q, want %q", environ, got, want)
		}
	}
}
