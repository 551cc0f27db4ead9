package key

import (
	"strings"
	"testing"
)

func FuzzHost(f *testing.F) {
	for _, text := range []string{"A.example.:80", "[::FFFF:1.2.3.4]:1", "[0::1]", "[]", "[", "a:1:2", "..", strings.Repeat("a", 254)} {
		f.Add(text)
	}
	s := Parse([]string{"host"})
	f.Fuzz(func(t *testing.T, text string) {
		k, err := FromValues(s, []string{text}, new(Buffer))
		if (err != nil) != (k.Bucket == NoValue) || k.Bucket != strings.ToLower(k.Bucket) || strings.HasSuffix(k.Bucket, ".") {
			t.Fatalf("%q has the key %q: %v", text, k.Bucket, err)
		}
		if again, err := FromPath(s, k.Bucket); err != nil || again.Bucket != k.Bucket || FromStored(s, text) != k.Bucket {
			t.Errorf("%q has the key %q, which becomes %q: %v", text, k.Bucket, again.Bucket, err)
		}
	})
}
