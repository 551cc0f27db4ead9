package httpapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limiter"
)

// maxTakes is how many takes one batch may hold.
const maxTakes = 1000

// batch is the body of POST /v1/take.
type batch struct {
	Takes  []batchTake `json:"takes"`
	Atomic bool        `json:"atomic"`
}

// batchTake has limit, key or keys, and the parameters of a take, such as cost.
type batchTake map[string]json.RawMessage

const batchHelp = `expected {"takes":[{"limit":"per-user","key":"alice","cost":1}],"atomic":false}`

// takeBatch is POST /v1/take. It answers 200 if every take was allowed, and otherwise 429, with the
// body of each take in order: {"allowed":false,"takes":[…]}.
func (s *API) takeBatch(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	in, results, err := s.prepareBatch(w, r)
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
	if i := slices.IndexFunc(results, isMistaken); i >= 0 {
		all := s.decisions.TakeAll(results[i : i+1])
		return 0, fmt.Errorf("takes[%d]: %w", i, all.Err())
	}
	s.decisions.TakeEach(results)
	all := decision.Join(results)
	return s.writeBatch(w, &all, results), nil
}

// prepareBatch reads a batch and prepares its takes. It takes nothing.
func (s *API) prepareBatch(w http.ResponseWriter, r *http.Request) (batch, []decision.Result, error) {
	in, err := readBatch(w, r)
	if err != nil {
		return in, nil, err
	}
	reqs, results, limits := make([]decision.Request, len(in.Takes)), make([]decision.Result, len(in.Takes)), 0
	set := s.Limiter.InForce()
	for i, t := range in.Takes {
		reqs[i].Set = set
		if err = s.parseInBatch(&reqs[i], t); err == nil {
			err = s.decisions.Prepare(&reqs[i], &results[i])
		}
		if err != nil {
			s.decisions.LogMissingKey(&reqs[i], err)
			return in, nil, fmt.Errorf("takes[%d]: %w", i, err)
		}
		if limits += len(results[i].Asks()); limits > maxTakes {
			return in, nil, api.Refuse("the batch uses more than %d limits, counting each limit of a group; split it into smaller batches", maxTakes)
		}
	}
	return in, results, nil
}

// isMistaken tells whether a prepared take costs too much through the caller's fault, and not because the customer has a small plan. That
// rejects even a batch that is not atomic. Other denials affect only their own take.
func isMistaken(res decision.Result) bool {
	return res.Customer == "" && slices.ContainsFunc(res.Asks(), func(a limiter.Ask) bool {
		return a.TooLarge && !a.Limit.Shadow && a.Cost > a.Limit.Default().Capacity.Whole()
	})
}

// readWithin is how long a client may take to read the answer to a batch.
const readWithin = 5 * time.Second

// writeBatch answers piece by piece: a client that does not read it holds no memory for the whole, and the rest not for long.
func (s *API) writeBatch(w http.ResponseWriter, all *decision.Result, results []decision.Result) int {
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(readWithin))
	status := http.StatusOK
	if !all.Allowed {
		status = http.StatusTooManyRequests
	}
	h := w.Header()
	h["Content-Type"] = jsonType
	s.setRateLimit(h, all)
	w.WriteHeader(status)
	b := fmt.Appendf(nil, `{"allowed":%v,"takes":[`, all.Allowed)
	for i := range results {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(s.appendTake(append(b, '{'), &results[i]), '}')
		if _, err := w.Write(b); err != nil {
			break
		}
		b = b[:0]
	}
	w.Write([]byte("]}\n"))
	return status
}

func (s *API) parseInBatch(req *decision.Request, t batchTake) error {
	var keys map[string]word
	var args decision.Args
	var invalid error
	for name, raw := range t {
		var value word
		var err error
		switch lower := strings.ToLower(name); {
		case lower == "limit":
			err = json.Unmarshal(raw, &req.Name)
		case lower == "keys":
			err = json.Unmarshal(raw, &keys)
		case lower == "key" && string(raw) == "null":
		case lower == "key":
			err = value.UnmarshalJSON(raw)
			req.Key = string(value)
		default:
			f := jsonFieldOf(name, raw)
			if f.invalid != nil {
				invalid = unreadable(f.invalid, badBody)
			}
			err = args.Add(name, f.value)
		}
		if err != nil {
			return unreadable(err, "invalid JSON (%v); "+batchHelp)
		}
	}
	switch {
	case keys != nil && req.Key != "":
		return api.Refuse("key and keys are mutually exclusive; send only one of them")
	case keys == nil && req.Key == "":
		return api.Refuse("the key is missing; %s", batchHelp)
	}
	for name, value := range keys {
		if err := args.Add(name, string(value)); err != nil {
			return err
		}
	}
	req.Example = batchExample
	if invalid != nil {
		return cmp.Or(args.Only("parameter", s.decisions.ArgNames(req)), invalid)
	}
	return s.decisions.Parse(req, args)
}

// batchExample is decision.Request.Example for a take in a batch.
func batchExample(_ decision.Op, name string, keys []string) string {
	return fmt.Sprintf(`{"limit":%q,"keys":{"%s":"…"}}`, name, strings.Join(keys, `":"…","`))
}

func readBatch(w http.ResponseWriter, r *http.Request) (in batch, err error) {
	if r.URL.RawQuery != "" {
		return in, api.Refuse("a batch does not accept a query; %s", batchHelp)
	}
	body, err := readBody(w, r)
	if err != nil {
		return in, err
	}
	if commas(body) > 8*maxTakes { // to decode 340,000 takes of a megabyte takes 200 ms
		return in, api.Refuse("too many takes; a batch must have 1 to %d", maxTakes)
	}
	if err := readJSON(body, &in, batchHelp); err != nil {
		return in, err
	}
	if n := len(in.Takes); n < 1 || n > maxTakes {
		return in, api.Refuse("the batch has %d takes; it must have 1 to %d", n, maxTakes)
	}
	return in, nil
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
