package chart

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/engine"
)

// renderFiles returns the chart's files for the values, or why Helm refuses them.
func renderFiles(t *testing.T, text string, before objects) (map[string]string, error) {
	t.Helper()
	c := load(t)
	all, err := values(c, read(t, text))
	if err != nil {
		return nil, err
	}
	return engine.RenderWithClientProvider(c, all, cluster{before: before})
}

// renderNotes returns what Helm prints for the values, or why it refuses them.
func renderNotes(t *testing.T, text string, before objects) (string, error) {
	t.Helper()
	files, err := renderFiles(t, text, before)
	return files["openclaw-edge/templates/NOTES.txt"], err
}

// asksForVersion reports whether Helm refuses the values because of their version.
func asksForVersion(t *testing.T, text string, before objects) bool {
	t.Helper()
	_, err := renderFiles(t, text, before)
	if err != nil && !strings.Contains(err.Error(), "config.version is not higher") {
		t.Fatal(err)
	}
	return err != nil
}

func TestHelmRefusesAnEditedListThatALimitUses(t *testing.T) {
	const lists = `networks: {inline: [192.0.2.1], long: {addresses: 192.0.2.2}, file: {file: /etc/openclaw-edge/a.txt}, outer: [192.0.2.4, file]}`
	for _, c := range []struct {
		limit, old, edited string
		isRefused          bool
	}{
		{"exempt: inline", "192.0.2.1", "192.0.2.9", true},
		{"exempt: ['::1', long]", "192.0.2.2", "192.0.2.9", true},
		{"when: {ip: file}", "192.0.2.3", "192.0.2.9", true},
		{"unless: [{method: GET}, {ip: [outer]}]", "192.0.2.3", "192.0.2.9", true},
		{"exempt: inline", "192.0.2.3", "192.0.2.9", false}, // only trusted_proxies uses it
		{"exempt: file", "192.0.2.1", "192.0.2.9", false},
		{"exempt: outer", "version: 1", "version: 1", false},
		{"exempt: file", "192.0.2.3}, config: {version: 1", "192.0.2.9}, config: {version: 2", false},
	} {
		text := fmt.Sprintf("{networkFiles: {a.txt: 192.0.2.3}, config: {version: 1, trusted_proxies: [file], %s, "+
			"limits: [{name: a, key: {ip: true}, capacity: 1, refill_rate: 1, %s}]}}", lists, c.limit)
		if got := asksForVersion(t, strings.Replace(text, c.old, c.edited, 1), install(t, read(t, text), nil)); got != c.isRefused {
			t.Errorf("%+v: refused: %v", c, got)
		}
	}
}

// The chart of 270fc67 installed such an edit, and the pods ignored it.
func TestAnIgnoredEditMustBeUndoneOrGetAVersion(t *testing.T) {
	const limits = "config: {version: %d, limits: [{name: a, capacity: %d, refill_rate: 1}]}"
	before := install(t, read(t, fmt.Sprintf(limits, 2, 1)), nil)
	before.config().Data = install(t, read(t, fmt.Sprintf(limits, 2, 9)), nil).config().Data
	for _, c := range []struct {
		version, capacity int
		isRefused         bool
	}{{2, 1, false}, {2, 9, true}, {1, 9, true}, {3, 9, false}} {
		if got := asksForVersion(t, fmt.Sprintf(limits, c.version, c.capacity), before); got != c.isRefused {
			t.Errorf("%+v: refused: %v", c, got)
		}
	}
}

func TestASinglePodNeedsAVersionOnlyIfOtherRegionsKeepTheLimits(t *testing.T) {
	for join, want := range map[string]bool{"[]": false, "[other.example:7946]": true} {
		text := "{replicas: 1, config: {gossip: {voters: 3, join: " + join + "}, limits: [{name: mine}]}}"
		if got := asksForVersion(t, text, install(t, read(t, "replicas: 1"), nil)); got != want {
			t.Errorf("%s: refused: %v", join, got)
		}
	}
}

