package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

const correctFile = `version: 1
keys: {org: {header: X-Org}}
limits:
  - {name: monthly, key: org, capacity: 0, window: month}
  - {name: per-ip, key: ip, capacity: 5, window: day}
plans: {pro: {monthly: 50000}}
`

// mistakenFile returns the next version of correctFile with one edit. If old is empty, the edit is
// appended.
func mistakenFile(old, edit string) string {
	text := strings.Replace(correctFile, "version: 1", "version: 2", 1)
	if old == "" {
		return text + edit + "\n"
	}
	return strings.Replace(text, old, edit, 1)
}

// runOnFile runs the program with a config file as its last argument. It returns the output and the
// exit code, which is -1 if it keeps running.
func runOnFile(t *testing.T, text string, args ...string) (string, int) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	binary := process.Binary(t)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, append(args, file)...)
	out, err := cmd.CombinedOutput()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// forceReload replaces a node's config file, and returns the status and the body of a forced reload.
func forceReload(t *testing.T, n *process.Node, text string) (int, string) {
	t.Helper()
	file := filepath.Join(n.Dir, "config.yaml")
	if err := errors.Join(os.WriteFile(file+".new", []byte(text), 0o600), os.Rename(file+".new", file)); err != nil {
		t.Fatal(err)
	}
	status, body, err := n.Do("POST", "/-/reload?force=true", "")
	if err != nil {
		t.Fatal(err)
	}
	return status, string(body)
}

func wantActiveVersion(t *testing.T, n *process.Node, want int) {
	t.Helper()
	_, body, err := n.Do("GET", "/v1/limits", "")
	if !bytes.Contains(body, fmt.Appendf(nil, `"version":%d,`, want)) {
		t.Errorf("the limits are %s (%v), want version %d", body, err, want)
	}
}

// fileMistake is a file that a node rejects.
type fileMistake struct {
	file, advice string
	removesPlan  bool // check cannot see it, and the node starts
}

func TestCheckReloadAndStartRejectMistakesInTheFile(t *testing.T) {
	tier.Integration(t)
	const correctLength = "correct the address or the length"
	for name, m := range map[string]fileMistake{
		"comma in a plan": {file: mistakenFile("{pro:", `{team: {monthly: "60,000"}, pro:`), advice: "plans.team.monthly"},
		"level 1":         {file: mistakenFile("", "compatibility_level: 1"), advice: "changelog"},
		"empty groups":    {file: mistakenFile("", "groups:"), advice: "add its entries, or remove it"},
		"renamed plan":    {file: mistakenFile("pro", "professional"), advice: "move them to another plan", removesPlan: true},
		"condition":       {file: mistakenFile("key: ip", "key: ip, when: {ip: 203.0.113.0/2}"), advice: correctLength},
		"exempt":          {file: mistakenFile("key: ip", `key: ip, exempt: ["2001:db8::/3"]`), advice: correctLength},
		"trusted proxy":   {file: mistakenFile("", "trusted_proxies: [10.0.0.1/8]"), advice: correctLength},
		"no audience":     {file: mistakenFile("", `jwt: {jwks_url: "http://`+process.FreeAddr(t)+`/keys", issuer: a}`), advice: "any_audience: true"},
		"no voters":       {file: mistakenFile("", `gossip: {join: ["`+process.FreeAddr(t)+`"]}`), advice: "or pass --voters"},
	} {
		t.Run(name, func(t *testing.T) {
			n := process.Start(t, process.Options{Config: correctFile})
			out, err := exec.CommandContext(t.Context(), process.Binary(t), "plan", "set", "org=acme", "pro", "--addr", n.HTTP, "--data-dir", n.Dir).CombinedOutput()
			if err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			m.isRejected(t, n)
		})
	}
}

func (m fileMistake) isRejected(t *testing.T, n *process.Node) {
	file := m.file
	out, code := runOnFile(t, file, "check")
	if (code == 0) != m.removesPlan || strings.Contains(out, m.advice) == m.removesPlan {
		t.Errorf("check exits with %d: %s", code, out)
	}
	if status, body := forceReload(t, n, file); status == 200 || !strings.Contains(body, m.advice) {
		t.Errorf("the reload gets %d %s", status, body)
	}
	wantActiveVersion(t, n, 1)
	if m.removesPlan {
		n.Stop()
		n.Config = file
		n.Restart()
		n.Ready(time.Minute)
		wantActiveVersion(t, n, 1)
		n.Eventually(time.Minute, "the start is rejected like the reload", func() bool {
			_, reason, _ := strings.Cut(n.Logs(), "the limits in the file are rejected")
			return strings.Contains(reason, m.advice)
		})
		return
	}
	const anyPort = "127.0.0.1:0"
	out, code = runOnFile(t, file, "--http", anyPort, "--grpc", anyPort, "--gossip", anyPort, "--metrics-port=0", "--data-dir", t.TempDir(), "--config")
	if code != 1 || !strings.Contains(out, m.advice) {
		t.Errorf("the node exits with %d: %s", code, out)
	}
}

func TestFlagsSupplyTheJoinListAndVoters(t *testing.T) {
	tier.Integration(t)
	first := process.Start(t, process.Options{Config: correctFile, Flags: []string{"--voters=1"}})
	second := process.Start(t, process.Options{Node: "edge-2", Join: []string{first.Gossip}, Config: correctFile + "gossip: {voters: 1}"})
	member := process.Start(t, process.Options{Node: "edge-3", Join: []string{first.Gossip}, Config: correctFile + "gossip: {vote: false}"})
	if status, body := forceReload(t, second, correctFile); status == 200 || !strings.Contains(body, "gossip.voters: missing") {
		t.Errorf("a file without voters, and --join: %d %s", status, body)
	}
	if status, body := forceReload(t, first, correctFile+`gossip: {join: ["`+second.Gossip+`"]}`); status != 200 {
		t.Errorf("a file with a join list, and --voters: %d %s", status, body)
	}
	if status, body := forceReload(t, member, correctFile+"gossip: {vote: false}"); status != 200 {
		t.Errorf("a member that does not vote: %d %s", status, body)
	}
}
