package reservations

import (
	"encoding/hex"
	"reflect"
	"testing"
)

func TestTheLatestSplitWinsAsAWhole(t *testing.T) {
	splits := []*Split{
		{Shares: []Share{{"b", 5, 0}, {"a", 10, 0}}},
		{Version: 1, Shares: []Share{{"a", 0, 10}, {"b", 0, 20}}},
		{Version: 2, Shares: []Share{{"c", 0, 30}}},
	}
	for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}, {1, 2, 0, 1}} {
		var r Reservation
		for _, i := range order {
			r.JoinSplit(splits[i])
		}
		encoded := r.Split.Append(nil)
		if got := hex.EncodeToString(encoded); got != "0002"+"01610a00"+"01620500"+"0163001e" || !reflect.DeepEqual(DecodeSplit(string(encoded)), r.Split) {
			t.Errorf("%v: %s", order, got)
		}
	}
}

func FuzzDecodeSplit(f *testing.F) {
	f.Add("\x00\x02\x01a\x0a\x00\x01b\x05\x00")
	f.Fuzz(func(t *testing.T, encoded string) {
		if r := (Reservation{Split: DecodeSplit(encoded)}); r.JoinSplit(r.Split) {
			t.Errorf("%q changes when it is merged with itself", encoded)
		}
	})
}
