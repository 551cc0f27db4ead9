package config

import (
	"reflect"
	"strings"
	"testing"

	"github.com/openclaw/edge/crdt"
)

func withBan(settings string) string {
	return "groups: {site: [a, ban]}\nlimits:\n- {name: a, key: ip, capacity: 9, window: day}\n- {name: b, key: ip, capacity: 9, window: day}\n" +
		"- {name: ban, key: ip, " + settings + "}"
}

func TestMistakesInCountWhen(t *testing.T) {
	const usual, missing = "capacity: 5, window: day, count_when: ", ", count_when: {status: 404}"
	for settings, want := range map[string]string{
		usual + "{path: /login, method: POST, status: [401, 4XX, '500']}": "",
		usual + "{denied_by: a}":                 "",
		usual + "{ip: 10.0.0.0/8}":               "",
		usual:                                    "count_when: empty",
		usual + "{}":                             "count_when: empty",
		usual + "404":                            "expected a mapping",
		usual + "[{status: 404}]":                "expected a mapping",
		usual + "{status: }":                     "count_when.status",
		usual + "{stauts: 404}":                  "did you mean status",
		usual + "{status: 429}":                  "use denied_by",
		usual + "{status: 400-499}":              "such as `4xx`",
		usual + "{status: 404, denied_by: a}":    "use one limit for denied_by",
		usual + "{denied_by: aa}":                `unknown limit "aa"`,
		usual + "{denied_by: b}":                 "put both limits in one group",
		usual + "{denied_by: ban}":               "bans must not feed each other",
		usual + "{claim: sub}":                   "add a jwt section",
		"capacity: 0" + missing:                  "would ban everybody",
		"capacity: 5, in_flight: true" + missing: "with in_flight",

		"capacity: 5, window: day, strict: true" + missing:                             "with strict",
		"capacity: 5, window: day, counts: tokens" + missing:                           "with counts",
		"capacity: 5, window: day, then: b" + missing:                                  "ban has count_when",
		"capacity: 5, refill_rate: 1, sized_by: caller" + missing:                      "with sized_by",
		"capacity: 5, refill_rate: 1, backup: {capacity: 1, refill_rate: 1}" + missing: "with backup",
	} {
		got := strings.Join(diagnostics(withBan(settings)), "\n")
		if !strings.Contains(got, want) || (got == "") != (want == "") || strings.Contains(got, "\n") {
			t.Errorf("%s\ngets %q, want %q", settings, got, want)
		}
	}
}

func TestABanByStatusCannotHaveAKeyCalledStatus(t *testing.T) {
	text := strings.Replace(withBan("capacity: 5, window: day, count_when: {status: 404}"), "key: ip", "key: {query: status}", 1)
	if got := strings.Join(diagnostics(text), "\n"); !strings.Contains(got, "give that key another name") {
		t.Errorf("got %q", got)
	}
}

func TestCountWhenIsReplicatedOnlyToNodesThatKnowIt(t *testing.T) {
	for _, setting := range []string{"{status: 404}", "{denied_by: a, path: /a, ip: 10.0.0.0/8}", "{header: X-A}"} {
		c, _, err := Parse("", []byte(withBan("capacity: 5, window: day, count_when: "+setting)))
		if err != nil {
			t.Fatal(err)
		}
		set, _ := crdt.NewSet(0, 1, c.Limits)
		decoded, err := crdt.DecodeSet(set.Bytes())
		if err != nil || !reflect.DeepEqual(decoded.Find("ban").CountWhen, set.Find("ban").CountWhen) {
			t.Errorf("%s: changed on the way to a peer (error: %v)", setting, err)
		}
	}
}

