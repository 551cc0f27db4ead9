package limits

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// Earlier releases have stored such limits for files with an invalid value.
func TestResponseToAnInvalidMeasureNamesTheLikelyCause(t *testing.T) {
	for setting, text := range map[string]string{"counts": "counts", "in_flight": "in_flight=invalid"} {
		c := fixture.WithFile(t, fixture.Config(t), "limits: [{name: api, capacity: 1, refill_rate: 1}]")
		c.Limits[0].UnknownWords = text
		s := harness.IdleServer(t, c)
		_, err := s.Node.Take("api", "ann", 1)
		if want := "a mistake in its " + setting + " setting: correct the config file"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
