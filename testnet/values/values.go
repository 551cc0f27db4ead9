// Package values helps to test replicated values and their formats.
package values

import (
	"bytes"
	"encoding/hex"
	"flag"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
	"pgregory.net/rapid"
)

var update = flag.Bool("update", false, "write the golden files anew")

// Golden compares bytes with testdata/NAME.golden, which holds them in hex.
func Golden(t *testing.T, name string, got []byte) {
	t.Helper()
	if *update {
		path := filepath.Join("testdata", name+".golden")
		if err := os.WriteFile(path, []byte(hex.EncodeToString(got)+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want := golden(t, name); !bytes.Equal(got, want) {
		t.Errorf("%s: the format has changed, and other versions would not understand it\ngot  %x\nwant %x", name, got, want)
	}
}

func golden(t testing.TB, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name+".golden"))
	if err != nil {
		t.Fatal(err)
	}
	b, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Message encodes values as msgpack. []int{n} encodes only the header of an array of n elements,
// and uint32(n) only that of n bytes.
func Message(values ...any) []byte {
	var b bytes.Buffer
	e := msgpack.NewEncoder(&b)
	for _, v := range values {
		switch v := v.(type) {
		case nil:
			e.EncodeNil()
		case int:
			e.EncodeInt(int64(v))
		case string:
			e.EncodeString(v)
		case []byte:
			e.EncodeBytes(v)
		case []int:
			e.EncodeArrayLen(v[0])
		case uint32:
			e.EncodeBytesLen(int(v))
		}
	}
	return b.Bytes()
}

// Frugal checks that a short message cannot make a decoder allocate much memory, whatever lengths
// it claims.
func Frugal(t *testing.T, name string, read func()) {
	t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	read()
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > 16<<10 {
		t.Errorf("%s: a short message made it allocate %d bytes", name, n)
	}
}

// Seeds adds golden files to the corpus of a fuzz target, both whole and without their last byte.
func Seeds(f *testing.F, names ...string) {
	for _, name := range names {
		b := golden(f, name)
		f.Add(b)
		f.Add(b[:len(b)-1])
	}
}

// Semilattice checks that join is commutative, associative and idempotent, and yields an upper
// bound. join must return a new value.
func Semilattice[V any](t *rapid.T, join func(a, b V) V, equal func(a, b V) bool, a, b, c V) {
	ab := join(a, b)
	for law, holds := range map[string]bool{
		"commutative":    equal(ab, join(b, a)),
		"associative":    equal(join(ab, c), join(a, join(b, c))),
		"idempotent":     equal(join(a, a), a),
		"an upper bound": equal(join(ab, a), ab) && equal(join(ab, b), ab),
	} {
		if !holds {
			t.Fatalf("not %s:\n%+v\n%+v\n%+v", law, a, b, c)
		}
	}
}
