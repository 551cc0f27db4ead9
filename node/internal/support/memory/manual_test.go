package memory

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

const (
	readme     = "README.md"
	sizing     = "cmd/openclaw-edge/docs/reference/sizing.md"
	kubernetes = "cmd/openclaw-edge/docs/operations/kubernetes.md"
)

var units = map[string]float64{"": 1, " million": 1e6, " MB": 1e6, " GB": 1e9, " MiB": 1 << 20, " GiB": 1 << 30}

// figure returns the number, multiplied by its unit, that a page has in place of the # in phrase. A *
// in phrase stands for any text within a line.
func figure(t *testing.T, page, phrase string) int64 {
	t.Helper()
	text, err := os.ReadFile("../../../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	pattern := strings.NewReplacer("#", `(\d[\d,]*(?:\.\d+)?)( million| [MG]i?B)?`, `\*`, ".*?").Replace(regexp.QuoteMeta(phrase))
	match := regexp.MustCompile(pattern).FindStringSubmatch(string(text))
	if match == nil {
		t.Fatalf("%s no longer says %q", page, phrase)
	}
	number, err := strconv.ParseFloat(strings.ReplaceAll(match[1], ",", ""), 64)
	if err != nil {
		t.Fatal(err)
	}
	return int64(number * units[match[2]])
}

// A node that is sized as the manual says admits the keys that it was sized for.
func TestTheManualsSizesStayBelowTheThreshold(t *testing.T) {
	type bucket struct{ heap, saved, notes int64 } // bytes; the manual does not give the size in a backup
	oneNode := bucket{heap: figure(t, sizing, "16-byte key, used through one node | # bytes"), saved: 44}
	threeNodes := bucket{heap: oneNode.heap + 3*figure(t, sizing, "add about # bytes to its bucket for each of those nodes"), saved: 68}
	share := 1.0
	fits := func(claim string, limit, count int64, b bucket) {
		t.Helper()
		if (Sizes{Saved: count * b.saved, Later: count * b.notes}).load(count*b.heap) >= int64(share*float64(threshold(limit))) {
			t.Errorf("%s: %d buckets of %d bytes do not fit into %d bytes", claim, count, b.heap, limit)
		}
	}

	fits("the README", figure(t, readme, "# per million buckets on each node of a three-node cluster"), 1e6, threeNodes)
	fits("the README", figure(t, readme, "or # if each key uses only one node"), 1e6, oneNode)
	fits("the chart's request", figure(t, kubernetes, "The default is a request of #"), figure(t, kubernetes, "enough for # token buckets"), threeNodes)
	fits("the example", figure(t, sizing, "used through three nodes, need * or about # per node"), figure(t, sizing, "used through three nodes, need #"), threeNodes)

	program := figure(t, sizing, "Double the total * and add # for the program")
	margin := figure(t, sizing, "If you set a memory limit, add #% to the result")
	notes := figure(t, sizing, "Add # bytes to a quota's bucket")
	const longer = 255 - 16 // the further bytes of the longest key
	seldom, busy := figure(t, sizing, "including room to grow | # bytes"), figure(t, sizing, "three and five | # bytes")
	for _, b := range []bucket{
		{oneNode.heap, oneNode.saved, notes}, {oneNode.heap + longer, oneNode.saved + longer, notes}, // quotas
		{seldom, oneNode.saved + 30, 0}, {busy, busy * 2 / 3, 0}, // sliding windows
	} {
		for count := int64(1); count < 1e8; count *= 2 {
			share = 1
			fits("the formula of earlier releases", (2*count*b.heap+program)*(100+margin)/100, count, b)
			share = warnAt
			fits("the formula", (2*count*(b.heap+b.notes)+program)*(100+margin)/100, count, b)
		}
	}
}
