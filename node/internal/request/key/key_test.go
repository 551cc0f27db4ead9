package key

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// The expected keys for all front ends are recorded in node/internal/tests/keys. The tests here
// check properties that a list of examples cannot cover.

var specs = [][]string{
	{""}, {"header=X-User"}, {"header=Authorization,hash"}, {"query=email,lower"}, {"ip"}, {"ip=48"}, {"path=2"},
	{"header=X-Org", "header=X-User"}, {"ip", "cookie=session,hash"}, {"method", "path=1,lower", "ip=56"},
}

func FuzzKeys(f *testing.F) {
	for i := range specs {
		f.Add(uint8(i), "2001:db8::1", "Bearer A|b%", "/V1//x/../y?z")
		f.Add(uint8(i), "203.0.113.7", strings.Repeat("a", 300), "203.0.113.7")
		f.Add(uint8(i), "m\xfcller", "a%", "/\xfc")
		f.Add(uint8(i), "\xff\x00\x01", "", ".")
	}
	f.Fuzz(func(t *testing.T, which uint8, a, b, c string) {
		s := Parse(specs[int(which)%len(specs)])
		values := []string{a, b, c}[:len(s.parts)]
		text := strings.Join(values, "|")

		named, _ := FromValues(s, slices.Clone(values), nil)
		if buffered, _ := FromValues(s, slices.Clone(values), new(Buffer)); buffered.Bucket != named.Bucket || !slices.Equal(buffered.Parts(), named.Parts()) {
			t.Errorf("%+v with a buffer, %+v without", buffered, named)
		}
		if printed := Printable(s, text); !utf8.ValidString(printed) || FromPrintable(s, printed) != FromPrintable(s, text) {
			t.Errorf("%q is printed as %q", text, printed)
		}
		keys := []Key{named}
		if k, err := FromPath(s, text); err == nil {
			keys = append(keys, k)
			if IsBucket(&s, text) && (k.Bucket != text || k.Lossy) {
				t.Errorf("%q is taken for the key of a bucket, but is %+v", text, k)
			}
		} else if IsBucket(&s, text) {
			t.Errorf("%q is taken for the key of a bucket, but: %v", text, err)
		}
		for _, k := range keys {
			if len(k.Bucket) > MaxBytes || !utf8.ValidString(k.Bucket) {
				t.Errorf("no bucket may have the key %q", k.Bucket)
			}
			if split := Split(len(s.parts), k.Bucket, nil); len(s.parts) > 1 && !k.Lossy && !slices.Equal(split, k.Parts()) {
				t.Errorf("%+v splits into %q", k, split)
			}
		}
	})
}

func TestLowercaseKeepsLatin1NamesApart(t *testing.T) {
	s := Parse([]string{"header=X-Org", "query=name,lower"})
	for name, want := range map[string]string{"m\xfcller": "acme|müller", "M\xdcLLER": "acme|müller", "m\xf6ller": "acme|möller"} {
		named, _ := FromValues(s, []string{"acme", name}, nil)
		if k, err := FromPath(s, "acme|"+name); err != nil || k.Bucket != want || named.Bucket != want {
			t.Errorf("%q has the bucket %q in a path (%v), and %q by name; want %q", name, k.Bucket, err, named.Bucket, want)
		}
	}
}

func FuzzParsePart(f *testing.F) {
	for _, text := range []string{"ip=48", "ip=-1", "ip=999,hash", "path=17", "path", "header=a,lower,hash", "moon=1", ",", "global"} {
		f.Add(text, "2001:db8::1")
	}
	f.Fuzz(func(t *testing.T, text, value string) {
		s := Parse([]string{text})
		if k, _ := FromValues(s, []string{value}, nil); len(k.Bucket) > MaxBytes {
			t.Errorf("%d bytes", len(k.Bucket))
		}
		if stored := FromStored(s, value); IsVerbatim(s) && stored != value {
			t.Errorf("%q is verbatim, but turns %q into %q", text, value, stored)
		}
	})
}

func TestBuildingAKeyDoesNotAllocate(t *testing.T) {
	buf := make(Buffer, 0, 1024)
	all, plain := Parse([]string{"ip", "header=Authorization,hash", "path=1"}), Parse([]string{"header=X-Org", "ip"})
	allocations := testing.AllocsPerRun(100, func() {
		buf = buf[:0]
		values := [MaxParts]string{"2001:db8::1", "Bearer secret", "/v1/users"}
		if k, err := FromValues(all, values[:], &buf); err != nil || k.Parts()[2] != "/v1" {
			t.Fatal(k.Bucket, err)
		}
		if k, err := FromPath(plain, "acme|203.0.113.7"); err != nil || k.Parts()[0] != "acme" {
			t.Fatal(k.Bucket, err)
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}

func TestIsBucketFindsAnInvalidByteAnywhere(t *testing.T) {
	s := Parse([]string{"header=X-User"})
	for length := 1; length <= 40; length++ {
		for i := range length {
			before, after := strings.Repeat("a", i), strings.Repeat("a", length-i-1)
			if IsBucket(&s, before+"\x80"+after) || !IsBucket(&s, before+"é"+after) || !IsBucket(&s, before+"~"+after) {
				t.Errorf("byte %d of %d is misjudged", i, length)
			}
		}
	}
}
