package deploy_test

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

func deployed(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// The systemd unit limits the node's memory, so that other services on the machine survive a flood
// of keys.
func TestTheUnitLeavesMemoryToTheAPI(t *testing.T) {
	text := deployed(t, "openclaw-edge.service")
	if !regexp.MustCompile(`(?m)^MemoryMax=[1-9]\d*[%MG]$`).MatchString(text) {
		t.Error("its memory has no limit")
	}
	if m := regexp.MustCompile(`(?m)^OOMScoreAdjust=-.*$`).FindString(text); m != "" {
		t.Errorf("%s: everything else on the machine dies first", m)
	}
}

// The alerts on old snapshots and on restarts need the start time of the node. The node reads it
// from /proc, parts of which the systemd unit may hide, so this test mounts /proc as systemd would.
func TestTheUnitHidesNoMetricThatAlertsNeed(t *testing.T) {
	tier.Integration(t)
	if os.Getuid() != 0 {
		tier.Missing(t, "it mounts /proc anew, which takes root, and starts a node")
	}
	options := "hidepid=invisible"
	if regexp.MustCompile(`(?m)^ProcSubset=pid`).MatchString(deployed(t, "openclaw-edge.service")) {
		options += ",subset=pid"
	}
	mount := exec.CommandContext(t.Context(), "unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-c", "mount -t proc -o "+options+" proc /proc")
	if out, err := mount.CombinedOutput(); err != nil {
		tier.Missing(t, "no mounts here: %v %s", err, out)
	}
	dir := t.TempDir()
	node := exec.CommandContext(t.Context(), "unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-c",
		"mount -t proc -o "+options+` proc /proc && exec "$0" "$@"`, process.Binary(t), "--http=127.0.0.1:0", "--grpc=127.0.0.1:0", "--gossip=127.0.0.1:0", "--metrics-port=0", "--data-dir="+dir)
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Process.Kill(); node.Wait() })
	var at config.Addresses
	nodetest.Eventually(t, "the node listens", func() bool {
		text, err := os.ReadFile(filepath.Join(dir, "addresses.json"))
		return err == nil && json.Unmarshal(text, &at) == nil
	})
	resp, err := http.Get("http://" + at.Metrics + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || !strings.Contains(string(text), "\nprocess_start_time_seconds ") {
		t.Errorf("no process_start_time_seconds (%v)", err)
	}
}

// The first ExecReload command decides whether the second one runs. TestTheDebUnderSystemd runs it
// under systemd.
func TestTheUnitReloadsOnlyAValidConfig(t *testing.T) {
	tier.Integration(t)
	_, command, _ := strings.Cut(deployed(t, "openclaw-edge.service"), "\nExecReload=")
	command, _, _ = strings.Cut(command, "\n")
	if !strings.Contains(command, " check ") {
		t.Fatalf("a reload begins with %q", command)
	}
	dir := t.TempDir()
	bash(t, dir, `cp "$OLDPWD/package/edge.yaml" valid; sed s/capacity/capacty/ valid >typo
		dropin() { mkdir $1.d; printf '[Service]\nExecStart=\nExecStart=/usr/bin/openclaw-edge --config %s\n' "$2" >$1.d/override.conf; }
		dropin moved /srv/edge.yaml; dropin same "$PWD/deleted"`)
	for _, c := range []struct {
		file, unit string
		want       bool
	}{{"valid", "plain", true}, {"typo", "plain", false}, {"deleted", "plain", false},
		{"deleted", "same", false}, {"typo", "moved", false}, {"deleted", "moved", true}} {
		paths := strings.NewReplacer("/usr/bin/openclaw-edge", process.Binary(t), "/etc/openclaw-edge/edge.yaml", filepath.Join(dir, c.file),
			"/etc/systemd/system/%n", filepath.Join(dir, c.unit))
		out, err := exec.CommandContext(t.Context(), "sh", "-c", paths.Replace(command)).CombinedOutput()
		if passed := err == nil; passed != c.want {
			t.Errorf("%s file, %s unit: passed = %v, want %v\n%s", c.file, c.unit, passed, c.want, out)
		}
	}
}

// ProtectSystem=strict makes the other directories of /var/log read-only.
func TestTheUnitCanWriteTheLogFileThatItSuggests(t *testing.T) {
	text := deployed(t, "openclaw-edge.service")
	dir := regexp.MustCompile(`(?m)^LogsDirectory=(\S+)$`).FindStringSubmatch(text)
	if dir == nil || !strings.Contains(text, "OPENCLAW_LOG_FILE=/var/log/"+dir[1]+"/edge.log") {
		t.Errorf("the log directory is %q", dir)
	}
}

func TestTheUnitIsOneForSystemd(t *testing.T) {
	analyze := tier.Tool(t, "systemd-analyze")
	for file, name := range map[string]string{
		"openclaw-edge.service":          "openclaw-edge.service",
		"openclaw-edge-observe@.service": "openclaw-edge-observe@site.service",
	} {
		t.Run(name, func(t *testing.T) { analyzeUnit(t, analyze, name, deployed(t, file)) })
	}
}

func analyzeUnit(t *testing.T, analyze, name, text string) {
	command := regexp.MustCompile(`ExecStart=(\S+)`).FindStringSubmatch(text)
	if command == nil {
		t.Fatal("it starts nothing")
	}
	self, err := os.Executable() // systemd-analyze verify requires that the unit's command exists
	if err != nil {
		t.Fatal(err)
	}
	unit := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(unit, []byte(strings.Replace(text, command[1], self, 1)), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), analyze, "verify", "--man=no", unit).CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("verify: %v\n%s", err, out)
	}
	out, err := exec.CommandContext(t.Context(), analyze, "security", "--offline=true", "--threshold=20", unit).CombinedOutput()
	if err != nil { // the exposure score is above 2.0 out of 10
		t.Errorf("security: %v\n%s", err, out)
	}
}
