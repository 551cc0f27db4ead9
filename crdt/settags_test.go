package crdt

import (
	"bytes"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/crdt/wire"
)

// notSettings lists the fields of Definition that need no row in the settings table, each with the
// reason.
var notSettings = map[string]string{
	"Present":       "never sent",
	"Settings":      "its fields are checked",
	"spelling":      "Settings as text",
	"customLength":  "part of Window",
	"exempt":        "an index of Exempt",
	"unknownFields": "the settings of later versions",
}

func settingFields() (all []reflect.StructField) {
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Definition]()) {
		if top := reflect.TypeFor[Definition]().Field(f.Index[0]); notSettings[f.Name] == "" && top.Name != "Present" {
			all = append(all, f)
		}
	}
	return all
}

func TestEveryFieldOfADefinitionIsInTheSettingsTable(t *testing.T) {
	var names []string
	for _, f := range settingFields() {
		names = append(names, f.Name)
		if !slices.ContainsFunc(settings, func(s setting) bool { return s.field == f.Name }) {
			t.Errorf("Definition.%s has no row in settings (settags.go), so peers would never receive it", f.Name)
		}
	}
	tags := map[uint64]bool{}
	for _, s := range settings {
		if !slices.Contains(names, s.field) {
			t.Errorf("the row %s names no field of Definition", s.field)
		}
		if s.tag != 0 && tags[s.tag] {
			t.Errorf("tag %d is used twice", s.tag)
		}
		tags[s.tag] = true
	}
}

// sample returns a definition in which only one field is set.
func sample(t *testing.T, f reflect.StructField) (d Definition) {
	rate, _ := ParseRate("10")
	v := reflect.ValueOf(&d).Elem().FieldByIndex(f.Index)
	for _, value := range []any{true, "x", rate, 2 * time.Second, &Backup{Token, rate}, []string{"x"}, []uint8{90}, []time.Duration{time.Minute},
		[]netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, []Condition{{Methods: []string{"GET"}}}, &CountWhen{Statuses: []string{"404"}}} {
		if reflect.TypeOf(value) == f.Type {
			v.Set(reflect.ValueOf(value))
			return d
		}
	}
	if !v.CanInt() && !v.CanUint() {
		t.Fatalf("add a sample of type %v for Definition.%s", f.Type, f.Name)
	}
	v.Set(reflect.ValueOf(1).Convert(f.Type))
	return d
}

// A row of the settings table that lacks its tag, encodes the wrong field, or wrongly sets inText
// would lose the setting on the way to a peer.
func TestEverySettingReachesAPeer(t *testing.T) {
	for _, f := range settingFields() {
		d := sample(t, f)
		d.Name += "a"
		d.Capacity += Token
		for _, tagged := range []bool{true, d.needsTags()} {
			var buf bytes.Buffer
			d.encode(msgpack.NewEncoder(&buf), tagged)
			r := wire.NewReader(buf.Bytes())
			read := readDefinition(&r, tagged)
			got, want := reflect.ValueOf(read).FieldByIndex(f.Index).Interface(), reflect.ValueOf(d).FieldByIndex(f.Index).Interface()
			if f.Name == "WarnMore" && !tagged {
				continue // the text format carries WarnMore only if WarnAt is set too
			}
			if r.Err() != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s, tagged %v: a peer reads %v instead of %v (error: %v)", f.Name, tagged, got, want, r.Err())
			}
		}
	}
}

// Any setting that this test does not list, such as a new one, must disable the fast path and must
// not be copied to plan entries.
func TestSettingsDefaultToTheSafeSide(t *testing.T) {
	copied := []string{"Name", "Capacity", "Rate", "Window", "Zone", "Policy", "TTL", "MaxBuckets", "Backup", "Key", "Shadow", "WarnAt", "PlanEntry"}
	fast := append([]string{"Groups", "WarnMore", "WarnBelow", "When", "Unless", "Sliding"}, copied...)
	for _, f := range settingFields() {
		d := sample(t, f)
		if got := !d.NeedsFullDecision(); got != slices.Contains(fast, f.Name) {
			t.Errorf("%s: fast path is %v", f.Name, got)
		}
		if got := !reflect.ValueOf(d.ForPlan("pro")).FieldByIndex(f.Index).IsZero(); got != slices.Contains(copied, f.Name) {
			t.Errorf("%s: copied to a plan entry is %v", f.Name, got)
		}
	}
}

// Tags are a stored format. A new setting adds one, and changes none of these.
func TestReleasedTagsKeepTheirSettings(t *testing.T) {
	for tag, field := range map[uint64]string{
		1: "Amount", 2: "InFlight", 3: "MaxRate", 4: "Exempt", 5: "PlanEntry", 6: "Window", 7: "Window", 8: "WarnMore", 9: "UnknownWords",
		10: "Lockout", 11: "When", 12: "Unless", 13: "When", 14: "Unless", 15: "LockoutMore", 16: "Then", 17: "WarnBelow",
		18: "When", 19: "Unless", 20: "Strict", 21: "Sliding", 22: "CountWhen",
	} {
		if !slices.ContainsFunc(settings, func(s setting) bool { return s.tag == tag && s.field == field }) {
			t.Errorf("tag %d is no longer that of %s", tag, field)
		}
	}
}

// The previous release decodes all tags, but enforces only those up to 22.
func TestOnlyNewTagsNameAVersion(t *testing.T) {
	for _, s := range settings {
		if isNew := s.tag > 22; isNew != (s.since > 0) {
			t.Errorf("%s, tag %d: since is %d", s.field, s.tag, s.since)
		}
	}
}

func TestASetNeedsTheVersionOfItsNewestSetting(t *testing.T) {
	released := settings
	t.Cleanup(func() { settings = released })
	settings = slices.Clone(settings)
	for i := range settings {
		settings[i].since = map[string]int{"Lockout": 101, "Strict": 100}[settings[i].field]
	}
	plain, strict, both := define(t, "a", 10, "1"), define(t, "b", 10, "1"), define(t, "c", 10, "1")
	strict.Strict = true
	both.Strict, both.Lockout = true, time.Minute
	for want, limits := range map[int][]Definition{0: {plain}, 100: {plain, strict}, 101: {plain, both, define(t, "d", 10, "1")}} {
		if got := newSet(t, 0, 1, limits...).NeedsVersion(); got != want {
			t.Errorf("the set needs version %d, want %d", got, want)
		}
	}
}
