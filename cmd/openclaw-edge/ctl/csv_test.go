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
		var out strings.Builder
		err := writeUsageCSV(&out, c.names, []usageRow{{used: &api.Used{Limit: "members", Key: c.key, Used: 3}}})
		if err != nil || !strings.Contains(out.String(), c.want) {
			t.Errorf("key %q: got %q and error %v, want a row that starts with %q", c.key, out.String(), err, c.want)
		}
	}
}
