package envoyconv

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

func write(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func convertText(t *testing.T, text string) ([]byte, error) {
	t.Helper()
	out, _, err := Convert([]string{write(t, filepath.Join(t.TempDir(), "in.yaml"), text)}, Options{})
	return out, err
}

func TestOutputMatchesGoldenFileAndSchema(t *testing.T) {
	t.Chdir("testdata")
	got, _, err := Convert([]string{"shop.yaml"}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if os.Getenv("OPENCLAW_UPDATE") != "" {
		write(t, "shop.golden", string(got))
	}
	if want, _ := os.ReadFile("shop.golden"); !bytes.Equal(got, want) {
		t.Errorf("testdata/shop.golden is stale; run the test with OPENCLAW_UPDATE=1. Got:\n%s", got)
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(config.JSONSchema()))
	if err != nil {
		t.Fatal(err)
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("schema.json", document); err != nil {
		t.Fatal(err)
	}
	var value any
	if err := yaml.Unmarshal(got, &value); err != nil {
		t.Fatal(err)
	}
	if err := compiler.MustCompile("schema.json").Validate(value); err != nil {
		t.Error(err)
	}
}

func TestACredentialIsHashed(t *testing.T) {
	const limit = "rate_limit: {unit: day, requests_per_unit: 1}"
	for descriptor, want := range map[string]bool{
		"{key: api_key, " + limit + "}":                                   true,
		"{key: authorization, descriptors: [{key: path, " + limit + "}]}": true,
		"{key: api_key, value: demo, " + limit + "}":                      false,
		"{key: generic_key, " + limit + "}":                               false,
	} {
		got, err := convertText(t, "domain: d\ndescriptors: ["+descriptor+"]")
		if err != nil || bytes.Contains(got, []byte("hash: true")) != want {
			t.Errorf("%s: %v\n%s", descriptor, err, got)
		}
	}
}

func TestErrorsNameLineAndCause(t *testing.T) {
	seeds.SkipSlow(t)
	const head = "domain: d\ndescriptors:\n"
	limit := func(fields string) string { return head + "- key: k\n  rate_limit: {" + fields + "}" }
	numbered := func(n int, format string) (text string) {
		for i := range n {
			text += fmt.Sprintf(format, i)
		}
		return text
	}
	bomb := "a0: &a0 [x, x]\n"
	for i := range 30 {
		bomb += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	for _, c := range []struct{ text, want string }{
		{"", "found no config"},
		{"kind: Service", "found no config"},
		{"- a", ":1: the document must be a mapping"},
		{head + "\t- key: k", ":3: invalid YAML.*not tabs"},
		{"```yaml\n" + head, ":1: invalid YAML.*code fence"},
		{"descriptors: []", ":1: the domain is missing"},
		{head + "---\n" + head, `:4: duplicate domain "d".*--merge-domains`},
		{head + "7: x", ":3: the field name .* is not a string"},
		{head + "  key: k", ":3: descriptors must be a list"},
		{head + "- k", ":3: each item of descriptors must be a mapping"},
		{head + "- value: v", ":3: the descriptor's key is missing"},
		{head + "- key: k\n  valeu: v", ":4: unknown field .*did you mean value"},
		{head + "- key: a_b\n- {key: a, value: b}", ":4: duplicate descriptor.*:3"},
		{head + "- key: k*", ":3: .*only values can have wildcards"},
		{head + "- key: ' k'", ":3: .*white space"},
		{head + "- key: k\n  value: caf\xe9", ":4: value is not valid UTF-8"},
		{head + "- key: k\n  value: " + strings.Repeat("v", 256), ":4: value has 256 bytes"},
		{head + "- key: k\n  share_threshold: true", ":4: share_threshold requires"},
		{limit("unit: day") + "\n  quota_mode: true", ":5: quota_mode is not supported"},
		{limit("unit: day") + "\n  shadow_mode: maybe", ":5: shadow_mode must be true or false"},
		{limit("requests_per_unit: 1"), ":4: the unit is missing"},
		{limit("unit: fortnight"), ":4: invalid unit"},
		{limit("unit: day, unlimited: true"), ":4: an unlimited rate_limit cannot have a unit"},
		{limit("unit: day, requests_per_unit: -1"), ":4: requests_per_unit must be an integer"},
		{limit("unit: day, requests_per_unit: 4294967296"), ":4: requests_per_unit must be an integer"},
		{limit("unit: day, replaces: [{name: }]"), ":4: .*empty name"},
		{limit("unit: day, name: a, replaces: [{name: a}]"), ":4: .*this same limit"},
		{"kind: ConfigMap\ndata:\n  a.yaml: |\n    domain: d\n    descriptors:\n    - kye: k", ":6: unknown field"},
		{head + "- " + strings.Repeat("{key: k, descriptors: [", 17) + strings.Repeat("]}", 17), ":3: .*more than 16 levels"},
		{head + numbered(1001, "- key: k%d\n"), ":1003: .*more than 1000 rules"},
		{head + numbered(1000, "- {key: k%d, rate_limit: {unit: day}}\n"), ":1002: .*more than 1000 limits"},
		{head + numbered(400, "- {key: a%d, rate_limit: {unit: day, name: a}}\n- {key: b%[1]d, rate_limit: {unit: day, replaces: [{name: a}]}}\n"), "larger than 1 MiB"},
		{bomb, "more than 500000 values"},
		{"domain: d\ndescriptors: &a [{key: k, descriptors: *a}]", ":2: .*alias contains itself"},
		{strings.Repeat("[", 500_000), ":1: invalid YAML"},
		{strings.Repeat("#", 1<<20+1), "larger than 1 MiB"},
	} {
		if out, err := convertText(t, c.text); err == nil || out != nil || !regexp.MustCompile(`in\.yaml.*`+c.want).MatchString(err.Error()) {
			t.Errorf("%.100q: got %.300v, want %s", c.text, err, c.want)
		}
	}
}

func TestDirectoriesAndMergedDomains(t *testing.T) {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "a.yaml"), "\ufeff# caf\xe9\r\ndomain: d\r\ndescriptors: [{key: a}]\r\n")
	write(t, filepath.Join(dir, "more", "b.json"), `{"kind":"List","items":[{"kind":"ConfigMap","data":{"b":"domain: d\ndescriptors: [{key: b}]"}}]}`)
	write(t, filepath.Join(dir, "..data", "a.yaml"), "domain: d\ndescriptors: [{key: a}]")
	write(t, filepath.Join(dir, "README"), "text")
	out, warnings, err := Convert([]string{dir}, Options{MergeDomains: true})
	if err != nil || !bytes.Contains(out, []byte("{key: a}")) || !bytes.Contains(out, []byte("{key: b}")) {
		t.Errorf("%v\n%s", err, out)
	}
	if len(warnings) != 1 || !strings.Contains(warnings[0], "README: warning: skipped") {
		t.Errorf("warnings: %q", warnings)
	}
}

// tree is a descriptor of envoyproxy/ratelimit. Its limit is identified by the number of requests.
type tree struct {
	Key         string         `json:"key"`
	Value       string         `json:"value"`
	Limit       map[string]any `json:"rate_limit"`
	Descriptors []tree         `json:"descriptors"`
}

var treeValues = []string{"", "", "a", "ab", "b", "a*", "*b", "a*b", "*a*", "ab*", "*"}

func randomTrees(r *rand.Rand, depth int, limits *int) (all []tree) {
	for range r.IntN(2 + 2*depth) {
		n := tree{Key: []string{"k", "k", "l"}[r.IntN(3)], Value: treeValues[r.IntN(len(treeValues))]}
		if slices.ContainsFunc(all, func(o tree) bool { return o.Key == n.Key && o.Value == n.Value }) {
			continue
		}
		*limits++
		if r.IntN(3) > 0 {
			n.Limit = map[string]any{"unit": "day", "requests_per_unit": *limits}
		}
		if depth > 1 {
			n.Descriptors = randomTrees(r, depth-1, limits)
		}
		all = append(all, n)
	}
	return all
}

// lookUp is a reference implementation of the lookup in envoyproxy/ratelimit. It returns the
// matching limit's number of requests, or 0.
func lookUp(level []tree, entries []config.EnvoyEntry) int {
	e := entries[0]
	for _, fits := range []func(value string) bool{
		func(value string) bool { return value != "" && value == e.Value },
		func(value string) bool { ok, _ := filepath.Match(value, e.Value); return ok && value != "" },
		func(value string) bool { return value == "" },
	} {
		if i := slices.IndexFunc(level, func(n tree) bool { return n.Key == e.Key && fits(n.Value) }); i >= 0 {
			if len(entries) > 1 {
				return lookUp(level[i].Descriptors, entries[1:])
			}
			requests, _ := level[i].Limit["requests_per_unit"].(int)
			return requests
		}
	}
	return 0
}

func firstMatch(c *config.Config, entries []config.EnvoyEntry) int {
	for _, r := range c.Envoy["d"] {
		compared := entries
		if r.Prefix {
			compared = entries[:min(len(entries), len(r.Match))]
		}
		if slices.EqualFunc(r.Match, compared, func(m, e config.EnvoyEntry) bool { return m.Key == e.Key && m.Accepts(e.Value) }) {
			if i := slices.IndexFunc(c.Limits, func(d crdt.Definition) bool { return d.Name == r.Limit }); i >= 0 {
				return int(c.Limits[i].Capacity.Whole())
			}
			break
		}
	}
	return 0
}

// This test covers wildcards inside a value, which the version of envoyproxy/ratelimit in
// testnet/envoy does not support.
func TestRulesChooseTheSameLimitAsTheTree(t *testing.T) {
	tier.Full(t)
	seeds.SkipSlow(t)
	values := append([]string{"ba", "aab", "c"}, treeValues...)
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		trees := randomTrees(r, 3, new(int))
		text, _ := json.Marshal(map[string]any{"domain": "d", "descriptors": trees})
		out, err := convertText(t, string(text))
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		c, _, _ := config.Parse("out.yaml", out)
		for range 2000 {
			entries := make([]config.EnvoyEntry, 1+r.IntN(4))
			for i := range entries {
				entries[i] = config.EnvoyEntry{Key: []string{"k", "k", "l"}[r.IntN(3)], Value: values[r.IntN(len(values))]}
			}
			if got, want := firstMatch(&c, entries), lookUp(trees, entries); got != want {
				t.Fatalf("seed %d, %v: limit %d, want %d\n%s\n%s", seed, entries, got, want, text, out)
			}
		}
	}
}

func FuzzOutputIsValid(f *testing.F) {
	text, err := os.ReadFile("testdata/shop.yaml")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(string(text))
	f.Fuzz(func(t *testing.T, text string) {
		if out, err := convertText(t, text); err == nil {
			if _, warnings, err := config.Parse("out.yaml", out); err != nil || len(warnings) > 0 {
				t.Errorf("%v %v\n%s", warnings, err, out)
			}
		}
	})
}
