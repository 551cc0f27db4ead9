package wire

import (
	"bytes"
	"strings"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
)

// The test covers the values around each power of two, because that is where msgpack switches
// encodings.
func TestAppendMatchesEncoder(t *testing.T) {
	var want bytes.Buffer
	enc := msgpack.NewEncoder(&want)
	check := func(what string, v any, got []byte, err error) {
		t.Helper()
		if err != nil || !bytes.Equal(got, want.Bytes()) {
			t.Errorf("%s %d: got %.9x, want %.9x (%v)", what, v, got, want.Bytes(), err)
		}
		want.Reset()
	}
	for bit := range 65 {
		power := uint64(1) << bit
		for _, v := range []uint64{power - 1, power, power + 1} {
			check("unsigned", v, AppendUint(nil, v), enc.EncodeUint(v))
			check("signed", int64(v), AppendInt(nil, int64(v)), enc.EncodeInt(int64(v)))
			check("signed", -int64(v), AppendInt(nil, -int64(v)), enc.EncodeInt(-int64(v)))
			if bit <= 16 {
				text := strings.Repeat("a", int(v))
				check("array", v, AppendArray(nil, int(v)), enc.EncodeArrayLen(int(v)))
				check("string", v, AppendString(nil, text), enc.EncodeString(text))
			}
		}
	}
}
