package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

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

func TestAnyCountsAndInFlightStart(t *testing.T) {
	const unsupported = "every request to limit a returns 501"
	longest := strings.Repeat("x", 57)
	type settings = crdt.Settings
	badCounts, badInFlight := settings{UnknownWords: unsupportedCounts}, settings{UnknownWords: unsupportedInFlight}
	for _, c := range []struct {
		settings string
		want     settings
		warning  string
	}{
		{"window: day, counts: Tokens", settings{Amount: "tokens"}, ""},
		{"window: day, counts: input-tokens", settings{Amount: "input-tokens"}, ""},
		{"window: day, counts: " + longest, settings{Amount: longest}, ""},
		{"window: day, counts: cost", settings{}, "consumes the cost of a request"},
		{"window: day, counts: Cost", settings{}, "consumes the cost of a request"},
		{"window: day, counts: null", settings{}, "empty, so it is ignored"},
		{"window: day, counts: x" + longest, badCounts, unsupported},
		{"window: 5h, counts: " + longest, settings{Amount: longest}, ""},
		{"window: day, counts: Input Tokens", badCounts, unsupported},
		{"window: day, counts: Org", badCounts, unsupported},
		{"window: day, counts: ttl", badCounts, unsupported},
		{"window: day, counts: 5", badCounts, unsupported},
		{"window: day, counts: [input, output]", badCounts, unsupported},
		{"in_flight: true, counts: tokens", badCounts, unsupported},
		{"in_flight: Yes", settings{InFlight: true}, ""},
		{"in_flight: 5", badInFlight, unsupported},
		{"in_flight: {most: 5}", badInFlight, unsupported},
		{"in_flight: false", badInFlight, unsupported},
		{"in_flight: false, counts: tokens", badInFlight, unsupported},
		{"in_flight: false, window: day", settings{}, ""},
	} {
		t.Run(c.settings, func(t *testing.T) {
			got := mustStart(t, "keys: {org: {header: X-Org}}\nlimits: [{name: a, capacity: 9, "+c.settings+"}]", c.warning)
			if !reflect.DeepEqual(got.Limits[0].Settings, c.want) {
				t.Errorf("got %+v, want %+v", got.Limits[0].Settings, c.want)
			}
		})
	}
}

func TestAnyPlanStarts(t *testing.T) {
	const limits = "limits: [{name: a, capacity: 9, window: day}, {name: all, key: global, capacity: 9, window: day}]\n"
	longest := strings.Repeat("x", 63)
	for _, c := range []struct{ plans, want, warning string }{
		{"Free Tier: {a: 5}", "a@Free Tier=5", ""},
		{"Pro: {a: 5}, pro: {a: 6}, für@alle: {}", "a@Pro=5 a@pro=6 @für@alle=1", ""},
		{"p: {a: plenty}", "@p=1", "This entry is ignored"},
		{"p: {a: null}", "a@p=9", "plans.p.a: empty"},
		{"p: {a: {}}", "a@p=9", "plans.p.a: empty"},
		{"p: null", "@p=1", "plans.p: empty"},
		{"p: {a: -1}", "@p=1", "This entry is ignored"},
		{"p: {a: {capacity: 5, window: week}}", "@p=1", "This entry is ignored"},
		{"p: {a: 5, all: 5}", "a@p=5", "This entry is ignored"},
		{longest + ": {a: 5}", "@" + longest + "=1", "This entry is ignored"},
		{longest + "x: {a: 5}, p: {a: 6}", "a@p=6", "This plan is ignored"},
		{`"": {a: 5}`, "", "This plan is ignored"},
		{`"a\nb": {a: 5}`, "", "This plan is ignored"},
	} {
		t.Run(c.plans, func(t *testing.T) {
			var got []string
			for _, d := range mustStart(t, limits+"plans: {"+c.plans+"}", c.warning).Limits[2:] {
				got = append(got, fmt.Sprint(d.Name, "=", d.Capacity.Whole()))
			}
			if got := strings.Join(got, " "); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
	t.Run("more than fit", func(t *testing.T) {
		text := limits + "plans:\n"
		for i := range crdt.MaxLimits + 100 {
			text += fmt.Sprintf("  p%d: {a: 5}\n", i)
		}
		if c := mustStart(t, text, "plans.p998: too many"); len(c.Limits) != crdt.MaxLimits {
			t.Errorf("%d definitions, want %d", len(c.Limits), crdt.MaxLimits)
		}
	})
}

const oneLimit = "limits: [{name: a, capacity: 9, window: day}]\n"

func TestEnvoyRulesMayDifferInWhiteSpaceAlone(t *testing.T) {
	c := mustStart(t, oneLimit+`envoy: {domains: {e: [
  {match: [{key: k, value: " v"}], limit: a},
  {match: [{key: k, value: "v "}], limit: a},
  {match: [{key: k, value: " "}], limit: a}]}}`, "")
	var got []string
	for _, rule := range c.Envoy["e"] {
		got = append(got, rule.Match[0].Value)
	}
	if want := []string{"v", "v ", " "}; !slices.Equal(got, want) {
		t.Errorf("values %q, want %q", got, want)
	}
}

func TestCommentMayContainZeroBytes(t *testing.T) {
	mustStart(t, oneLimit+"# \x00\n", "")
}

func TestLongNodeNameStartsIfAFlagReplacesIt(t *testing.T) {
	c := mustStart(t, oneLimit+"node: "+strings.Repeat("x", 65), "starts only if --node")
	if c.Check() == nil {
		t.Error("a name of 65 bytes passed Check")
	}
	c.Node = "edge-1"
	if err := c.Check(); err != nil {
		t.Error(err)
	}
}

func TestDamagedCertificateIsSkippedAtStartOnly(t *testing.T) {
	cert, key := selfSigned(t, "edge")
	other, _ := selfSigned(t, "other")
	damaged := strings.Replace(other, "-----END", "----END", 1)
	dir := t.TempDir()
	read := func(ca string) (Config, []string, error) {
		config := oneLimit + "tls: {cert: edge.pem, key: edge.key, client_ca: ca.pem}"
		for name, text := range map[string]string{"edge.yaml": config, "edge.pem": cert + damaged, "edge.key": key, "ca.pem": ca} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return Read(filepath.Join(dir, "edge.yaml"))
	}
	c, warnings, err := read(other + damaged)
	if err != nil || len(warnings) != 2 || !strings.Contains(warnings[1], ": warning: tls.client_ca: ") {
		t.Fatal(warnings, err)
	}
	if got := authorities(t, &c.TLS); got != 1 {
		t.Errorf("%d authorities, want 1", got)
	}
	if _, _, err := read(damaged); err == nil {
		t.Error("a file without a usable certificate was accepted")
	}
	if _, _, err := read(cert + other + damaged); err != nil {
		t.Fatal(err)
	}
	if c.TLS.check(time.Now()) == nil {
		t.Error("a running node accepts a file that was damaged after its start")
	}
}
