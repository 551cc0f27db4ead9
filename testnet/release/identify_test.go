package release_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// Released packages print only a label as their version, so the upgrade guide identifies them by
// their commands.
func TestUpgradeGuideIdentifiesEachRelease(t *testing.T) {
	tier.Full(t) // it builds every release
	guide := readFile(t, "../../cmd/openclaw-edge/UPGRADING.md")
	recipe := regexp.MustCompile(`(?m)^openclaw-edge --help \| .*\n.*`).FindString(guide)
	rows := regexp.MustCompile("(?m)^\\| (?:`([\\w-]+)`|None) \\| ([^|]+) \\| \\[").FindAllStringSubmatch(guide, -1)

	last := len(releases) - 1
	newest := "`" + releases[last] + "` or later"
	wanted := map[string]string{process.Binary(t): newest, released.Binary(t, releases[last]): newest}
	for _, release := range releases[:last] {
		wanted[released.Binary(t, release)] = "`" + release + "`"
	}
	for binary, want := range wanted {
		dir := t.TempDir()
		if err := os.Symlink(binary, filepath.Join(dir, "openclaw-edge")); err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), "sh", "-c", recipe+" || true") // grep finds nothing in the first release
		cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%q: %v", recipe, err)
		}
		commands := append(strings.Fields(string(out)), "") // the last row names no command
		i := slices.IndexFunc(rows, func(row []string) bool { return slices.Contains(commands, row[1]) })
		if i < 0 || rows[i][2] != want {
			t.Errorf("the commands %q lead to row %d of the guide, and not to %s", commands, i+1, want)
		}
	}
}
