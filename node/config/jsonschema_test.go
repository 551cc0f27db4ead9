package config

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/rogpeppe/go-internal/txtar"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

func compiledSchema(t *testing.T) *jsonschema.Schema {
	t.Helper()
	doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(JSONSchema()))
	if err != nil {
		t.Fatal(err)
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("edge.schema.json", doc); err != nil {
		t.Fatal(err)
	}
	schema, err := compiler.Compile("edge.schema.json") // also validates it against the metaschema
	if err != nil {
		t.Fatal(err)
	}
	return schema
}

// bareAddress matches an unquoted HOST:PORT in a flow sequence. It is a string in YAML, but this
// parser decodes it as a mapping.
var bareAddress = regexp.MustCompile(`(\[|, )([\w.-]+:\d+)`)

func decodeYAML(t *testing.T, text string) (doc any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(bareAddress.ReplaceAllString(text, `$1"$2"`)), &doc); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return doc
}

func TestConfigsInTheRepositoryMatchTheSchema(t *testing.T) {
	configs := map[string]string{"wholeFile": wholeFile}
	for _, pattern := range []string{"node/testdata/*.yaml", "cmd/openclaw-edge/deploy/package/edge.yaml", "testnet/release/testdata/*/*/config.yaml"} {
		paths, _ := filepath.Glob("../../" + pattern)
		if len(paths) == 0 {
			t.Errorf("no file matches %s", pattern)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			configs[path] = string(text)
		}
	}
	archive, err := txtar.ParseFile("testdata/config.txtar")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range archive.Files {
		if _, warnings, err := Parse("", f.Data); err == nil && len(warnings) == 0 {
			configs[f.Name] = string(f.Data)
		}
	}
	schema := compiledSchema(t)
	for name, text := range configs {
		if err := schema.Validate(decodeYAML(t, text)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSchemaAndReaderAgreeOnValues(t *testing.T) {
	schema := compiledSchema(t)
	for _, c := range []struct {
		form           string // a config in which ? stands for the value
		valid, invalid []string
	}{
		{"limits: ?", nil, []string{"[]", "null", "{name: a}", "[{name: a, window: day}]"}},
		{"limits: [{name: a, window: day, capacity: ?}]", []string{"1", `"100"`, "1_000_000", "5e+06", "10k", "1000000000000", "0", "unlimited"}, []string{"-1", "1.5", "ten", "true", "null", "1000000000001"}},
		{"limits: [{name: a, capacity: 900, refill_rate: ?}]", []string{"10", "0.5", `"10"`, "1.25E+01", "6e2/m", "600/m", "10r/s", "1000 / hours", "5/15m", "5 per 15 minutes"}, []string{"0", "-1", "fast", "1/y", "1000001"}},
		{"limits: [{name: a, capacity: 9, window: ?}]", []string{"day", "Month", "lifetime", "5h", "5 Hours", "31d", "90m", "second"}, []string{"daily", "500ms", "5"}},
		{"limits: [{name: a, capacity: 9, window: day, warn_at: ?}]", []string{"80%", "80 %", "100%", "0.8", `"0.8"`, "[80%, 0.95]"}, []string{"80", "1", "0%", "101%", "[]", "[1%, 2%, 3%, 4%, 5%, 6%]"}},
		{"limits: [{name: a, capacity: 9, window: day, key: ?}]", []string{"ip", "{ip: true}", "[ip, {path: 2}]", `{header: A, hash: "true"}`}, []string{"[]", "7", "{path: 17}", "[ip, {path: 1}, {path: 2}, {path: 3}]"}},
		{"limits: [{name: a, capacity: 9, window: day, key: ip, exempt: ?}]", []string{"10.0.0.0/8", "[10.0.0.0/8]", "[]"}, []string{"7"}},
		{"limits: [{name: a, capacity: 9, window: day, on_partition: ?}]", []string{"share", "Open"}, []string{"maybe", "opened"}},
		{"limits: [{name: a, capacity: 9, window: day, when: {path: ?}}]", []string{"/a", "{matches: a}", "{matches: [a, b]}", "[/a, {matches: b}]"}, []string{"{}", "{match: a}", "{matches: []}", "{matches: 1}"}},
		{"limits: [{name: a, capacity: 9, window: day, when: {query: ?}}]", []string{"a", "[a, b]", "{a: b}", "{a: [b, {matches: c}]}"}, []string{"1", "{a: {b: c}}", "[{matches: a}]"}},
		{oneLimit + "keys: {k: ?}", []string{"{header: A}"}, []string{"ip", "[{ip: true}]"}},
		{oneLimit + "groups: {g: ?}", []string{"[a]"}, []string{"a", "[]"}},
		{oneLimit + "plans: {p: ?}", []string{"{}", "{a: 5}", "{a: 5k}", "{a: {capacity: 5}}", "{a: 0}", "{a: unlimited}"}, []string{"5", "{a: lots}"}},
		{oneLimit + "legacy_headers: ?", []string{"true", `"False"`}, []string{"1", "maybe"}},
		{oneLimit + "gossip: ?", []string{"null", "{}", "{lease: 1m30s}", "{lease: 1.5s}", "{join: null}"}, []string{"[]", "{lease: 3}", "{lease: 1y}"}},
		{oneLimit + "tls: ?", []string{"null", "{cert: a, key: b}"}, []string{"{cert: a}"}},
	} {
		for _, value := range slices.Concat(c.valid, c.invalid) {
			text, want := strings.Replace(c.form, "?", value, 1), slices.Contains(c.valid, value)
			if err := schema.Validate(decodeYAML(t, text)); (err == nil) != want {
				t.Errorf("%s: the schema returns %v, want valid=%v", text, err, want)
			}
			if _, warnings, err := Parse("", []byte(text)); (err == nil && len(warnings) == 0) != want {
				t.Errorf("%s: the reader returns %v %q, want valid=%v", text, err, warnings, want)
			}
		}
	}
}

func TestSchemaRejectsMisspelledSettings(t *testing.T) {
	schema := compiledSchema(t)
	file := "networks: {bots: {file: a}}" + strings.Replace(wholeFile, "cluster: false}", "cluster: false, tls: {ca: a}}", 1)
	doc := decodeYAML(t, strings.Replace(file, "limits:\n", "limits:\n  - {name: ban, capacity: 1, window: day, count_when: {status: [404, 5xx]}}\n", 1)+"keys: {org: {ip: true}}\nplans: {pro: {per-user: {capacity: 5}}}\nwebhook: {url: u, secret_env: S}\njwt: {secret_env: S}\n")
	if err := schema.Validate(doc); err != nil {
		t.Fatal(err)
	}
	visited := map[reflect.Type]bool{}
	var misspell func(value any, typ reflect.Type)
	misspell = func(value any, typ reflect.Type) {
		list, isList := value.([]any)
		fields, isObject := value.(map[string]any)
		switch {
		case isList && typ != reflect.TypeFor[headerSchema]():
			for _, item := range list {
				misspell(item, elemType(typ))
			}
		case !isObject, typ == reflect.TypeFor[headerSchema]():
		case isMapping(typ):
			misspell(slices.Collect(maps.Values(fields)), typ)
		case isOneOrMore(typ):
			misspell(value, elemType(typ))
		default:
			visited[typ] = true
			for _, s := range settingsOf(typ) {
				fields[s.name+"x"] = fields[s.name]
				if schema.Validate(doc) == nil {
					t.Errorf("%v: %sx is accepted", typ, s.name)
				}
				delete(fields, s.name+"x")
				misspell(fields[s.name], valueType(s.Type))
			}
		}
	}
	misspell(doc, reflect.TypeFor[fileSchema]())
	for _, s := range allSettings() {
		if !visited[s.parent] {
			t.Errorf("%s is not covered: add its section to wholeFile", s.path)
		}
	}
}

// placedSetting is a setting at one place in the file.
type placedSetting struct {
	setting
	path   string // such as limits[].backup.capacity or keys.NAME.header
	parent reflect.Type
	apply  string
}

// allSettings returns all settings, each followed by those nested in it.
func allSettings() []placedSetting { return settingsUnder(reflect.TypeFor[fileSchema](), "", "") }

func settingsUnder(t reflect.Type, path, apply string) (all []placedSetting) {
	switch {
	case isMapping(t):
		return settingsUnder(elemType(t), path+".NAME", apply)
	case t.Kind() == reflect.Slice:
		return settingsUnder(elemType(t), path+"[]", apply)
	case t.Kind() != reflect.Struct:
		return nil
	}
	for _, s := range settingsOf(t) {
		placed := placedSetting{s, join(path, s.name), t, apply}
		if own, ok := s.Tag.Lookup("apply"); ok {
			placed.apply = own
		}
		all = append(append(all, placed), settingsUnder(valueType(s.Type), placed.path, placed.apply)...)
	}
	return all
}

func TestEverySettingIsDescribed(t *testing.T) {
	for _, s := range allSettings() {
		if doc := s.doc(); !strings.HasSuffix(doc, ".") || strings.Contains(doc, " '") {
			t.Errorf("%s needs a doc tag with complete sentences and paired quotes, got %q", s.path, doc)
		}
		if !slices.Contains([]string{"cluster", "reload", "restart"}, s.apply) {
			t.Errorf("%s needs an apply tag: cluster, reload or restart", s.path)
		}
	}
}
