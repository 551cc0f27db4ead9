package config

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestReferencePageIsCurrent(t *testing.T) {
	const page = "../../cmd/openclaw-edge/docs/reference/configuration.md"
	intro, err := os.ReadFile("testdata/reference-intro.txt")
	if err != nil {
		t.Fatal(err)
	}
	want := string(intro) + builtinReference() + settingsReference()
	if os.Getenv("OPENCLAW_UPDATE") == "1" {
		if err := os.MkdirAll(filepath.Dir(page), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(page); err != nil || string(got) != want {
		t.Errorf("%s is stale; run: OPENCLAW_UPDATE=1 go test ./node/config -run TestReferencePageIsCurrent", page)
	}
}

func builtinReference() string {
	text := "\n## Built-in limits\n\nA node without a config file has these limits. A config file on any node of the cluster replaces them.\n\n" +
		"| Name | Capacity | Refill rate | Key |\n| --- | --- | --- | --- |\n"
	keys := strings.NewReplacer("header=", "header: ", ",hash", ", hash: true", "ip", "ip: true")
	for _, d := range builtinLimits() {
		text += fmt.Sprintf("| `%s` | %d | `%s` | `{%s}` |\n", d.Name, d.Capacity.Whole(), d.Rate, keys.Replace(d.Key))
	}
	return text
}

const tableHead = "| Setting | Type | Default | Change | Description |\n| --- | --- | --- | --- | --- |\n"

// settingsReference returns a table of the simple top-level settings, and a section for each of the
// others.
func settingsReference() string {
	general, sections := "\n## General settings\n\n"+tableHead, ""
	section := ""
	for _, s := range allSettings() {
		top := s.path == s.name
		switch {
		case top && len(settingsUnder(valueType(s.Type), "", "")) == 0:
			general += tableRow(s, s.path)
		case top:
			section = s.name
			sections += fmt.Sprintf("\n## `%s`\n\n%s%s\n\n%s", s.name, s.doc(), sectionShape(s), tableHead)
		case strings.HasPrefix(s.path, "limits[].key[]"), strings.HasPrefix(s.path, "limits[].unless[]"): // the same settings as under keys and when
		case strings.HasPrefix(s.path, "limits[].count_when.") && s.name != "denied_by" && s.name != "status": // likewise
		default:
			sections += tableRow(s, strings.TrimLeft(strings.TrimPrefix(s.path, section), "[]."))
		}
	}
	return general + sections
}

// sectionShape explains the placeholders and the length of a section that is not a plain mapping of
// settings.
func sectionShape(s placedSetting) string {
	if low, high, ok := boundsOf(s.Tag, "items"); ok {
		return fmt.Sprintf(" The list has %s to %s entries, each with these settings:", low, high)
	}
	if t := valueType(s.Type); isMapping(t) && isMapping(elemType(t)) {
		return " Each entry is addressed by the name of the plan, then the name of the limit:"
	}
	return ""
}

func tableRow(s placedSetting, name string) string {
	value := cmp.Or(s.Tag.Get("unset"), "none")
	if text, ok := s.Tag.Lookup("default"); ok {
		value = "`" + text + "`"
	} else if s.is("required") {
		value = "required"
	}
	name = strings.Replace(name, "NAME.NAME", "PLAN.LIMIT", 1)
	change := map[string]string{"cluster": "replicated", "reload": "reload", "restart": "restart"}[s.apply]
	return fmt.Sprintf("| `%s` | %s | %s | %s | %s |\n", name, typeName(s.setting, valueType(s.Type)), value, change, s.doc())
}

func typeName(s setting, t reflect.Type) string {
	if values := enumOf(s.Tag); len(values) > 0 {
		return alternatives(values)
	}
	name, scalar := map[reflect.Type]string{
		reflect.TypeFor[string](): "string", reflect.TypeFor[bool](): "boolean", reflect.TypeFor[uint64](): "integer",
		reflect.TypeFor[time.Duration](): "duration", reflect.TypeFor[crdt.Rate](): "rate", reflect.TypeFor[crdt.Interval](): "window",
		reflect.TypeFor[capacity](): "`unlimited` or integer", reflect.TypeFor[percent](): "percentage", reflect.TypeFor[keySchema](): "key source",
		reflect.TypeFor[conditionSchema](): "condition", reflect.TypeFor[countWhenSchema](): "condition", reflect.TypeFor[headerSchema](): "string, list or mapping",
		reflect.TypeFor[status](): "status code", reflect.TypeFor[matcherSchema](): "string or mapping",
	}[t]
	if low, high, ok := boundsOf(s.Tag, "range"); ok && t.Kind() != reflect.Slice {
		return fmt.Sprintf("%s, %s to %s", name, low, high)
	}
	if scalar {
		return name
	}
	if t.Kind() == reflect.Struct || isMapping(t) {
		return "mapping"
	}
	item, length := typeName(s, elemType(t)), ""
	if low, high, ok := boundsOf(s.Tag, "items"); ok {
		length = strings.Replace(low+" to "+high+" ", "0 to", "up to", 1)
	}
	if isOneOrMore(t) {
		return strings.TrimSpace(item + ", or list of " + cmp.Or(length, item+"s"))
	}
	return "list of " + length + item + "s"
}

// The struct tags document bounds that other packages define, or that the code enforces for lists.
// The two must agree.
func TestDocumentedBoundsAreTheRealOnes(t *testing.T) {
	const capacity = uint64(crdt.MaxCapacity / crdt.Token)
	want := map[string][2]uint64{
		"version": {1, crdt.MaxVersion}, "trusted_proxies": {0, maxNetworks}, "limits": {1, crdt.MaxLimits}, "groups": {1, crdt.MaxGroupSize},
		"limits[].capacity": {0, capacity}, "limits[].backup.capacity": {1, capacity}, "plans.NAME.NAME.capacity": {0, capacity},
		"limits[].key": {1, MaxKeyParts}, "limits[].warn_at": {1, maxShares}, "limits[].exempt": {0, crdt.MaxExempt},
		"keys.NAME.ipv6_prefix": {key.MinPrefix, 128}, "keys.NAME.path": {1, api.MaxSegments}, "envoy.domains.NAME[].match": {1, MaxEnvoyEntries},
	}
	want["limits[].lockout"] = [2]uint64{1, crdt.MaxLockoutSteps}
	for _, path := range []string{"limits[].when", "limits[].unless"} {
		want[path], want[path+"[].ip"] = [2]uint64{1, crdt.MaxConditions}, [2]uint64{1, crdt.MaxExempt}
		for _, field := range []string{"method", "host", "path"} {
			want[path+"[]."+field] = [2]uint64{1, crdt.MaxConditionValues}
		}
	}
	want["limits[].count_when.ip"] = [2]uint64{1, crdt.MaxExempt}
	for _, field := range []string{"method", "host", "path", "denied_by", "status"} {
		want["limits[].count_when."+field] = [2]uint64{1, crdt.MaxConditionValues}
	}
	for _, s := range allSettings() {
		got := cmp.Or(s.Tag.Get("items"), s.Tag.Get("range"))
		bounds, known := want[s.path]
		delete(want, s.path)
		if (known || s.Tag.Get("items") != "") && got != fmt.Sprintf("%d..%d", bounds[0], bounds[1]) {
			t.Errorf("%s: the tag says %s, want %d", s.path, got, bounds)
		}
		if typ := valueType(s.Type); got == "" && (typ == reflect.TypeFor[uint64]() || typ == reflect.TypeFor[time.Duration]()) {
			t.Errorf("%s needs a range tag", s.path)
		}
	}
	if len(want) > 0 {
		t.Errorf("no such settings: %v", want)
	}
}

func TestWritingADocumentedDefaultChangesNothing(t *testing.T) {
	seeds.SkipSlow(t)
	t.Setenv("EDGE_WEBHOOK_SECRET", webhookSecret)
	const base = `
keys: {NAME: {ip: true}}
limits: [{name: a, capacity: 9, window: month, key: NAME}]
gossip: {keys: [MDEyMzQ1Njc4OWFiY2RlZg==], round: {}}
cluster: openclaw
persist: {kv: {}, redis: {url: "redis://redis.example"}}
api: {}
jwt: {secret_env: EDGE_WEBHOOK_SECRET}
webhook: {url: "https://billing.example", secret_env: EDGE_WEBHOOK_SECRET}
envoy: {domains: {NAME: [{match: [{key: k}], limit: a}]}}
`
	parse := func(doc any) Config {
		text, err := yaml.Marshal(doc)
		if err != nil {
			t.Fatal(err)
		}
		c := mustStart(t, strings.ReplaceAll(string(text), "NAME", "name"), "")
		// Spell out the defaults that "" stands for.
		c.GossipEncryption, c.Limits[0].Zone = cmp.Or(c.GossipEncryption, gossip.Require), cmp.Or(c.Limits[0].Zone, "UTC")
		return c
	}
	want := parse(decodeYAML(t, base))
	for _, s := range allSettings() {
		text, ok := s.Tag.Lookup("default")
		if !ok || s.path == "keys.NAME.ip" || strings.HasPrefix(s.path, "limits[].key[]") { // a key can have only one source
			continue
		}
		doc := decodeYAML(t, base)
		parent, steps := doc, strings.Split(s.path, ".")
		for _, step := range steps[:len(steps)-1] {
			field, list := strings.CutSuffix(step, "[]")
			parent = parent.(map[string]any)[field]
			if list {
				parent = parent.([]any)[0]
			}
		}
		parent.(map[string]any)[s.name] = decodeYAML(t, text)
		if got := parse(doc); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %s is not the default:\n got %+v\nwant %+v", s.path, text, got, want)
		}
	}
}
