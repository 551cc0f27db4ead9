package ctl

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
)

func TestUsageCSVQuotesAKeyThatAnImportWouldReject(t *testing.T) {
	got := formatUsage(t, new(usageCSV), api.UsagePage{Keys: []string{"org"}, Usage: []api.Used{{Limit: "members", Key: "acme\u200b"}}})
	if !strings.Contains(got, `"""acme\u200b""",members,`) {
		t.Errorf("got %q", got)
	}
}

func TestUsageCSVHasAnEmptyCellForAMissingValue(t *testing.T) {
	for _, c := range []struct {
		names     []string
		key, want string
	}{
		{[]string{"user"}, api.NoValue, "\n,members,,3,"},
		{[]string{"org", "user"}, "acme|" + api.NoValue, "\nacme,,members,,3,"},
	} {
		got := formatUsage(t, new(usageCSV), api.UsagePage{Keys: c.names, Usage: []api.Used{{Limit: "members", Key: c.key, Used: 3}}})
		if !strings.Contains(got, c.want) {
			t.Errorf("key %q: got %q, want a row that starts with %q", c.key, got, c.want)
		}
	}
}
