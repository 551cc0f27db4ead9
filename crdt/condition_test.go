package crdt

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

var everyField = []Condition{
	{Methods: []string{"GET", "PUT"}, Hosts: []string{"*.a"}},
	{Paths: []string{"/**"}, Headers: []HeaderCondition{{Name: "a"}, {Name: "b", Values: []string{"c"}}}},
}

func TestConditionsHaveOneEncoding(t *testing.T) {
	const golden = "\x92\x94\x92\xa3GET\xa3PUT\x91\xa3*.a\x90\x90\x94\x90\x90\x91\xa3/**\x92\x92\xa1a\x90\x92\xa1b\x91\xa1c"
	if got := string(basicConditions.encode(everyField)); got != golden {
		t.Errorf("encoded as %q", got)
	}
	d := define(t, "a", 10, "1")
	d.When, d.Unless = everyField, everyField[1:]
	entry := d.ForPlan("pro")
	s := newSet(t, 0, 1, d, entry)
	back, err := DecodeSet(s.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	sameConditions := reflect.DeepEqual(back.Limits[0].When, d.When) && reflect.DeepEqual(back.Limits[0].Unless, d.Unless)
	if !s.tagged || entry.Conditional() || !sameConditions {
		t.Errorf("decoded as %+v", back)
	}
	if _, err := DecodeSet([]byte(strings.Replace(string(s.Bytes()), "GET", "get", 1))); err == nil {
		t.Error("an invalid method is decoded")
	}
}

var extendedFields = []Condition{
	{Methods: []string{"GET"}},
	{Headers: []HeaderCondition{{Name: "a", Expressions: []string{"b"}}}, HostExpressions: []string{"h"}, PathExpressions: []string{"p"},
		Query: []HeaderCondition{{Name: "Q"}}, Cookies: []HeaderCondition{{Name: "c", Values: []string{"d"}}}},
}

func TestOnlyExtendedConditionsUseTheirOwnTags(t *testing.T) {
	const golden = "\x92\x98\x91\xa3GET\x90\x90\x90\x90\x90\x90\x90" +
		"\x98\x90\x90\x90\x91\x93\xa1a\x90\x91\xa1b\x91\xa1h\x91\xa1p\x91\x93\xa1Q\x90\x90\x91\x93\xa1c\x91\xa1d\x90"
	if got := string(extendedConditions.encode(extendedFields)); got != golden {
		t.Errorf("encoded as %q", got)
	}
	for want, lists := range map[[2]uint64][2][]Condition{{11, 14}: {everyField, extendedFields}, {12, 13}: {extendedFields, everyField}} {
		d := define(t, "a", 10, "1")
		d.When, d.Unless = lists[0], lists[1]
		var tags []uint64
		for _, s := range settings {
			if d.uses(&s) {
				tags = append(tags, s.tag)
			}
		}
		back, err := DecodeSet(newSet(t, 0, 1, d).Bytes())
		if err != nil || !slices.Equal(tags, want[:]) || !reflect.DeepEqual(back.Limits[0].When, d.When) || !reflect.DeepEqual(back.Limits[0].Unless, d.Unless) {
			t.Errorf("tags %v, want %v; decoded as %+v: %v", tags, want, back, err)
		}
	}
}

func TestInvalidConditionsAreRejected(t *testing.T) {
	for _, conditions := range [][]Condition{
		{{}}, {{Methods: []string{"PUT", "GET"}}}, {{Methods: []string{"GET", "GET"}}}, {{Hosts: []string{""}}}, {{Hosts: []string{"a.*"}}}, {{Hosts: []string{"a:80"}}},
		{{Paths: []string{"a"}}}, {{Paths: []string{"/a/"}}}, {{Paths: []string{"/a/.."}}}, {{Paths: []string{"/a**"}}}, {{Paths: []string{"/" + strings.Repeat("a", MaxConditionText)}}},
		{{Headers: []HeaderCondition{{Name: "A"}}}}, {{Headers: []HeaderCondition{{Name: "a"}, {Name: "a"}}}}, {{Headers: []HeaderCondition{{Name: "a", Values: []string{""}}}}},
		slices.Repeat(everyField[:1], MaxConditions+1),
		{{PathExpressions: []string{"("}}}, {{HostExpressions: []string{""}}}, {{PathExpressions: []string{strings.Repeat("a", maxExpressionText+1)}}},
		{{Query: []HeaderCondition{{Name: "a b"}}}}, {{Cookies: []HeaderCondition{{Name: "a", Expressions: []string{"(ab){600}"}}}}},
		slices.Repeat([]Condition{{PathExpressions: []string{"a{900}"}}}, 12),
	} {
		d := define(t, "a", 10, "1")
		d.Unless = conditions
		if _, err := NewSet(0, 1, []Definition{d}); err == nil {
			t.Errorf("%+v is accepted", conditions)
		}
	}
}

func TestNewKeySourcesUseTheTaggedFormat(t *testing.T) {
	for key, want := range map[string]string{
		"query=k": "k", "ip+cookie=sid,hash": "ip sid", "user:header=X,lower,hash": "user", "method,lower": "method", "query:header=X,hash": "",
	} {
		d := define(t, "a", 10, "1")
		d.Key = key
		names, _ := d.KeyNames()
		if tagged := newSet(t, 0, 1, d).tagged; tagged != (want != "") || tagged && strings.Join(names, " ") != want {
			t.Errorf("%s: tagged %v, with the names %q", key, tagged, names)
		}
	}
}

func FuzzConditions(f *testing.F) {
	f.Add(basicConditions.encode(everyField))
	f.Add(extendedConditions.encode(extendedFields))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, format := range []conditionFormat{basicConditions, extendedConditions} {
			d := Definition{When: format.decode(b)}
			if own := formatOf(d.When); d.checkConditions() == nil && !reflect.DeepEqual(own.decode(own.encode(d.When)), d.When) {
				t.Errorf("%+v does not survive its encoding", d.When)
			}
		}
	})
}
