package accountlog

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/strict/group"
)

const goldenRequest = "\x01\x02\x03\x04\x01l\x01k\x01i\x0a\x01"

var goldenResponses = map[string]response{
	"\x00":                  {outcome: notExecuted},
	"\x01":                  {outcome: inDoubt},
	"\x02\x0a\x00\x02\x01r": {outcome: committed, Committed: account.Committed{Granted: account.Granted{Tokens: 5, Revoked: true}, Record: []byte("r")}},

	"\x03\x99\x03\x01\x01d\x05other": {outcome: rejected, refusal: api.Refusal{Status: 409, Again: true, Detail: "d", Code: api.CodeOther}},
}

func TestGoldenBytes(t *testing.T) {
	want := request{nonce: 1, term: group.Term{Log: 2, Number: 3}, limits: 4}
	want.TopUp, want.Revoke = account.TopUp{Limit: "l", Key: "k", ID: "i", Tokens: 5}, true
	if got, err := decodeRequest([]byte(goldenRequest)); err != nil || got != want || string(want.encode()) != goldenRequest {
		t.Errorf("decoded %+v, %v; encoded %q", got, err, want.encode())
	}
	for golden, want := range goldenResponses {
		if got, err := decodeResponse([]byte(golden)); err != nil || !reflect.DeepEqual(got, want) || string(want.encode()) != golden {
			t.Errorf("%q: decoded %+v, %v; encoded %q", golden, got, err, want.encode())
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(goldenRequest))
	for golden := range goldenResponses {
		f.Add([]byte(golden))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if req, err := decodeRequest(b); err == nil {
			if again, err := decodeRequest(req.encode()); err != nil || again != req {
				t.Errorf("%+v became %+v, %v", req, again, err)
			}
		}
		if res, err := decodeResponse(b); err == nil {
			if again, err := decodeResponse(res.encode()); err != nil || !bytes.Equal(again.encode(), res.encode()) {
				t.Errorf("%+v became %+v, %v", res, again, err)
			}
		}
	})
}
