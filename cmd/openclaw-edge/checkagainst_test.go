package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

func TestCheckShowsWhatANodeThenDoesWithASavedFile(t *testing.T) {
	tier.Integration(t)
	n := process.Start(t, process.Options{Config: correctFile})
	n.Ready(time.Minute)
	for _, address := range []string{"192.0.2.1", "192.0.2.1", "192.0.2.2"} {
		if _, ok := n.Take("per-ip", address); !ok {
			t.Fatal("a take has failed")
		}
	}
	check := func(file string, code int, want ...string) {
		t.Helper()
		out, got := runOnFile(t, file, "check", "--against", "http://"+n.HTTP, "--data-dir", n.Dir)
		for _, text := range want {
			if got != code || !strings.Contains(out, text) {
				t.Errorf("check exits with %d, want %d and %q:\n%s", got, code, text, out)
			}
		}
	}
	save := func(text string) {
		file := filepath.Join(n.Dir, "config.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	check(mistakenFile("capacity: 5", "capacity: 2"), 0,
		"limit monthly: unchanged\nlimit per-ip: capacity changes from 5 to 2\n  2 keys keep usage\n  1 active key would be denied at once\n")
	const reason = "limit per-ip: it is removed or renamed, so 2 keys lose usage"
	renamed := mistakenFile("per-ip", "daily")
	check(renamed, 1, "limit daily: added\n", "limit per-ip: removed\n  2 keys lose usage\n", "the cluster would reject", reason)
	check(renamed+"discard: [per-ip]\n", 0, "2 keys lose usage")
	if out, code := runOnFile(t, renamed, "check", "--against", n.HTTP, "--data-dir", t.TempDir()); code != 1 || !strings.Contains(out, "OPENCLAW_ADMIN_TOKEN") {
		t.Errorf("without the token, check exits with %d: %s", code, out)
	}

	save(renamed)
	n.Eventually(time.Minute, "the node rejects the file", func() bool { return strings.Contains(n.Logs(), reason) })
	wantActiveVersion(t, n, 1)
	save(renamed + "discard: [per-ip]\n")
	n.Eventually(time.Minute, "the node applies the file", func() bool { return n.Status("/v1/buckets/daily/192.0.2.1") == 200 })
}
