package httpapi

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/caller"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/inbound"
)

// A call names a limit, or a group of them, and a key. There are two ways to do that:
//
//	/v1/take/api/alice                     one key, for every limit of the group that has one
//	/v1/take/chat?org=acme&user=ann        each limit's key, by the names that the config gives it

// call holds the working memory of one request. It is pooled, because allocating it would be a
// significant part of the cost of a take.
type call struct {
	req     decision.Request
	res     decision.Result
	source  inbound.Source
	request *http.Request

	described caller.Request  // the request that a middleware has described; see API.describe
	args      [8]decision.Arg // storage for the query parameters, to avoid an allocation
	body      [128]byte       // storage for a small body, such as one with only an idempotency key
	unusedKey string          // see api.Take
}

var calls = sync.Pool{New: func() any { return new(call) }}

// call returns the handler of /v1/{op}/{limit}/{key}. The handler parses and decides the request,
// and then calls encode to write the response.
func (s *API) call(op decision.Op, encode func(w http.ResponseWriter, c *call) (int, error)) handler {
	return s.callWith(op, (*decision.Service).Do, op == decision.Credit || op == decision.Reset, encode)
}

// operation carries out a request.
type operation func(*decision.Service, *decision.Request, *decision.Result) error

// callWith is like API.call, but passes the parsed request to the given operation. The parameter
// audited must be true if that operation writes to the audit log.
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
			c.req = decision.Request{Op: op, Name: name, Key: key, Example: pathExample}
			c.request = r
			c.unusedKey = ""
			if audited {
				c.req.Caller = s.callerOf(r)
			}
			if audited && op == decision.Take { // a refund is parsed as the take that it undoes; unlike a real take, it is audited
				if c.req.Age, err = ageOf(r); err != nil {
					return 0, err
				}
			}
			if err := s.decideCall(w, c, body, do); err != nil {
				return 0, err
			}
			// Only a top-up returns ErrReloaded; it is then decided again with the new limits.
			if status, err := encode(w, c); !errors.Is(err, account.ErrReloaded) {
				return status, err
			}
		}
	}
}

// decideCall fills in c.req from the headers, the query and the body, and runs the given operation
// on it. The caller must have set the name and the key.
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
	c.req.HasHeaderKey = header != ""
	if c.req.Op == decision.Charge || c.req.Op == decision.Credit {
		c.req.IdempotencyKey = header
	}
	if r.URL.RawQuery != "" || r.ContentLength != 0 {
		if err := s.parse(c, body); err != nil {
			return err
		}
	}
	if takes && slices.Contains(r.Header[amountsHeader], "optional") {
		c.req.Missing = decision.MissingIsZero
	}
	c.req.Anonymous = takes && c.req.IdempotencyKey != "" && s.Gate.Credential(authorizationOf(r)) == "none"
	err := do(&s.decisions, &c.req, &c.res)
	if err == nil {
		if header != "" || c.res.Key == decision.KeyIgnored {
			reportIgnoredKeys(w, c, header)
		}
		if takes && c.req.Attributes != nil {
			s.detectProxy(c)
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
func (s *API) parse(c *call, body received) error {
	args, err := appendParams(c.args[:0], c.request, body)
	if err != nil {
		return nameFirst(err, func(name string) error { return s.decisions.CheckName(&c.req, name) })
	}
	return s.decisions.ParseKeyed(&c.req, args)
}

// bucketPath splits {limit}/{key} and decodes both parts. The key is empty if the path has none;
// the query then supplies it. Splitting comes before decoding, so that a key may contain slashes
// encoded as %2F. An unencoded slash is an error, because ".../alice/" would silently be a
// different bucket than ".../alice".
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

// pathText decodes a part of r's path. If RawPath is empty, net/url has already decoded the path,
// and it contained no encoded slash.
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

// pathExample returns an example of a valid URL, for error messages. It implements
// decision.Request.Example.
func pathExample(op decision.Op, name string, keys []string) string {
	if len(keys) == 1 {
		return "/v1/" + op.String() + "/" + name + "/KEY"
	}
	return "/v1/" + op.String() + "/" + name + "?" + strings.Join(keys, "=…&") + "=…"
}