func TestALockoutBehindATighterLimitGetsAWarning(t *testing.T) {
	for _, test := range []struct {
		throttle, ban string
		never         bool
	}{
		{"capacity: 5, window: day", "capacity: 20, window: day", true},
		{"capacity: 5, window: month", "capacity: 6, window: month", true},
		{"capacity: 5, window: 20s", "capacity: 20, window: minute", true},
		{"capacity: 5, window: minute, sliding: true", "capacity: 51, window: 10m, sliding: true", true},
		{"capacity: 10, refill_rate: 1", "capacity: 100, window: minute", true},
		{"capacity: 10, refill_rate: 1", "capacity: 100, refill_rate: 1", true},
		{"capacity: 10, window: minute", "capacity: 100, refill_rate: 1", true},

		{"capacity: 20, window: day", "capacity: 20, window: day", false},
		{"capacity: 5, window: minute", "capacity: 20, window: hour", false},
		{"capacity: 5, window: minute", "capacity: 8, window: minute, sliding: true", false},
		{"capacity: 10, refill_rate: 2", "capacity: 100, refill_rate: 1", false},
		{"capacity: 5, window: day", "capacity: 20, window: lifetime", false},
		{"capacity: 5, window: day, shadow: true", "capacity: 20, window: day", false},
		{"capacity: 5, window: day, when: {path: /login}", "capacity: 20, window: day", false},
		{"capacity: 5, window: day", "capacity: 20, window: day, count_when: {denied_by: throttle}", false},
	} {
		got := strings.Join(diagnostics("groups: {site: [throttle, ban]}\nlimits: [{name: throttle, key: ip, "+test.throttle+"}, {name: ban, key: ip, lockout: 1h, "+test.ban+"}]"), "\n")
		if strings.Contains(got, "warning: limits[1].lockout: never starts") != test.never || !test.never && got != "" {
			t.Errorf("%s beside %s: %q", test.ban, test.throttle, got)
		}
	}
}

func TestSlipsInABanAreOnlyWarnings(t *testing.T) {
	const ban = "\nlimits: [{name: a, capacity: 9, window: day}, {name: ban, capacity: 1, window: day, "
	for _, test := range []struct{ text, want string }{
		{"groups: {site: [a]}" + ban + "count_when: {status: 404}}]", "is in no group"},
		{"trusted_proxies: []" + ban + "key: ip, count_when: {status: 404}}]", "lacks loopback"},
		{"trusted_proxies: ['::1']\nkeys: {net: {ip: true, ipv4_prefix: 24}}" + ban + "key: [net, {host: true}], count_when: {status: 404}}]", "lacks loopback"},

		{ban + "key: ip, lockout: [1m, 1H30M], count_when: {path: ['/a,b', '/my file', '/a,%20b']}}]", ""},
		{"trusted_proxies: [127.0.0.0/8]" + ban + "key: ip, count_when: {status: 404}}]", ""},
		{"trusted_proxies: [10.0.0.0/8]" + ban + "key: {header: X-User}, count_when: {status: 404}}]", ""},
		{"trusted_proxies: [10.0.0.0/8]" + ban + "key: ip}]", ""},
	} {
		_, warnings, err := Parse("edge.yaml", []byte(test.text))
		if err != nil {
			t.Errorf("%s\nis rejected: %v", test.text, err)
		}
		got := strings.Join(warnings, "\n")
		if !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%s\ngets %q, want %q", test.text, got, test.want)
		}
	}
}

func TestCertainMistakesInABanAreErrors(t *testing.T) {
	for settings, want := range map[string]string{
		"count_when: {path: '/a.php, b.php; /c'}": "`[/a.php, /b.php, /c]`",
		"count_when: {path: '/a|/b'}":             "^(/a|/b)$",
		"count_when: {path: {matches: ^a}}":       "starts with a slash",
		"count_when: {status: 404}, key: global":  "ban everybody",
		"lockout: 6M":                             "means minutes",
	} {
		_, _, err := Parse("", []byte("limits: [{name: ban, capacity: 1, window: day, "+settings+"}]"))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", settings, err, want)
		}
	}
}

func TestPathsWithoutBracketsInBracesGetAHint(t *testing.T) {
	got := diagnostics(withBan("capacity: 5, window: day, count_when: {path: /a.php, /b.php}"))
	if len(got) != 1 || !strings.Contains(got[0], "enclose several paths in [ ]") {
		t.Errorf("got %q", got)
	}
}
