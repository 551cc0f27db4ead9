package caller

import (
	"net/url"
	"slices"
	"strings"
	"testing"
)

func FuzzDescriptionAgreesWithParseQuery(f *testing.F) {
	for _, text := range []string{"keys=auto&path=%2Fa+b&header.x=", "a=1&a=2&&b", "a=1&b=2&a=3", "a%3D=%", "a;b", "a=%4", "a=%zz", "a=1&a=%3d=%41&b=+", "=&%61=1&a=2", strings.Repeat("a=1&", maxPairs+1)} {
		f.Add("stale=1", text)
		f.Add(text, "a=1")
	}
	f.Fuzz(func(t *testing.T, earlier, text string) {
		var d description
		_ = d.parse(earlier) // leaves state behind that the next parse must not expose
		want, wantErr := url.ParseQuery(text)
		if err := d.parse(text); (err == nil) != (wantErr == nil) {
			t.Fatalf("got %v, want %v", err, wantErr)
		}
		names, _ := url.ParseQuery(earlier + "&" + text)
		for name := range names {
			if got := d.all(name); !slices.Equal(got, want[name]) {
				t.Errorf("%q: got %q, want %q", name, got, want[name])
			}
		}
	})
}
