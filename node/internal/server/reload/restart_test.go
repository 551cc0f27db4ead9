package reload

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
)

// The reference page is generated from the schema, so a new setting cannot be left out.
func TestEverySettingThatNeedsARestartIsCompared(t *testing.T) {
	page, err := os.ReadFile("../../../../cmd/openclaw-edge/docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"gossip.keys"}
	var section string
	for line := range strings.Lines(string(page)) {
		switch {
		case strings.HasPrefix(line, "## `"):
			section = strings.Split(line, "`")[1] + "."
		case strings.Contains(line, " | restart | ") && !strings.Contains(line, "| mapping |"):
			want = append(want, section+strings.Split(line, "`")[1])
		}
	}
	slices.Sort(want)
	if got := slices.Sorted(maps.Keys(startupSettings(new(config.Config)))); !slices.Equal(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}
