package api_test

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
)

// The examples are what callers in other languages play, too.
func TestKeysAreThoseOfTheExamples(t *testing.T) {
	text, err := os.ReadFile("testdata/keys.json")
	if err != nil {
		t.Fatal(err)
	}
	var all []struct { // as nodetest.Examples reads them, whose imports would be those of node/client's users
		Values []string
		Key    string
	}
	if err := json.Unmarshal(text, &all); err != nil || len(all) < 8 {
		t.Fatal(len(all), err)
	}
	for _, e := range all {
		if got := string(api.AppendKey([]byte("before"), e.Values...)); got != "before"+e.Key {
			t.Errorf("%.60q: %s, want %s", e.Values, got, e.Key)
		}
	}
}

func TestWhatIsNoTextIsHashed(t *testing.T) {
	if got, want := string(api.AppendKey(nil, "\xff")), "a8100ae6aa1940d0b663bb31cd466142"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// No two lists of values share a key, as long as none of them is hashed.
func FuzzKey(f *testing.F) {
	f.Add("a|b", "c", "a", "b|c")
	f.Add("%7C", "", "|", "")
	f.Add(strings.Repeat("a", 300), "b", strings.Repeat("a", 300), "c")
	f.Fuzz(func(t *testing.T, a, b, c, d string) {
		one, other := string(api.AppendKey(nil, a, b)), string(api.AppendKey(nil, c, d))
		if (one == other) != (a == c && b == d) {
			t.Errorf("%q and %q, %q and %q: %s, %s", a, b, c, d, one, other)
		}
		if len(one) > api.MaxKey {
			t.Errorf("%d bytes", len(one))
		}
	})
}

func TestAKeyAllocatesNothing(t *testing.T) {
	var room [api.MaxKey + 1]byte
	values := [][]byte{[]byte("10.0.0.7"), []byte("/v1/users")}
	if n := testing.AllocsPerRun(100, func() { api.AppendKey(room[:0], values...) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
