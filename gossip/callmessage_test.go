package gossip

import (
	"bytes"
	"encoding/hex"
	"testing"
)

var sampleCall = callMessage{typ: callRequest, method: 7, from: 1, to: 2, id: 3, body: []byte("hi")}

func TestCallMessageGoldenBytes(t *testing.T) {
	const want = "800700000000000000010000000000000002000000000000000368693b65be5f"
	if got := hex.EncodeToString(sampleCall.encode()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzCallMessage(f *testing.F) {
	f.Add(sampleCall.encode())
	f.Add([]byte{callResponse})
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, ok := decodeCallMessage(b); ok && !bytes.Equal(m.encode(), b) {
			t.Errorf("%x decodes to %+v", b, m)
		}
	})
}
