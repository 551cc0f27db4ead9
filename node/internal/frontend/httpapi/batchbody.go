package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"net/http"
	"strings"

	"github.com/go-faster/jx"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
)

const maxCommas = 8 * maxTakes

func readBatch(w http.ResponseWriter, r *http.Request, in *batch) error {
	if r.URL.RawQuery != "" {
		return api.Refuse("a batch does not accept a query; %s", batchHelp)
	}
	body := receive(w, r, in.room)
	if body.err != nil {
		return body.err
	}
	if len(body.data) > maxCommas && commas(body.data) > maxCommas { // to decode 340,000 takes of a megabyte takes 200 ms
		return api.Refuse("too many takes; a batch must have 1 to %d", maxTakes)
	}
	if !in.read(body.data) {
		type batch struct { // only for the message
			Takes  json.RawMessage `json:"takes"`
			Atomic bool            `json:"atomic"`
		}
		return cmp.Or[error](readJSON(body.data, new(batch), batchHelp), api.Refuse("the body must be an object, and its takes an array; %s", batchHelp))
	}
	if n := len(in.Takes); n < 1 || n > maxTakes {
		return api.Refuse("the batch has %d takes; it must have 1 to %d", n, maxTakes)
	}
	return nil
}

// commas counts those outside of strings. A take has two or three, and more if it names keys.
func commas(text []byte) (n int) {
	for i, quoted := 0, false; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			quoted = !quoted
		case ',':
			if !quoted {
				n++
			}
		}
	}
	return n
}

// batchTake is one take of a batch.
type batchTake struct {
	limit, key string
	hasKeys    bool
	args       decision.Args // the keys, and parameters such as cost

	malformed error // the first member that cannot be read
	invalid   error // a parameter whose value is neither a string nor a number
}

// read fills an empty batch from its body, and reports whether that is well formed.
func (b *batch) read(body []byte) bool {
	in := &b.decoder
	in.ResetBytes(body)
	err := in.ObjBytes(func(in *jx.Decoder, name []byte) (err error) {
		isTakes := bytes.EqualFold(name, []byte("takes"))
		switch {
		case !isTakes && !bytes.EqualFold(name, []byte("atomic")):
			return errors.ErrUnsupported
		case isTakes:
			return b.readTakes(in)
		case in.Next() == jx.Null:
			return in.Null()
		}
		b.Atomic, err = in.Bool()
		return err
	})
	return err == nil && isAtEnd(in, body)
}

func (b *batch) readTakes(in *jx.Decoder) error {
	clear(b.Takes)
	b.Takes = b.Takes[:0]
	if in.Next() == jx.Null {
		return in.Null()
	}
	previous := ""
	return in.Arr(func(in *jx.Decoder) error {
		b.Takes = append(b.Takes, batchTake{})
		t := &b.Takes[len(b.Takes)-1]
		err := t.read(in, previous)
		previous = t.limit
		return err
	})
}

// read keeps errors in t, so that they are reported with its index. It allocates no name for the
// likely limit.
func (t *batchTake) read(in *jx.Decoder, likely string) error {
	if in.Next() != jx.Object {
		t.reject(errors.New("a take must be an object"))
		return in.Skip()
	}
	return eachMember(in, func(name string, raw jsontext.Value) error {
		if raw.Kind() == '{' && strings.EqualFold(name, "keys") {
			return t.readKeys(raw)
		}
		t.reject(t.set(name, raw, likely))
		return nil
	})
}

func (t *batchTake) readKeys(object jsontext.Value) error {
	if t.hasKeys {
		t.reject(errors.New("keys is repeated"))
	}
	t.hasKeys = true
	return eachMember(jx.DecodeBytes(object), func(name string, raw jsontext.Value) error {
		value, invalid := readWord(raw)
		t.reject(cmp.Or(invalid, t.args.Add(name, value)))
		return nil
	})
}

// set stores any member but an object of keys.
func (t *batchTake) set(name string, raw jsontext.Value, likely string) (err error) {
	lower := name
	if name != "limit" && name != "key" {
		lower = strings.ToLower(name)
	}
	switch {
	case lower != "limit" && lower != "key" && lower != "keys":
		f := jsonFieldOf(name, raw)
		t.invalid = cmp.Or(t.invalid, unreadable(f.invalid, badBody))
		err = t.args.Add(name, f.value)
	case raw.Kind() == 'n':
	case lower == "key":
		t.key, err = readWord(raw)
	case lower == "keys":
		err = errors.New("keys must be an object")
	case raw.Kind() != '"':
		err = errors.New("limit must be a string")
	case string(raw[1:len(raw)-1]) == likely && !strings.Contains(likely, `\`):
		t.limit = likely
	default:
		t.limit, err = readWord(raw)
	}
	return err
}

// reject notes that a take is malformed, unless err is nil.
func (t *batchTake) reject(err error) {
	if err != nil && t.malformed == nil {
		t.malformed = unreadable(err, "invalid JSON (%v); "+batchHelp)
	}
}
