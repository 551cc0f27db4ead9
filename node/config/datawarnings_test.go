package config

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/seeds"
)

func TestDataWarnings(t *testing.T) {
	const before = `
keys: {org: {header: X-Org}, user: {header: X-User}, team: {header: X-Team}}
limits:
  - {name: quota, key: org, capacity: 100, window: month, counts: tokens}
  - {name: burst, key: [team, user], capacity: 10, refill_rate: 1}
  - {name: address, key: ip, capacity: 20, refill_rate: 2}
  - {name: login, key: global, capacity: 3, window: 15m, sliding: true}
plans: {pro: {quota: 500}}
`
	for _, c := range []struct{ from, to, want string }{
		{"capacity: 100", "capacity: 5, shadow: true, warn_at: 80%", ""},
		{"window: month", "window: month, on_partition: open, time_zone: UTC, starts: 1", ""},
		{"X-Org", "x-org", ""},
		{"refill_rate: 2", "refill_rate: 3, exempt: 10.0.0.0/8", ""},
		{"{quota: 500}", "{burst: 50}", ""},
		{"burst", "spike", "limit burst is removed or renamed.*"},
		{"X-Org", "X-Org, hash: true", "limit quota: key changes from org:header=X-Org to org:header=X-Org,hash.*"},
		{"X-Org", "X-Org, lowercase: true", "limit quota: key changes from org:header=X-Org to org:header=X-Org,lower.*"},
		{"header: X-Org", "cookie: X-Org", "limit quota: key changes.*"},
		{"key: ip", "key: {ip: true, lowercase: true}, when: {method: POST}", ""},
		{"key: ip", "key: {ip: true, ipv6_prefix: 48}", "limit address: key changes from ip to ip=48.*"},
		{"[team, user]", "[user, team]", "limit burst: key changes.*"},
		{"[team, user]", "team", "limit burst: key changes.*\nno limit is keyed by user .*"},
		{"org", "tenant", "no limit is keyed by org any more: .* org=.*--orphaned.*plan clear`"},
		{"month", "day", "limit quota: window changes from month in UTC to day in UTC.*"},
		{"month", "month, starts: 17", `limit quota: window changes .* to month \(starts 17\).*`},
		{"month", "month, time_zone: Asia/Tokyo", "limit quota: window changes .* in Asia/Tokyo.*"},
		{"window: month", "refill_rate: 1", "limit quota: type changes from quota to refilling limit.*"},
		{"refill_rate: 1", "in_flight: true", "limit burst: type changes .* to concurrency limit.*"},
		{"refill_rate: 1", "refill_rate: 1, sized_by: caller", "limit burst: type changes .* to caller-sized limit.*"},
		{", counts: tokens", "", "limit quota: counts changes from tokens to requests.*"},
		{"refill_rate: 1", "refill_rate: 1, on_partition: share", "limit burst: on_partition changes from quorum to share.*"},
		{"15m", "5s", "limit login: window changes from 15m to 5s: .*"},
		{"15m", "minute", "limit login: window changes from 15m to minute: .*"},
		{"15m", "5s, on_partition: open", "limit login: on_partition changes .*\nlimit login: window changes .*"},
		{"15m, sliding: true", "5s", "limit login: window changes from 15m to 5s: .*"},
		{"15m", "hour", ""},
		{"window: 15m, sliding: true", "refill_rate: 1", ""},
		{"pro", "plus", "plan pro is removed or renamed.*plan remove`"},
	} {
		old, next := mustStart(t, before, ""), mustStart(t, strings.ReplaceAll(before, c.from, c.to), "")
		got := strings.Join(DataWarnings(old.Limits, next.Limits), "\n")
		if !regexp.MustCompile("^" + c.want + "$").MatchString(got) {
			t.Errorf("%s to %s: %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

func TestParseRejectsASetThatIsTooLarge(t *testing.T) {
	seeds.SkipSlow(t)
	var text strings.Builder
	text.WriteString("limits:\n")
	for i := range 15 {
		fmt.Fprintf(&text, "  - {name: l%d, key: ip, capacity: 1, window: day, exempt: [%s]}\n", i, strings.Repeat("fe80::/64,", 3999))
	}
	if _, _, err := Parse("edge.yaml", []byte(text.String())); err == nil || !strings.Contains(err.Error(), "bytes (maximum 1048576)") {
		t.Error(err)
	}
}
