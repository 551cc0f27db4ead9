package config

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

func TestChainErrorsNameTheLineAndTheReason(t *testing.T) {
	// The limits are named a, b, c and so on, and start on line 3.
	for _, c := range []struct{ limits, group, want string }{
		{"DAY, then: b | DAY, then: c | DAY, then: d | window: 1m, strict: true", "a", "<nil>"},
		{"DAY, then: c | DAY, then: c | DAY", "a", "<nil>"},
		{"DAY, then: b, key: ip, exempt: 10.0.0.0/8, when: {method: GET} | DAY, key: ip", "a", "<nil>"},
		{"DAY, then: b, counts: tokens | DAY, counts: Tokens", "a", "<nil>"},
		{"DAY | DAY, then: g", "a", `:4:.*limits\[1\].then: unknown limit "g"`},
		{"DAY | DAY, then: b", "a", ":4:.*b -> b is a cycle"},
		{"DAY, then: b | DAY, then: a", "a", ":3:.*a -> b -> a is a cycle"},
		{"DAY | DAY, then: a | DAY, then: b | DAY, then: c | DAY, then: d", "a", ":7:.*has 5 quotas"},
		{"DAY, then: b | DAY, key: ip", "a", ":3:.*different keys"},
		{"DAY, then: b | DAY, counts: tokens", "a", ":3:.*a counts requests, but b counts tokens"},
		{"DAY, then: b | window: 59s", "a", ":3:.*at least a minute"},
		{"refill_rate: 1, then: b | DAY", "a", ":3:.*a is not a quota"},
		{"DAY, then: b | DAY, sliding: true", "a", ":3:.*b has a sliding window"},
		{"DAY, sliding: true, then: b | DAY", "a", ":3:.*a has a sliding window"},
		{"DAY, then: b | in_flight: true", "a", ":3:.*b is not a quota"},
		{"DAY, then: b, lockout: 1m | DAY", "a", ":3:.*a has a lockout"},
		{"DAY, then: b | DAY, shadow: true", "a", ":3:.*b has shadow mode"},
		{"DAY, then: b | refill_rate: 1, sized_by: caller", "a", ":3:.*b has sized_by"},
		{"DAY, then: b | refill_rate: 1, backup: {capacity: 1, refill_rate: 1}", "a", ":3:.*b has a backup"},
		{"DAY, then: b | DAY, unless: {method: GET}", "a", ":3:.*b has conditions"},
		{"DAY, then: b, key: ip | DAY, key: ip, exempt: 10.0.0.0/8", "a", ":3:.*b has exemptions"},
		{"DAY, then: b | DAY", "a, b", ":1:.*groups.g: reaches the quota b twice"},
		{"DAY, then: c | DAY, then: c | DAY", "a, b", ":1:.*reaches the quota c twice, through a and b"},
	} {
		lines := []string{"groups: {g: [" + c.group + "]}", "limits:"}
		for i, l := range strings.Split(strings.ReplaceAll(c.limits, "DAY", "window: day"), "|") {
			lines = append(lines, fmt.Sprintf("  - {name: %c, capacity: 5, %s}", 'a'+i, l))
		}
		_, _, err := Parse("edge.yaml", []byte(strings.Join(lines, "\n")+"\nplans: {pro: {a: 9}}"))
		if !regexp.MustCompile(c.want).MatchString(fmt.Sprint(err)) {
			t.Errorf("%s: got %v, want %s", c.limits, err, c.want)
		}
	}
}