func TestHelmRefusesTheMemorySizesThatANodeRejects(t *testing.T) {
	for _, size := range strings.Fields("off auto 0Mi 63.9Mi 64Mi 064MiB 64M 67MB 68M 0.06Gi 0.0625Gi 0.067G 1.5GB 1T 8388607Ti 8388608Ti") {
		// A node checks its settings before it opens its log, so this one never starts.
		log := filepath.Join(t.TempDir(), "absent", "node.log")
		cmd := exec.CommandContext(t.Context(), binary, "--max-memory", size, "--log-file", log)
		cmd.Dir = t.TempDir()
		out, _ := cmd.CombinedOutput()
		isRejected := strings.Contains(string(out), "--max-memory")
		if _, err := renderNotes(t, fmt.Sprintf("maxMemory: %q", size), nil); (err != nil) != isRejected {
			t.Errorf("%s: Helm says %v, and the node %s", size, err, out)
		}
	}
}

func TestMaxMemoryCannotBeOn(t *testing.T) {
	if _, err := values(load(t), read(t, "maxMemory: on")); err == nil {
		t.Error("on is accepted")
	}
}

func TestHelmWarnsOfAMaxMemoryThatDoesNotApply(t *testing.T) {
	const unlimited, lower = "no memory limit", "lower memory limit"
	for text, want := range map[string]string{
		"maxMemory: auto":                                            unlimited,
		"maxMemory: auto, resources: null":                           unlimited,
		"maxMemory: auto, resources: {limits: {cpu: 1}}":             unlimited,
		"maxMemory: auto, resources: {limits: {memory: '0'}}":        unlimited,
		"maxMemory: auto, resources: {limits: {memory: 1Gi}}":        "",
		"maxMemory: auto, pod: {resources: {limits: {memory: 1Gi}}}": "",
		"maxMemory: auto, resources: {limits: {memory: 48Mi}}":       "at least 64Mi",
		"maxMemory: 1Gi": "",
		"maxMemory: off, resources: {limits: {memory: 1Gi}}":           "",
		"maxMemory: 1GiB, resources: {limits: {memory: 1024Mi}}":       "",
		"maxMemory: 1Gi, resources: {limits: {memory: 1073741824}}":    "",
		"maxMemory: 1Gi, resources: {limits: {memory: 1E}}":            "",
		"maxMemory: 1Gi, resources: {limits: {memory: 1073741823}}":    lower,
		"maxMemory: 1Gi, resources: {limits: {memory: 1G}}":            lower,
		"maxMemory: 1Gi, resources: {limits: {memory: '1E9'}}":         lower,
		"maxMemory: 1Gi, resources: {limits: {memory: .5Gi}}":          lower,
		"maxMemory: 1Gi, resources: {limits: {memory: 900000k}}":       lower,
		"maxMemory: 1Gi, resources: {limits: {memory: 966367641600m}}": lower,
	} {
		notes, err := renderNotes(t, "{"+text+"}", nil)
		warning := regexp.MustCompile(`WARNING.*`).FindString(notes)
		if err != nil || (warning == "") != (want == "") || !strings.Contains(warning, want) {
			t.Errorf("%s: got %q and %v, want %q", text, warning, err, want)
		}
	}
}

func TestHelmGivesTheManualsRepairIfPodsAreNotReady(t *testing.T) {
	page, err := os.ReadFile("../../cmd/openclaw-edge/docs/operations/kubernetes.md")
	if err != nil {
		t.Fatal(err)
	}
	command := regexp.MustCompile(`(?s)new=\$\(kubectl.*?delete pod`).FindString(string(page))
	command = strings.Join(strings.Fields(strings.ReplaceAll(command, "\\\n", "")), " ")
	command = strings.ReplaceAll(command, "kubectl", "kubectl -n prod")
	for ready, want := range map[int32]bool{0: true, 1: true, 3: false} {
		before := install(t, nil, nil)
		before.set().Status.ReadyReplicas = ready
		notes, err := renderNotes(t, "image: other", before)
		if err != nil || strings.Contains(notes, "\n  "+command+"\n") != want {
			t.Errorf("%d ready: %v\n%s\nThe manual has: %s", ready, err, notes, command)
		}
	}
}
