package config

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

func FuzzWildcardsMatchLikeARegexp(f *testing.F) {
	for _, pattern := range []string{"*", "a", "a*", "*a", "a*a", "a**b", "*ab*ab", "/api/*/x*"} {
		for _, value := range []string{"", "a", "aa", "ab", "aba", "abab", "b", "*", "/api/1/2/x"} {
			f.Add(pattern, value)
		}
	}
	f.Add(strings.Repeat("*a", 120)+"b", strings.Repeat("a", 5000))
	f.Fuzz(func(t *testing.T, pattern, value string) {
		re, err := regexp.Compile(`(?s)^` + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*") + `$`)
		if err == nil && utf8.ValidString(value) && matchWildcards(pattern, value) != re.MatchString(value) {
			t.Errorf("%q, %q: want %v", pattern, value, re.MatchString(value))
		}
	})
}

func TestEnvoyRuleWarnsOfMissingEntries(t *testing.T) {
	for _, c := range []struct{ limit, headers, want string }{
		{"key: ip, when: {header: X-Tier}", "Other", "headers: [x-tier]"},
		{"key: ip, unless: {cookie: session}", "Other", "headers: [cookie]"},
		{"key: {header: X-User-ID}", "Other", "headers: [X-User-Id]"},
		{"key: {cookie: session, hash: true}", "Cookie", "{key: session}"},
		{"key: {query: page}", "Other", "{key: page}"},
		{"key: {header: X-User-ID}, when: {header: X-Tier}", "x-user-id, X-TIER", ""},
		{"key: ip, when: {path: /login}", "Other", ""},
	} {
		_, warnings, err := Parse("edge.yaml", []byte("limits: [{name: a, capacity: 1, window: day, "+c.limit+"}]\ngroups: {g: [a]}\n"+
			"envoy: {domains: {d: [{match: [{key: remote_address}], prefix: true, limit: g, headers: ["+c.headers+"]}]}}"))
		if got := strings.Join(warnings, "\n"); err != nil || strings.Contains(got, "envoy.domains") != (c.want != "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, %v, want %q", c.limit, got, err, c.want)
		}
	}
}

func TestEnvoyRuleErrors(t *testing.T) {
	const general = "{match: [{key: k}], limit: a}"
	for _, c := range []struct{ rules, want string }{
		{`{match: [{key: k, pattern: "a*"}], limit: a}, {match: [{key: k, value: ab}], limit: a}`, "unreachable"},
		{`{match: [{key: k, pattern: "a*"}], limit: a}, {match: [{key: k, pattern: "a*b*"}], limit: a}`, "unreachable"},
		{`{match: [{key: k, pattern: "*"}], limit: a}, ` + general, "unreachable"},
		{`{match: [{key: k}], prefix: true, exempt: true}, {match: [{key: k}, {key: l}], limit: a}`, "unreachable"},
		{general + `, {match: [{key: k}], prefix: true, exempt: true}`, ""},
		{`{match: [{key: k, value: "a*"}], limit: a}, {match: [{key: k, pattern: "a*"}], limit: a}, ` + general, ""},
		{`{match: [{key: k, pattern: "a*b"}], limit: a}, {match: [{key: k, pattern: "a*"}], limit: a}`, ""},
		{`{match: [{key: k, pattern: "a*", value: a}], limit: a}`, "only one of value and pattern"},
		{`{match: [{key: k, pattern: ""}], limit: a}`, "pattern: must be 1 to 255"},
		{`{match: [{key: k, shared: true}], limit: a}`, "only to an entry with a pattern"},
		{`{match: [{key: k}], limit: a, exempt: true}`, "only one of limit, exempt and unlimited"},
		{`{match: [{key: k}], unlimited: true, exempt: true}`, "only one of limit, exempt and unlimited"},
		{`{match: [{key: k}], headers: X-Tier, limit: a}`, "add `prefix: true`"},
		{`{match: [{key: k}], prefix: true, headers: "A, B", limit: a}`, "not a header name"},
		{`{match: [{key: k}], exempt: false}`, "limit: missing"},
		{`{match: [{key: k}], exempt: true, charge: true}`, "only to a rule with a limit"},
		{`{match: [{key: k}], limit: a, replaces: a}`, "its own limit"},
		{`{match: [{key: k}], exempt: true, replaces: a}`, "no rule of this domain applies"},
		{`{match: [{key: l}], exempt: true, replaces: a}, ` + general, ""},
	} {
		_, _, err := Parse("edge.yaml", []byte(oneLimit+"envoy: {domains: {d: ["+c.rules+"]}}"))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.rules, err, c.want)
		}
	}
	for shadow, isRejected := range map[string]bool{"false": true, "true": false} {
		_, _, err := Parse("", []byte("limits: [{name: a, capacity: 1, in_flight: true, shadow: "+shadow+"}]\nenvoy: {domains: {d: ["+general+"]}}"))
		if (err != nil) != isRejected {
			t.Errorf("a concurrency limit with shadow: %s: %v", shadow, err)
		}
	}
	if _, _, err := Parse("edge.yaml", []byte(oneLimit+"envoy: {overrides: a}")); err == nil || !strings.Contains(err.Error(), "sized_by: caller") {
		t.Errorf("overrides with a fixed limit: %v", err)
	}
}
