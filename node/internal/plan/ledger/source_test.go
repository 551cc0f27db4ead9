package ledger

import (
	"reflect"
	"testing"
)

func TestSourcesTellARenameFromAnotherKey(t *testing.T) {
	org, known := SourceOf("a", []string{"header=X-Org"}), NoSources
	known.Add(org)
	if !known.MayHave(SourceOf("a", []string{"header=x-org,lowercase"})) || !known.MayHave(0) || !(Sources{}).MayHave(org) {
		t.Error("the same source, or an unknown one, is not a member")
	}
	if known.MayHave(SourceOf("a", []string{"header=X-User"})) || known.MayHave(SourceOf("b", []string{"header=X-Org"})) {
		t.Error("another source, or another limit, is a member")
	}
	want := []Record{&Grant{GrantName: GrantName{"a", "bob", "1"}, Source: org, Amount: 1, At: 1}, &Erasure{At: 1, Sources: known}}
	var got []Record
	if err := Each(pack(want), func(r Record) { got = append(got, r) }); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("decoded %+v (%v), want %+v", got, err, want)
	}
}
