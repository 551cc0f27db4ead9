package httpapi

import (
	"cmp"
	"encoding/json"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/go-faster/jx"
)

// A batch is well formed exactly if package json accepts it, and both read the same from it.
func FuzzBatchBody(f *testing.F) {
	const take = `{"limit":"a","key":"\u00e9\ud800","keys":{"b":1e3},"cost":[{}]}`
	for _, rest := range []string{`}`, ` , "Atomic" : true } `, `,"atomic":null}`, `,"atomic":1}`, `,"takes":null}`, `,"other":1}`, `,}`, `}{}`, `}"`, `}t`, "}\x00", ``} {
		f.Add(`{"takes":[` + take + `, 1]` + rest)
	}
	for _, takes := range []string{`null`, `{}`, `[01]`, `[-]`, `[1,]`, `[{"key":"\x"}]`, "[{\"\n\":1}]", "[\"\xff\"]"} {
		f.Add(`{"t\u0061kes":` + takes + `}`)
	}
	f.Fuzz(func(t *testing.T, body string) {
		var want struct {
			Takes  []json.RawMessage
			Atomic bool
		}
		isValid := decodesStrictly(body, &want)
		var got batch
		if got.read([]byte(body)) != isValid {
			t.Fatalf("well formed: %v, want %v", !isValid, isValid)
		}
		if isValid && (len(got.Takes) != len(want.Takes) || got.Atomic != want.Atomic) {
			t.Errorf("%d takes, atomic %v; want %d, %v", len(got.Takes), got.Atomic, len(want.Takes), want.Atomic)
		}
	})
}

// The same holds for a vote.
func FuzzBallotBody(f *testing.F) {
	for _, vote := range []string{`1`, `-0`, `null`, `1.0`, `1e0`, `"1"`, `+1`, `99999999999999999999`, `1,"VOTE":null`, `1,"other":null`, `1}{`} {
		f.Add(`{"vote":` + vote + `}`)
	}
	for _, rater := range []string{`"\u00e9\ud800"`, `7`, `null`, `"a","keys":{"b":"c","d":null}`, `"a","keys":{"b":1}`, `"a","keys":null`} {
		f.Add(`{"vote":1, "Rater" : ` + rater + `}`)
	}
	f.Fuzz(func(t *testing.T, body string) {
		var fields struct {
			Vote  *int
			Rater string
			Keys  map[string]string
		}
		isValid := decodesStrictly(body, &fields)
		got, want := ballotBody{Vote: noVote}, ballotBody{*cmp.Or(fields.Vote, new(noVote)), fields.Rater, fields.Keys}
		if got.read(new(jx.Decoder), []byte(body)) != isValid {
			t.Fatalf("well formed: %v, want %v", !isValid, isValid)
		}
		if isValid && !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func decodesStrictly(body string, v any) bool {
	dec := json.NewDecoder(strings.NewReader(body))
	dec.DisallowUnknownFields()
	isText := utf8.ValidString(body) && json.Valid([]byte(body))
	return isText && strings.TrimSpace(body) != "null" && dec.Decode(v) == nil
}

func TestABatchMayStartWithAByteOrderMarkButNotRepeatKeys(t *testing.T) {
	var in batch
	body := "\ufeff" + `{"takes":[{"keys":{"a":"b"}},{"keys":{"a":"b"},"keys":{"c":"d"}}]}`
	if err := readBatch(httptest.NewRecorder(), httptest.NewRequest("POST", "/v1/take", strings.NewReader(body)), &in); err != nil {
		t.Fatal(err)
	}
	if once, twice := in.Takes[0].malformed, in.Takes[1].malformed; once != nil || twice == nil {
		t.Errorf("one object of keys: %v; two: %v", once, twice)
	}
}
