package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/go-faster/jx"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/headers"
)

// maxTakes is how many takes one batch may hold.
const maxTakes = 1000

// batch is the body of POST /v1/take, and the working memory for it. It is pooled like call.
type batch struct {
	Takes  []batchTake
	Atomic bool

	decoder jx.Decoder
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
