package httpapi

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/caller"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/inbound"
)

// A call names a limit, or a group of them, and a key. There are two ways to do that:
//
//	/v1/take/api/alice                     one key, for every limit of the group that has one
//	/v1/take/chat?org=acme&user=ann        each limit's key, by the names that the config gives it

// call is the memory that one request needs. It is pooled, as a take is too quick to allocate it.
type call struct {
	req     decision.Request
	res     decision.Result
	source  inbound.Source
	request *http.Request

	described caller.Request  // see describe
	args      [8]decision.Arg // room for those of the query
	body      [128]byte       // room for an idempotency key
	unusedKey string          // see api.Take
}

var calls = sync.Pool{New: func() any { return new(call) }}

// call returns the handler of /v1/{op}/{limit}/{key}: it parses the request, has it decided, and leaves the response to encode.
func (s *API) call(op decision.Op, encode func(w http.ResponseWriter, c *call) (int, error)) handler {
	return s.callWith(op, (*decision.Service).Do, op == decision.Credit || op == decision.Reset, encode)
}

// operation carries out a request.
type operation func(*decision.Service, *decision.Request, *decision.Result) error

// callWith is call with another operation on the parsed request. audited says whether that writes to the audit log.
func (s *API) callWith(op decision.Op, do operation, audited bool, encode func(w http.ResponseWriter, c *call) (int, error)) handler {
	return func(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
		c := calls.Get().(*call)
		defer calls.Put(c)
		name, key, err := bucketPath(r, rest)
		if err != nil {
			return 0, err
		}
		body := receive(w, r, c.body[:])
		for {
			c.req, c.request, c.unusedKey = decision.Request{Op: op, Name: name, Key: key, Example: pathExample}, r, ""
			if audited {
				c.req.Caller = s.callerOf(r)
			}
			if audited && op == decision.Take { // a refund
				if c.req.Age, err = ageOf(r); err != nil {
					return 0, err
				}
			}
			if err := s.decideCall(w, c, body, do); err != nil {
				return 0, err
			}
			if status, err := encode(w, c); !errors.Is(err, account.ErrReloaded) { // only a top-up returns that
				return status, err
			}
		}
	}
}

// decideCall completes a request that has its name and its key, and has it decided.
func (s *API) decideCall(w http.ResponseWriter, c *call, body received, do operation) error {
	r, takes := c.request, c.req.Op == decision.Take
	if err := s.checkTimeout(w, r, &c.req); err != nil {
		return err
	}
	if description := r.Header[requestHeader]; takes && description != nil {
		if err := s.describe(w, c, description); err != nil {
			return err
		}
		c.req.SourceID = description[0]
	}
	header := headerKey(r)
	if c.req.Op == decision.Charge || c.req.Op == decision.Credit {
		c.req.IdempotencyKey = header
	}
	if r.URL.RawQuery != "" || r.ContentLength != 0 {
		if err := s.parse(w, c, body); err != nil {
			return err
		}
	}
	if takes && slices.Contains(r.Header[amountsHeader], "optional") {
		c.req.Missing = decision.MissingIsZero
	}
	c.req.Anonymous = takes && c.req.IdempotencyKey != "" && s.Gate.Credential(r.Header.Get("Authorization")) == "none"
	err := do(&s.decisions, &c.req, &c.res)
	if err == nil {
		if header != "" || c.res.Key == decision.KeyIgnored {
			s.reportIgnoredKeys(w, c, header)
		}
		return c.res.Err() // 403 for a block, 400 for a cost above the capacity
	}
	if c.req.Attributes != nil {
		return inbound.ForMiddleware(err)
	}
	return err
}

var amountsHeader = http.CanonicalHeaderKey(api.HeaderAmounts)

// parse completes a request from the query and the body.
func (s *API) parse(w http.ResponseWriter, c *call, body received) error {
	r, req := c.request, &c.req
	args, err := appendQueryArgs(c.args[:0], r)
	switch {
	case req.Op == decision.Read && req.Key != "": // what a read does not need may be wrong
		args, _ = paramsOf(r, body, "")
		args, _ = splitKnown(args, s.decisions.ArgNames(req))
	case err != nil:
		return err
	case r.ContentLength == 0:
	case req.Op == decision.Take || req.Op == decision.Reserve || req.Op == decision.Credit:
		args, err = s.addBody(w, body, args, bodyRules{
			route: req.Op.String(), known: s.decisions.ArgNames(req), amounts: s.amountArgs(req),
			idempotent: req,
			check: func(args decision.Args) error {
				trial := *req
				return s.decisions.Parse(&trial, slices.DeleteFunc(slices.Clone(args), func(a decision.Arg) bool { return s.decisions.IsIdempotencyArg(req, a.Name) }))
			},
		})
		return cmp.Or(err, s.decisions.ParseKeyed(req, args))
	default:
		if args, err = paramsOf(r, body, ""); err != nil {
			return err
		}
	}
	return s.decisions.ParseKeyed(req, args)
}

// amountArgs returns bodyRules.amounts for a request.
func (s *API) amountArgs(req *decision.Request) (all [][]string) {
	amounts := s.decisions.AmountNames(req)
	if len(amounts) == 0 || len(s.decisions.Limits(req)) == 1 {
		return [][]string{append(amounts, req.Op.CostName())}
	}
	for _, name := range amounts {
		all = append(all, []string{name})
	}
	return all
}

// bucketPath splits {limit}/{key}. Without a key, the query names it. The split comes before the decoding, so that a key may
// hold slashes, written %2F. A bare one is refused: ".../alice/" would quietly be another bucket than ".../alice".
func bucketPath(r *http.Request, rest string) (limit, key string, err error) {
	limit, key, found := strings.Cut(rest, "/")
	switch {
	case limit == "":
		return "", "", api.Refuse("the limit name is missing; the path must end in LIMIT/KEY")
	case found && key == "":
		return "", "", api.Refuse("the key is missing; the path must end in LIMIT/KEY, with a key of 1 to 255 bytes")
	case strings.Contains(key, "/"):
		return "", "", api.Refuse("the key contains an unescaped slash; encode it as %%2F")
	}
	if limit, err = pathText(r, limit); err == nil {
		key, err = pathText(r, key)
	}
	return limit, key, err
}

// pathText decodes a part of r's path. Without a RawPath, net/url has done it, and no slash was among what it decoded.
func pathText(r *http.Request, part string) (text string, err error) {
	text = part
	if r.URL.RawPath != "" {
		text, err = url.PathUnescape(part)
	}
	if err != nil || !utf8.ValidString(text) {
		return "", api.Refuse("the path is not valid percent-encoded UTF-8")
	}
	return text, nil
}

// pathExample is decision.Request.Example for calls with a path.
func pathExample(op decision.Op, name string, keys []string) string {
	if len(keys) == 1 {
		return "/v1/" + op.String() + "/" + name + "/KEY"
	}
	return "/v1/" + op.String() + "/" + name + "?" + strings.Join(keys, "=…&") + "=…"
}
