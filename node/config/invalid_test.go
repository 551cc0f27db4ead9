package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/openclaw/edge/crdt"
)

// mustStart parses a config that has to be accepted, and checks that it gets exactly one warning
// that contains warning, or none for "".
func mustStart(t *testing.T, text, warning string) Config {
	t.Helper()
	c, warnings, err := Parse("edge.yaml", []byte(text))
	if err == nil {
		_, err = crdt.NewSet(0, 1, c.Limits)
	}
	if err != nil {
		t.Fatal(err)
	}
	if len(warnings) != min(len(warning), 1) || !strings.Contains(strings.Join(warnings, ""), warning) {
		t.Errorf("warnings %q, want %q", warnings, warning)
	}
	return c
}

// mustFail checks that a config gets exactly one error, which contains want.
func mustFail(t *testing.T, text, want string) {
	t.Helper()
	_, _, err := Parse("edge.yaml", []byte(text))
	if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "\n") {
		t.Errorf("got the error %q, want one line with %q", got, want)
	}
}

func TestCountsAndInFlightAreValidOrAnError(t *testing.T) {
	file := func(settings string) string {
		return "keys: {org: {header: X-Org}}\nlimits: [{name: a, capacity: 9, " + settings + "}]"
	}
	longest := strings.Repeat("x", 57)
	for settings, want := range map[string]crdt.Settings{
		"window: day, counts: Tokens":       {Amount: "tokens"},
		"window: day, counts: input-tokens": {Amount: "input-tokens"},
		"window: day, counts: " + longest:   {Amount: longest},
		"window: 5h, counts: " + longest:    {Amount: longest},
		"in_flight: Yes":                    {InFlight: true},
		"in_flight: false, window: day":     {},
	} {
		if got := mustStart(t, file(settings), "").Limits[0].Settings; !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", settings, got, want)
		}
	}
	for settings, want := range map[string]string{
		"window: day, counts: cost":            "consumes the cost of a request",
		"window: day, counts: Cost":            "consumes the cost of a request",
		"window: day, counts: null":            "counts: empty",
		"window: day, counts: x" + longest:     "invalid unit name",
		"window: day, counts: Input Tokens":    "invalid unit name",
		"window: day, counts: Org":             "use another name",
		"window: day, counts: ttl":             "use another name",
		"window: day, counts: 5":               "counts: expected a string",
		"window: day, counts: [input, output]": "counts: expected a single value",
		"window: day, counts: {input: 1}":      "weighted units",
		"window: day, key: null":               "key: empty",
		"in_flight: true, counts: tokens":      "does not apply to a concurrency limit",
		"in_flight: 5":                         "invalid boolean",
		"in_flight: {most: 5}":                 "in_flight: expected a single value",
		"in_flight: false":                     "use `in_flight: true`",
		"in_flight: false, counts: tokens":     "use `in_flight: true`",
	} {
		mustFail(t, file(settings), want)
	}
}

func TestPlansAreValidOrAnError(t *testing.T) {
	const limits = "limits: [{name: a, capacity: 9, window: day}, {name: all, key: global, capacity: 9, window: day}]\n"
	for plans, want := range map[string]string{
		"Free Tier: {a: 5}":                      "a@Free Tier=5",
		"Pro: {a: 5}, pro: {a: 6}, für@alle: {}": "a@Pro=5 a@pro=6 @für@alle=1",
	} {
		var got []string
		for _, d := range mustStart(t, limits+"plans: {"+plans+"}", "").Limits[2:] {
			got = append(got, fmt.Sprint(d.Name, "=", d.Capacity.Whole()))
		}
		if got := strings.Join(got, " "); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	longest := strings.Repeat("x", 63)
	for plans, want := range map[string]string{
		"p: {a: plenty}":                      "plans.p.a: invalid value",
		"p: {a: null}":                        "plans.p.a: empty",
		"p: {a: {}}":                          "plans.p.a: empty",
		"p: null":                             "plans.p: empty",
		"p: {a: -1}":                          "plans.p.a: invalid value",
		"p: {a: {capacity: 5, window: week}}": "unknown field",
		"p: {a: 5, all: 5}":                   "cannot override a global limit",
		longest + ": {a: 5}":                  "shorten them",
		longest + "x: {a: 5}, p: {a: 6}":      "plans: invalid name",
		`"": {a: 5}`:                          "plans: invalid name",
		`"a\nb": {a: 5}`:                      "plans: invalid name",
	} {
		mustFail(t, limits+"plans: {"+plans+"}", want)
	}
	text := limits + "plans:\n"
	mustFail(t, text, "plans: empty")
	for i := range crdt.MaxLimits + 100 {
		text += fmt.Sprintf("  p%d: {a: 5}\n", i)
	}
	mustFail(t, text, "plans.p998: too many")
}

func TestOneReadReportsEveryError(t *testing.T) {
	const count = 100
	text := "compatibility_level: 1\ntls: {cert: none.pem, key: none.key}\nlimits:\n"
	for i := range count {
		text += fmt.Sprintf("- {name: a%d, capacity: 9, window: day, counts: two words}\n", i)
	}
	path := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	_, _, err := Read(path)
	if got := fmt.Sprint(err); strings.Count(got, "invalid unit name") != count || !strings.Contains(got, "changelog") || !strings.Contains(got, "tls.cert") {
		t.Errorf("some errors are missing in\n%s", got)
	}
}

const oneLimit = "limits: [{name: a, capacity: 9, window: day}]\n"

func TestEnvoyRulesDifferInWhiteSpaceOnlyAsPatterns(t *testing.T) {
	rules := func(entry string) string {
		return oneLimit + `envoy: {domains: {e: [{match: [{key: k, value: v}], limit: a}, {match: [{key: k, ` + entry + `}], limit: a}]}}`
	}
	mustFail(t, rules(`value: "v "`), "unreachable")
	mustFail(t, rules(`value: " "`), "match[0].value")
	mustStart(t, rules(`pattern: "v "`), "")
}

func TestCommentMayContainZeroBytes(t *testing.T) {
	mustStart(t, oneLimit+"# \x00\n", "")
}

func TestALongNodeNameIsAnError(t *testing.T) {
	mustFail(t, oneLimit+"node: "+strings.Repeat("x", 65), labelHelp)
}

func TestADamagedCertificateIsAnError(t *testing.T) {
	cert, key := selfSigned(t, "edge")
	other, _ := selfSigned(t, "other")
	damaged := strings.Replace(other, "-----END", "----END", 1)
	dir := t.TempDir()
	config := oneLimit + "tls: {cert: edge.pem, key: edge.key, client_ca: ca.pem}"
	for name, text := range map[string]string{"edge.yaml": config, "edge.pem": cert + damaged, "edge.key": key, "ca.pem": other + damaged} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	_, _, err := Read(filepath.Join(dir, "edge.yaml"))
	if got := fmt.Sprint(err); !strings.Contains(got, "edge.pem is damaged") || !strings.Contains(got, "ca.pem is damaged") {
		t.Errorf("got the error %s", got)
	}
}
