package httpapi

import (
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/headers"
)

// maxTakes is how many takes one batch may hold.
const maxTakes = 1000

// batch is the body of POST /v1/take, and the working memory for it. It is pooled like call.
type batch struct {
	Takes  batchTakes `json:"takes"`
	Atomic bool       `json:"atomic"`

	req     decision.Request
	results []decision.Result
	all     decision.Result
	room    []byte // storage for a small body
}

var batches = sync.Pool{New: func() any { return &batch{room: make([]byte, trustedLength)} }}

// release returns a batch to the pool, unless it is unusually large.
func (b *batch) release() {
	if cap(b.Takes) <= maxTakes/4 {
		clear(b.Takes)
		*b = batch{Takes: b.Takes[:0], results: b.results[:0], all: b.all, room: b.room}
		batches.Put(b)
	}
}

const batchHelp = `expected {"takes":[{"limit":"per-user","key":"alice","cost":1}],"atomic":false}`

// takeBatch is POST /v1/take. It answers 200 if every take was allowed, and otherwise 429, with the
// body of each take in order: {"allowed":false,"takes":[…]}.
func (s *API) takeBatch(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	in := batches.Get().(*batch)
	defer in.release()
	results, err := s.prepareBatch(w, r, in)
	if err != nil {
		return 0, err
	}
	if headerKey(r) != "" {
		w.Header()[api.HeaderIgnored] = []string{idempotencyHeader}
	}
	if in.Atomic {
		all := s.decisions.TakeAll(results)
		if all.Err() != nil {
			i := slices.IndexFunc(results, func(res decision.Result) bool { return decision.ReasonOf(res.Tightest()) == all.Reason })
			return 0, fmt.Errorf("takes[%d]: %w", i, all.Err())
		}
		return s.writeBatch(w, &all, results), nil
	}
	for i := range results {
		if isMistaken(&results[i]) {
			all := s.decisions.TakeAll(results[i : i+1])
			return 0, fmt.Errorf("takes[%d]: %w", i, all.Err())
		}
	}
	s.decisions.TakeEach(results)
	decision.JoinInto(&in.all, results)
	return s.writeBatch(w, &in.all, results), nil
}

// prepareBatch reads a request into an empty batch, and prepares its takes. It takes nothing.
func (s *API) prepareBatch(w http.ResponseWriter, r *http.Request, in *batch) ([]decision.Result, error) {
	if err := readBatch(w, r, in); err != nil {
		return nil, err
	}
	in.results = slices.Grow(in.results, len(in.Takes))[:len(in.Takes)]
	set, limits := s.Limiter.InForce(), 0
	for i := range in.Takes {
		in.req = decision.Request{}
		in.req.Set = set
		err := s.parseInBatch(&in.req, &in.Takes[i])
		if err == nil {
			err = s.decisions.Prepare(&in.req, &in.results[i])
		}
		if err != nil {
			s.decisions.LogMissingKey(&in.req, err)
			return nil, fmt.Errorf("takes[%d]: %w", i, err)
		}
		if limits += len(in.results[i].Asks()); limits > maxTakes {
			return nil, api.Refuse("the batch uses more than %d limits, counting each limit of a group; split it into smaller batches", maxTakes)
		}
	}
	return in.results, nil
}

// isMistaken tells whether a prepared take costs too much through the caller's fault, and not because the customer has a small plan. That
// rejects even a batch that is not atomic. Other denials affect only their own take.
func isMistaken(res *decision.Result) bool {
	asks := res.Asks()
	for i := range asks {
		if a := &asks[i]; a.TooLarge && !a.Limit.Shadow && a.Cost > a.Limit.Default().Capacity.Whole() {
			return res.Customer == ""
		}
	}
	return false
}

// readWithin is how long a client may take to read the answer to a batch.
const readWithin = 5 * time.Second

// batchPiece is the size in bytes from which a part of the answer to a batch is written.
const batchPiece = 1 << 10

// writeBatch answers piece by piece: a client that does not read it holds no memory for the whole, and the rest not for long.
func (s *API) writeBatch(w http.ResponseWriter, all *decision.Result, results []decision.Result) int {
	if _, isFastPath := w.(headers.Adder); !isFastPath { // which sets its own deadline
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(readWithin))
	}
	status := writeHead(w, all, s.headerOptions(), jsonField)
	writeBody(w, func(b []byte) []byte {
		b = append(strconv.AppendBool(append(b, `{"allowed":`...), all.Allowed), `,"takes":[`...)
		for i := range results {
			if i > 0 {
				b = append(b, ',')
			}
			b = append(s.appendTake(append(b, '{'), &results[i]), '}')
			if len(b) < batchPiece {
				continue
			}
			if _, err := w.Write(b); err != nil {
				break
			}
			b = b[:0]
		}
		return append(b, "]}"...)
	})
	return status
}

// batchTake is one take of a batch.
type batchTake struct {
	limit, key string
	hasKeys    bool
	args       decision.Args // the keys, and parameters such as cost

	malformed error // the first member that cannot be read
	invalid   error // a parameter whose value is neither a string nor a number
}

// batchTakes reads its elements itself, because reflection would cost a third of that.
type batchTakes []batchTake

func (all *batchTakes) UnmarshalJSONFrom(in *jsontext.Decoder) error {
	*all = (*all)[:0]
	start, err := in.ReadToken()
	switch {
	case err != nil || start.Kind() == 'n':
		return err
	case start.Kind() != '[':
		return errors.New("takes must be an array")
	}
	for previous := ""; in.PeekKind() != ']'; {
		*all = append(*all, batchTake{})
		t := &(*all)[len(*all)-1]
		if err := t.read(in, previous); err != nil {
			return err
		}
		previous = t.limit
	}
	_, err = in.ReadToken()
	return err
}

// read keeps errors in t, so that they are reported with its index. It allocates no name for the
// likely limit.
func (t *batchTake) read(in *jsontext.Decoder, likely string) error {
	if in.PeekKind() != '{' {
		t.reject(errors.New("a take must be an object"))
		return in.SkipValue()
	}
	return eachMember(in, func(name string) error {
		if strings.EqualFold(name, "keys") && in.PeekKind() == '{' {
			return t.readKeys(in)
		}
		raw, err := in.ReadValue()
		if err == nil {
			t.reject(t.set(name, raw, likely))
		}
		return err
	})
}

func (t *batchTake) readKeys(in *jsontext.Decoder) error {
	t.hasKeys = true
	return eachMember(in, func(name string) error {
		raw, err := in.ReadValue()
		if err == nil {
			value, invalid := readWord(raw)
			t.reject(cmp.Or(invalid, t.args.Add(name, value)))
		}
		return err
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

func (s *API) parseInBatch(req *decision.Request, t *batchTake) error {
	req.Name, req.Key = t.limit, t.key
	req.Example = batchExample
	switch {
	case t.malformed != nil:
		return t.malformed
	case t.hasKeys && t.key != "":
		return api.Refuse("key and keys are mutually exclusive; send only one of them")
	case !t.hasKeys && t.key == "":
		return api.Refuse("the key is missing; %s", batchHelp)
	case t.invalid != nil:
		return cmp.Or(t.args.Only("parameter", s.decisions.ArgNames(req)), t.invalid)
	}
	return s.decisions.Parse(req, t.args)
}

// batchExample is decision.Request.Example for a take in a batch.
func batchExample(_ decision.Op, name string, keys []string) string {
	return fmt.Sprintf(`{"limit":%q,"keys":{"%s":"…"}}`, name, strings.Join(keys, `":"…","`))
}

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
	if err := readJSON(body.data, in, batchHelp); err != nil {
		return err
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
