package limits

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

func TestResponseToAnInvalidMeasureNamesTheLikelyCause(t *testing.T) {
	for setting, text := range map[string]string{"counts": "refill_rate: 1, counts: to kens", "in_flight": "in_flight: ture"} {
		s := harness.IdleServer(t, fixture.WithFile(t, fixture.Config(t), "limits: [{name: api, capacity: 1, "+text+"}]"))
		_, err := s.Node.Take("api", "ann", 1)
		if want := "a mistake in its " + setting + " setting: run openclaw-edge check --strict"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
