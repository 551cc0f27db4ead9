package frameworks

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"
)

// example has the limits and scenarios that cmd/openclaw-edge also plays behind the shipped proxy
// files.
type example struct {
	Limits    []string
	Scenarios []scenario
}

func readExample(t *testing.T) (e example) {
	text, err := os.ReadFile(clientDir + "/testdata/example.json")
	must(t, err)
	must(t, json.Unmarshal(text, &e))
	return e
}

// withExample adds the limits of the example to a config. They hardly refill, so that the results
// do not depend on the time.
func withExample(t *testing.T, config string) string {
	added := "  - " + strings.Join(readExample(t).Limits, "\n  - ") + "\n"
	added = regexp.MustCompile(`window: minute|refill_rate: [^,}]+`).ReplaceAllString(added, "refill_rate: 1/d")
	return strings.Replace(config, "groups:", added+"groups:", 1)
}
