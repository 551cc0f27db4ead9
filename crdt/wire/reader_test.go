package wire

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"

	"github.com/openclaw/edge/testnet/values"
)

const most = 1<<62 - 1

// forms returns all msgpack encodings of the integer v.
func forms(v int64) (all [][]byte) {
	wide := func(code byte, size int) {
		all = append(all, append([]byte{code}, binary.BigEndian.AppendUint64(nil, uint64(v))[8-size:]...))
	}
	for i, size := range []int{1, 2, 4, 8} {
		bits := 8 * size
		if size == 8 || v >= 0 && v < 1<<bits {
			if v >= 0 {
				wide(msgpcode.Uint8+byte(i), size)
			}
		}
		if size == 8 || v >= -1<<(bits-1) && v < 1<<(bits-1) {
			wide(msgpcode.Int8+byte(i), size)
		}
	}
	if v >= -32 && v < 128 {
		all = append(all, []byte{byte(v)})
	}
	return all
}

// Of all encodings of an integer, the reader accepts only the one that the encoder writes.
func TestIntegersHaveOneForm(t *testing.T) {
	edges := []int64{0, 1, 31, 32, 33, 127, 128, 255, 256, 1<<15 - 1, 1 << 15, 1<<16 - 1, 1 << 16, 1<<31 - 1, 1 << 31, 1<<32 - 1, 1 << 32, most}
	for _, v := range edges {
		for _, v := range []int64{v, -v, -v - 1} {
			if v < -most {
				continue
			}
			var own bytes.Buffer
			if err := msgpack.NewEncoder(&own).EncodeInt(v); err != nil {
				t.Fatal(err)
			}
			for _, form := range append(forms(v), own.Bytes()) {
				want := bytes.Equal(form, own.Bytes())
				r := NewReader(form)
				if got := r.Int(most); (r.err == nil && got == v && r.Left() == 0) != want {
					t.Errorf("%x as %d: %v, %v; want it read: %v", form, v, got, r.err, want)
				}
				r = NewReader(form)
				if got := r.Uint(1<<64 - 1); (r.err == nil && got == uint64(v) && r.Left() == 0) != (want && v >= 0) {
					t.Errorf("%x as unsigned %d: %v, %v", form, v, got, r.err)
				}
				r = NewReader(form[:len(form)-1])
				r.Int(most)
				if r.err == nil {
					t.Errorf("%x cut short is read", form)
				}
			}
		}
	}
}

// The lengths of strings, byte strings and arrays must also be in their shortest form, and within
// their bounds.
func TestLengthsHaveOneForm(t *testing.T) {
	text := func(r *Reader, most int) int { return len(r.String(0, most)) }
	bin := func(r *Reader, most int) int { return len(r.Bytes(most)) }
	array := func(r *Reader, most int) int { return r.Array(most) }
	for _, n := range []int{1, 15, 16, 31, 32, 255, 256, 1<<16 - 1} {
		b := make([]byte, n)
		for name, c := range map[string]struct {
			own  []byte
			read func(r *Reader, most int) int
		}{
			"array": {values.Message([]int{n}), array}, "text": {values.Message(string(b)), text}, "bytes": {values.Message(b), bin},
		} {
			r := NewReader(c.own)
			if got := c.read(&r, n); r.err != nil || got != n {
				t.Errorf("%s of %d: %d, %v", name, n, got, r.err)
			}
			r = NewReader(c.own)
			c.read(&r, n-1)
			if r.err == nil {
				t.Errorf("%s of %d passes a bound of %d", name, n, n-1)
			}
		}
	}
	long := strings.Repeat("x", 255) // the longest string that fits the 8-bit length form
	for form, read := range map[string]func(r *Reader, most int) int{
		"\xdc\x00\x0f": array, "\xdd\x00\x00\xff\xff": array,
		"\xd9\x1f" + long[:31]: text, "\xda\x00\xff" + long: text, "\xc5\x00\xff" + long: bin, "\xc6\x00\x00\x00\xff" + long: bin,
	} {
		r := NewReader([]byte(form))
		read(&r, 1<<20)
		if r.err == nil {
			t.Errorf("%x is read", form[:3])
		}
	}
}

func TestOtherTypesAreRefused(t *testing.T) {
	for name, read := range map[string]func(r *Reader){
		"an integer":          func(r *Reader) { r.Uint(1 << 20) },
		"a signed integer":    func(r *Reader) { r.Int(1 << 20) },
		"an array":            func(r *Reader) { r.Array(1 << 20) },
		"an array of two":     func(r *Reader) { r.Tuple(2) },
		"text":                func(r *Reader) { r.String(0, 1<<20) },
		"bytes":               func(r *Reader) { r.Bytes(1 << 20) },
		"a small integer":     func(r *Reader) { r.Int(3) },
		"a text of two bytes": func(r *Reader) { r.String(2, 1<<20) },
	} {
		for _, b := range [][]byte{{0xc0}, {0xc3}, {0xca, 0, 0, 0, 0}, {0x80}, {0xd1, 0xff, 0}, {0x91, 1}, {0xa1, 'x'}, {0xc4, 1, 'x'}} {
			r := NewReader(b)
			read(&r)
			fits := name == map[byte]string{0xd1: "a signed integer", 0x91: "an array", 0xa1: "text", 0xc4: "bytes"}[b[0]]
			if (r.Err() == nil) != fits {
				t.Errorf("%x is read as %s: %v", b, name, r.Err())
			}
			r.Fail("late")
			if r.Err().Error() == "late" != fits {
				t.Errorf("%x as %s: the first error does not stay, but %v", b, name, r.Err())
			}
		}
	}
}
