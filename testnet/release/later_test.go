package release_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// later lists the source edits that simulate a future version. Each replaces a text that occurs
// exactly once in its file.
var later = []struct{ file, from, to string }{
	{"gossip/protocol/version.go", "const Version = ", "const Version = 1 + "},
	{"gossip/protocol/send.go", "	p.track(d.sentFrame)\n", "	if p.version > 0 && !d.stream {\n		d.section(99, []byte(\"a new section\"))\n	}\n	p.track(d.sentFrame)\n"},
	{"node/config/counts.go", "d.Amount = c.value", "d.Amount, d.UnknownWords = c.value, \"a_later_setting=on\""},
}

// laterBinary builds openclaw-edge with a new section in frames and a new setting.
func laterBinary(t *testing.T) string {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	dir, replace := t.TempDir(), map[string]string{}
	for i, change := range later {
		source := filepath.Join(root, change.file)
		text, err := os.ReadFile(source)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Count(string(text), change.from) != 1 {
			t.Fatalf("%s does not have %q once: mend this change", change.file, change.from)
		}
		changed := filepath.Join(dir, fmt.Sprint(i, ".go"))
		if err := os.WriteFile(changed, []byte(strings.Replace(string(text), change.from, change.to, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		replace[source] = changed
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	file, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "openclaw-edge")
	if err := os.WriteFile(file, overlay, 0o600); err != nil {
		t.Fatal(err)
	}
	run(t, root, "go", "build", "-overlay", file, "-o", binary, "./cmd/openclaw-edge")
	return binary
}

// A simulated future version, whose limits have a new setting, joins a cluster with nodes of the
// current code and of the last release. All nodes become ready, and nothing is lost.
func TestALaterVersionBesideTheseTwo(t *testing.T) {
	tier.Integration(t)
	b := &balancer{out: -1}
	for i, binary := range []string{released.Binary(t, released.Last), process.Binary(t), laterBinary(t)} {
		o := process.Options{Node: fmt.Sprint("edge-", i+1), Region: regions[i], Binary: binary, Config: fmt.Sprintf(upgradeConfig, 1, 1000)}
		if i > 0 {
			o.Join = []string{b.nodes[0].Gossip}
		}
		b.nodes = append(b.nodes, process.Start(t, o))
	}
	whole(b.nodes, 1)
	callers, stop := load(t, b)
	newest := b.nodes[2]
	b.takeOut(2)
	newest.Stop()
	newest.Config = strings.Replace(fmt.Sprintf(upgradeConfig, 2, 2000), "limits:\n", "limits:\n  - {name: tokens, capacity: 1000, window: day, counts: tokens}\n", 1)
	newest.Restart()
	newest.Ready(patience)
	b.takeOut(-1)
	whole(b.nodes, 2)
	time.Sleep(5 * time.Second)
	stop()
	for _, c := range callers {
		if len(c.failures) > 0 {
			t.Errorf("%d requests failed, such as %s", len(c.failures), c.failures[0])
		}
	}
	for _, n := range b.nodes {
		understood(t, n)
		agrees(t, n, callers)
		if status := n.Post("/v1/take/tokens/alice"); status != 501 {
			t.Errorf("%s answers %d to a limit with a setting that it does not know", n.Node, status)
		}
	}
}
