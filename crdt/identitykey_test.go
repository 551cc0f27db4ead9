package crdt

import (
	"encoding/hex"
	"net/netip"
	"reflect"
	"testing"
)

func TestTheIdentityFormatKeepsItsBytes(t *testing.T) {
	conditions := []Condition{
		{Methods: []string{"GET"}, Claims: []HeaderCondition{{Name: "/a", Values: []string{"b"}, Expressions: []string{"c"}}}},
		{Networks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}},
	}
	const want = "92" + "9a91a3474554909090909090909193a22f6191a16291a163c400" + "9a909090909090909090c406040a00000008"
	encoded := identityConditions.encode(conditions)
	if got := hex.EncodeToString(encoded); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if decoded := identityConditions.decode(encoded); !reflect.DeepEqual(decoded, conditions) {
		t.Errorf("decoded as %+v", decoded)
	}
	if basicConditions.encode(conditions) != nil || extendedConditions.encode(conditions) != nil {
		t.Error("an older format has them too")
	}
}

func FuzzIdentityConditions(f *testing.F) {
	f.Add(identityConditions.encode([]Condition{{Claims: []HeaderCondition{{Name: "sub"}}, Networks: []netip.Prefix{netip.MustParsePrefix("::/1")}}}))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		d := Definition{When: identityConditions.decode(encoded)}
		if d.checkConditions() != nil || formatOf(d.When) != identityConditions {
			return
		}
		if again := identityConditions.decode(identityConditions.encode(d.When)); !reflect.DeepEqual(again, d.When) {
			t.Errorf("%+v becomes %+v", d.When, again)
		}
	})
}
