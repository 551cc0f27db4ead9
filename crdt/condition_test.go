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
	if got := string(encodeConditions(everyField)); got != golden {
		t.Errorf("encoded as %q", got)
	}
	d := define(t, "a", 10, "1")
	d.When, d.Unless = everyField, everyField[1:]
	entry := d.ForPlan("pro")
	s := newSet(t, 0, 1, d, entry)
	back, err := DecodeSet(s.Bytes())
	if err != nil || !s.Tagged() || entry.Conditional() || !reflect.DeepEqual(back.Limits[0].When, d.When) || !reflect.DeepEqual(back.Limits[0].Unless, d.Unless) {
		t.Errorf("decoded as %+v: %v", back, err)
	}
	if _, err := DecodeSet([]byte(strings.Replace(string(s.Bytes()), "GET", "get", 1))); err == nil {
		t.Error("an invalid method is decoded")
	}
}

func TestInvalidConditionsAreRejected(t *testing.T) {
	for _, conditions := range [][]Condition{
		{{}}, {{Methods: []string{"PUT", "GET"}}}, {{Methods: []string{"GET", "GET"}}}, {{Hosts: []string{""}}}, {{Hosts: []string{"a.*"}}}, {{Hosts: []string{"a:80"}}},
		{{Paths: []string{"a"}}}, {{Paths: []string{"/a/"}}}, {{Paths: []string{"/a/.."}}}, {{Paths: []string{"/a**"}}}, {{Paths: []string{"/" + strings.Repeat("a", MaxConditionText)}}},
		{{Headers: []HeaderCondition{{Name: "A"}}}}, {{Headers: []HeaderCondition{{Name: "a"}, {Name: "a"}}}}, {{Headers: []HeaderCondition{{Name: "a", Values: []string{""}}}}},
		slices.Repeat(everyField[:1], MaxConditions+1),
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
		if tagged := newSet(t, 0, 1, d).Tagged(); tagged != (want != "") || tagged && strings.Join(names, " ") != want {
			t.Errorf("%s: tagged %v, with the names %q", key, tagged, names)
		}
	}
}

func FuzzConditions(f *testing.F) {
	f.Add(encodeConditions(everyField))
	f.Fuzz(func(t *testing.T, b []byte) {
		d := Definition{When: decodeConditions(b)}
		if d.checkConditions() == nil && !reflect.DeepEqual(decodeConditions(encodeConditions(d.When)), d.When) {
			t.Errorf("%+v does not survive its encoding", d.When)
		}
	})
}
