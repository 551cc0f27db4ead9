package ctl

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
)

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
