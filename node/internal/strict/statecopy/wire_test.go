package statecopy

import (
	"encoding/hex"
	"reflect"
	"testing"
)

type wireFormat struct {
	golden string
	check  func(*testing.T)
	fuzz   func(*testing.T, []byte)
}

func format[T any](golden string, value T, encode func(*T) []byte, decode func([]byte) (T, error)) wireFormat {
	roundTrip := func(t *testing.T, want T) {
		if got, err := decode(encode(&want)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v became %+v (%v)", want, got, err)
		}
	}
	check := func(t *testing.T) {
		if got := hex.EncodeToString(encode(&value)); got != golden {
			t.Errorf("%T is %s, want %s", value, got, golden)
		}
		roundTrip(t, value)
	}
	return wireFormat{golden, check, func(t *testing.T, b []byte) {
		if decoded, err := decode(b); err == nil {
			roundTrip(t, decoded)
		}
	}}
}

var (
	aState   = state{[]byte("b"), []byte("rs")}
	aSummary = summary{0: {2, 9}, 7: {1, 300}}
)

// The previous release uses these formats too, so they must not change.
var formats = []wireFormat{
	format("03f4030162027273", copyPage{3, 500, aState}, (*copyPage).encode, decodeCopyPage),
	format("03f4034010"+"0000000000000001"+"0000000000000102", comparison{3, 500, 64, []uint64{1, 258}}, (*comparison).encode, decodeComparison),
	format("f40301620272730000", differences{500, aState}, (*differences).encode, decodeDifferences),
	format("0209000000000000000000000000"+"01ac02"+"0506", overview{aSummary, 5, 3}, (*overview).encode, decodeOverview),
	format("f4030174", topUpPage{500, []byte("t")}, (*topUpPage).encode, decodeTopUpPage),
}

func TestMessagesKeepTheirBytes(t *testing.T) {
	for _, f := range formats {
		f.check(t)
	}
}

func FuzzMessages(f *testing.F) {
	for _, format := range formats {
		b, _ := hex.DecodeString(format.golden)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, format := range formats {
			format.fuzz(t, b)
		}
	})
}
