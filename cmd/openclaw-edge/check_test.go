package main

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// A startFault is one reason why a node does not start, in its file or in its variables.
type startFault struct{ file, variable, message string }

var startFaults = []startFault{
	{file: "gossip: {join: ['127.0.0.1:1']}", message: "gossip.voters: missing"},
	{file: "admin: {token_env: NOT_SET}", message: "NOT_SET"},
	{file: "legacy_header: true", message: "legacy_headers"},
	{variable: "OPENCLAW_GRPC=0.0.0.0:0", message: "api.require_token: missing"},
	{variable: "OPENCLAW_MAX_MEMORY=1MiB", message: "at least 64MiB"},
	{variable: "OPENCLAW_REGION=eu/west", message: "--region"},
	{variable: "OPENCLAW_ADVERTISE=10.0.0.256:7946", message: "invalid IP address"},
	{variable: "OPENCLAW_REDIS=$HTTP", message: "--http and --redis"},
}

// With any combination of faults, check and the start agree, and one run names all of them. Check
// reads the variables from the file beside the config, as the service does.
func TestCheckFailsWheneverTheStartWould(t *testing.T) {
	tier.Integration(t)
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 30 {
		dir, address := t.TempDir(), process.FreeAddr(t)
		text := "version: 1\nlimits: [{name: credits, capacity: 10, window: lifetime}]\n"
		variables := []string{"OPENCLAW_HTTP=" + address, "OPENCLAW_GRPC=127.0.0.1:0", "OPENCLAW_GOSSIP=127.0.0.1:0", "OPENCLAW_METRICS_PORT=0", "OPENCLAW_DATA_DIR=" + dir}
		var messages []string
		for i, f := range startFaults {
			if i == round || round > len(startFaults) && random.IntN(3) == 0 {
				text += f.file + "\n"
				variables = append(variables, strings.Fields(strings.ReplaceAll(f.variable, "$HTTP", address))...)
				messages = append(messages, f.message)
			}
		}
		file := filepath.Join(dir, "edge.yaml")
		for path, content := range map[string]string{file: text, filepath.Join(dir, "environment"): strings.Join(variables, "\n")} {
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		checked, err := exec.CommandContext(t.Context(), process.Binary(t), "check", file).CombinedOutput()
		logged, starts := tryStart(t, file, variables)
		if starts != (err == nil) || starts != (len(messages) == 0) {
			t.Errorf("with %q, check says %s and the start says %s", messages, checked, logged)
		}
		for _, message := range messages {
			if !strings.Contains(string(checked), message) || !strings.Contains(logged, message) {
				t.Errorf("%q is missing; check says %s and the start says %s", message, checked, logged)
			}
		}
	}
}

// tryStart runs a node until it listens or exits, and returns its output.
func tryStart(t *testing.T, file string, variables []string) (logged string, starts bool) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), process.Binary(t), "--config", file)
	cmd.Env = append(os.Environ(), variables...)
	log, err := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(log); !starts && lines.Scan(); {
		logged += fmt.Sprintln(lines.Text())
		starts = lines.Text() == "Try:"
	}
	_ = cmd.Process.Kill() // it may have exited
	_ = cmd.Wait()
	return logged, starts
}
