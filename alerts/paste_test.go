package alerts

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// The node has the files of init, with TLS and required tokens. Its machine has no Prometheus, and
// no tools but grep and curl.
func TestTheRunbookWorksOnANodeOfInit(t *testing.T) {
	curl, grep := tier.Tool(t, "curl"), tier.Tool(t, "grep")
	binary, dir := process.Binary(t), t.TempDir()
	run(t, "", binary, "init", filepath.Join(dir, "production"), "eu=edge-1.example", "us=edge-2.example", "ap=edge-3.example")
	etc := filepath.Join(dir, "production", "edge-1.example")
	gossip := process.FreeAddr(t)
	_, metricsPort, _ := net.SplitHostPort(process.FreeAddr(t))
	write(t, etc+"/environment", read(t, etc+"/environment")+strings.Join([]string{
		"OPENCLAW_HTTP=" + process.FreeAddr(t), "OPENCLAW_GRPC=" + process.FreeAddr(t), "OPENCLAW_METRICS_PORT=" + metricsPort,
		"OPENCLAW_GOSSIP=" + gossip, "OPENCLAW_ADVERTISE=" + gossip, "OPENCLAW_JOIN=" + gossip, "OPENCLAW_VOTERS=1",
	}, "\n"))

	bin := t.TempDir()
	for name, script := range map[string]string{
		"openclaw-edge": "exec " + binary,
		"grep":          "exec " + grep,
		"curl":          fmt.Sprintf(`case "$*" in *:%s/*) ;; *) echo "nothing listens: $*" >&2; exit 7 ;; esac; exec %s`, metricsPort, curl),
	} {
		if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script+` "$@"`), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	env := []string{"PATH=" + bin, "OPENCLAW_DATA_DIR=" + filepath.Join(dir, "data")}

	cmd := exec.CommandContext(t.Context(), "sh", "-c", "set -a; . ./environment; exec openclaw-edge --config edge.yaml")
	cmd.Dir, cmd.Env = etc, env
	node, err := program.Run(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(node.Kill)
	nodetest.Eventually(t, "the node is ready", func() bool {
		health := exec.CommandContext(t.Context(), binary, "health", "--ready")
		health.Env = env
		return health.Run() == nil
	})

	text := strings.ReplaceAll(read(t, "RUNBOOK.md"), "/etc/openclaw-edge", etc)
	for _, m := range regexp.MustCompile("`(openclaw-edge (?:check|reload|snapshot|refill|failover) ?[^`]*)`").FindAllStringSubmatch(text, -1) {
		text += "\n```sh\n" + m[1] + "\n```\n"
	}
	pasteCommands(t, text, env)
}

func codeBlocks(t *testing.T, text, language string) (blocks []string) {
	t.Helper()
	for _, m := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$").FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, m[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("no block of %s", language)
	}
	return blocks
}

var (
	missingMetric = regexp.MustCompile(`no metric (\S+)`)
	needsSetting  = regexp.MustCompile(`^openclaw_(strict|jwt|tls)_`)
	// Metrics about peers have no series on a single node.
	needsPeer = regexp.MustCompile(`^openclaw_(gossip_frames_received_total|replication_lag_seconds|clock_skew_seconds)$`)
)

// pasteCommands runs each shell block of the runbook once, after the first, which defines a function.
func pasteCommands(t *testing.T, text string, env []string) {
	t.Helper()
	blocks, seen := codeBlocks(t, text, "sh"), map[string]bool{}
	reference := read(t, "../cmd/openclaw-edge/docs/reference/metrics.md")
	for _, block := range blocks[1:] {
		if seen[block] {
			continue
		}
		seen[block] = true
		script := strings.ReplaceAll(block, "openclaw-edge status", "openclaw-edge status || [ $? = 4 ]") // 4 is a verdict
		cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", blocks[0]+script)
		cmd.Env = env
		out, err := cmd.CombinedOutput()
		if err != nil || len(out) == 0 {
			t.Errorf("RUNBOOK.md: %v\n%s\n%s", err, block, out)
		}
		for _, m := range missingMetric.FindAllStringSubmatch(string(out), -1) {
			isOptional := needsSetting.MatchString(m[1]) || needsPeer.MatchString(m[1])
			if !isOptional || !strings.Contains(reference, "`"+m[1]) {
				t.Errorf("RUNBOOK.md: nothing exports %s", m[1])
			}
		}
	}
}
