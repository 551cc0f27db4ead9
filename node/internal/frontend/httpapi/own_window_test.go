package httpapi_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// Responses describe windows with a custom duration, months that start on another day, and several
// thresholds in warn_at.
func TestAnswersAboutOwnWindows(t *testing.T) {
	file, _, err := config.Parse("", []byte(`
limits:
  - {name: five, capacity: 20, window: 5h, warn_at: [80%, 95%]}
  - {name: month, capacity: 20, window: month, starts: 17, warn_at: 10%}
groups: {both: [five, month]}
`))
	if err != nil {
		t.Fatal(err)
	}
	c := fixture.Config(t)
	c.Limits = file.Limits
	n := harness.StartNode(t, c)
	for _, c := range []struct{ method, path, says string }{
		{"GET", "/v1/limits", `"window":"5h","resets_at":"[^"]*:00:00Z".*"warn_at":0.8,"warn_at_all":\[0.8,0.95\].*"window":"month","resets_at":"\d+-\d+-17T00:00:00Z","starts":17.*"warn_at":0.1,"warn_at_all":\[0.1\]`},
		{"POST", "/v1/take/five/ann?cost=16", `Ratelimit-Policy: "five";q=20;w=18000\r\n.*"window":"5h","resets_at":"[^"]*","retry_after_ms":0,"backup":false}`},
		{"POST", "/v1/take/five/ann", `X-Ratelimit-Warned-At: five=80%\r\nX-Ratelimit-Warning: five\r\n.*"warning":\["five"\],"warned_at":{"five":0.8}}`},
		{"POST", "/v1/take/five/ann?cost=3", `X-Ratelimit-Warned-At: five=95%\r\nX-Ratelimit-Warning: five\r\n.*"warning":\["five"\],"warned_at":{"five":0.95}}`},
		{"POST", "/v1/take/both/bob?cost=20", `X-Ratelimit-Warned-At: five=95%, month=10%\r\nX-Ratelimit-Warning: five, month\r\n.*"warning":\["five","month"\],"warned_at":{"five":0.95,"month":0.1},"limits"`},
		{"POST", "/v1/take/five/ann", `^HTTP 429[^W]*$`},
	} {
		a := n.Call(t, c.method, c.path, "")
		var wire strings.Builder
		a.Header.Del("Date") // the patterns detect a warning by its capital W, which "Wed" also has
		a.Header.Write(&wire)
		if text := "HTTP " + a.Status + "\n" + wire.String() + a.Text; !regexp.MustCompile("(?s)" + c.says).MatchString(text) {
			t.Errorf("%s %s: %s\nwant %s", c.method, c.path, text, c.says)
		}
	}
}
