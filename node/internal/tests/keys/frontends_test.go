package keys

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/caller"
	"github.com/openclaw/edge/node/middleware"
)

// call is one way to reach a bucket. Names are in lower case for HTTP, in upper case for Redis, and
// in mixed case for Go.
type call struct {
	name string
	do   func(values []string) (result string)
}

// family is the calls that receive the values in the same form.
type family struct {
	name  string
	calls []call
}

// families returns all calls, in the order in which they run. Within a family, calls that only read
// or refund follow those that create buckets.
func (f *fixture) families() []family {
	return []family{{"KEY", f.keyCalls()}, {"NAMED", f.namedCalls()}, {"ENVOY", f.envoyCalls()}, {"REQUEST", f.requestCalls()}, {"PARTS", f.partsCalls()}}
}

// keyCalls pass one key, with its parts joined.
func (f *fixture) keyCalls() []call {
	path := func(route string, v []string) string {
		return "/v1/" + route + "/" + name + "/" + url.PathEscape(join(v))
	}
	calls := []call{
		{"take", func(v []string) string { return f.post(path("take", v), "") }},
		{"batch", func(v []string) string { return f.batch(`"key":` + jsonString(join(v))) }},
		{"reserve", func(v []string) string { return f.post(path("reserve", v)+"?cost=1&ttl=1h", "") }},
		{"charge", func(v []string) string { return f.post(path("charge", v)+"?cost=1", "") }},
		{"credit", func(v []string) string { return f.post(path("credit", v)+"?tokens=1", "") }},
		{"bucket", func(v []string) string { return f.bucket(path("buckets", v)) }},
		{"reset", func(v []string) string { return f.post(path("reset", v), "") }},
		{"vote", func(v []string) string {
			return f.post("/v1/ratings/film", `{"vote":1,"rater":`+jsonString(join(v))+"}")
		}},
		{"TAKE", func(v []string) string { return f.command("TAKE", name, join(v)) }},
		{"RESERVE", func(v []string) string { return f.command("RESERVE", name, join(v), "cost=1", "ttl=1h") }},
		{"CHARGE", func(v []string) string { return f.command("CHARGE", name, join(v), "cost=1") }},
		{"RESET", func(v []string) string { return f.command("RESET", name, join(v)) }},
		{"Middleware", func(v []string) string {
			return f.middleware(middleware.Config{Key: func(*http.Request) string { return join(v) }}, f.direct(nil))
		}},
		{"Take", func(v []string) string { _, err := f.node.Take(name, join(v), 1); return f.resultOf(err) }},
		{"Check", func(v []string) string { return f.resultOf(check(f.node, name, join(v))) }},
		{"Decide", func(v []string) string { return f.decide(node.Request{Key: join(v)}) }},
		{"Reserve", func(v []string) string { _, err := f.node.Reserve(name, join(v), 1, time.Hour); return f.resultOf(err) }},
		{"Charge", func(v []string) string { _, err := f.node.Charge(name, join(v), 1); return f.resultOf(err) }},
		{"Credit", func(v []string) string { _, err := f.node.Credit(name, join(v), 1); return f.resultOf(err) }},
		{"Look", func(v []string) string {
			b, err := f.node.Look(name, join(v))
			return cmp.Or(f.resultOf(err), f.marked(b.Used.Tokens()))
		}},
		{"Reset", func(v []string) string { return f.resultOf(f.node.Reset(name, join(v))) }},
		{"Stored", func(v []string) string { return quote(f.limit.Stored(join(v))) }},
		{"api.InPath", func(v []string) string { return quote(rewritten(f.places, join(v))) }},
		{"api.Stored", func(v []string) string { return quote(fromStored(f.places, join(v))) }},
	}
	if !f.sized {
		return append(calls, call{"topup", func(v []string) string { return f.topUp(path("topup", v) + "?tokens=1") }})
	}
	size := strconv.Itoa(capacity)
	return append(calls,
		call{"take-size", func(v []string) string { return f.post(path("take", v)+"?refill_rate=1/h&capacity="+size, "") }},
		call{"CL.THROTTLE", func(v []string) string {
			return f.command("CL.THROTTLE", join(v), strconv.Itoa(capacity-1), "1", "3600")
		}},
		call{"Stored-size", func(v []string) string { return quote(f.limit.Stored(join(v) + "\x001/3600000000")) }})
}

// namedCalls returns the calls that pass each part of the key by its name.
//
// /v1/usage and top-ups accept both a raw value and the form in which responses show it, such as a
// hash, and choose by which bucket is in use. So they run twice: first when only keyCalls have used
// a bucket, that of the form in responses, and again after the calls by name have used theirs.
func (f *fixture) namedCalls() []call {
	query := func(v []string) string {
		q := url.Values{}
		for key, value := range f.named(v) {
			q.Set(key, value)
		}
		return q.Encode()
	}
	path := func(route string, v []string) string { return "/v1/" + route + "/" + name + "?" + query(v) }
	each := func(v []string, format func(key, value string) string) (all []string) {
		for key, value := range f.named(v) {
			all = append(all, format(key, value))
		}
		slices.Sort(all)
		return all
	}
	object := func(v []string) string {
		return "{" + strings.Join(each(v, func(key, value string) string { return jsonString(key) + ":" + jsonString(value) }), ",") + "}"
	}
	calls := []call{
		{"query", func(v []string) string { return f.post(path("take", v), "") }},
		{"body", func(v []string) string { return f.post("/v1/take/"+name, object(v)) }},
		{"batch-keys", func(v []string) string { return f.batch(`"keys":` + object(v)) }},
		{"reserve-keys", func(v []string) string { return f.post(path("reserve", v)+"&cost=1&ttl=1h", "") }},
		{"charge-keys", func(v []string) string { return f.post(path("charge", v)+"&cost=1", "") }},
		{"credit-keys", func(v []string) string { return f.post(path("credit", v)+"&tokens=1", "") }},
		{"bucket-keys", func(v []string) string { return f.bucket(path("buckets", v)) }},
		{"TAKE-keys", func(v []string) string {
			return f.command(append([]string{"TAKE", name}, each(v, func(key, value string) string { return key + "=" + value })...)...)
		}},
		{"Middleware-keys", func(v []string) string {
			return f.middleware(middleware.Config{Keys: func(*http.Request) map[string]string { return f.named(v) }}, f.direct(nil))
		}},
		{"Decide-keys", func(v []string) string { return f.decide(node.Request{Keys: f.named(v)}) }},
		{"ResetNamed", func(v []string) string { return f.resultOf(f.node.ResetNamed(name, f.named(v))) }},
	}
	if f.sized {
		return calls
	}
	usage := func(v []string) string { return f.usage("/v1/usage?" + query(v)) }
	topUp := func(v []string) string { return f.topUp(path("topup", v) + "&tokens=1") }
	return slices.Concat([]call{{"usage-shown", usage}, {"topup-shown", topUp}}, calls, []call{{"usage", usage}, {"topup-keys", topUp}})
}

// requestCalls find the values in an HTTP request.
func (f *fixture) requestCalls() []call {
	return []call{
		{"check", func(v []string) string {
			result, _ := f.send("GET", "/v1/check/"+name, f.forwarded(v).Header, "")
			return result
		}},
		{"described", func(v []string) string {
			result, _ := f.send("POST", "/v1/take/"+name, http.Header{api.HeaderRequest: {f.described(v)}}, "")
			return result
		}},
		{"Middleware-http", func(v []string) string { return f.middleware(middleware.Config{ConfiguredKeys: true}, f.direct(v)) }},
		{"Decide-http", func(v []string) string { return f.decide(node.Request{HTTP: f.direct(v)}) }},
		{"Append", func(v []string) string {
			spec := caller.ParseSpec(f.limit.Key)
			key, err := spec.Append(nil, f.forwarded(v), loopback)
			return cmp.Or(f.resultOf(err), quote(string(key)))
		}},
	}
}

// partsCalls returns the functions that split a key instead of building one. A result with
// a single part is formatted like a key, so that the golden file groups it with the calls that
// return the same key.
func (f *fixture) partsCalls() []call {
	list := func(parts []string) string {
		if len(parts) == 1 {
			return quote(parts[0])
		}
		return quoteAll(parts)
	}
	return []call{
		{"Values", func(v []string) string { return list(api.Values(join(v), len(f.names))) }},
		{"Counted", func(v []string) string {
			parts := make([]string, min(len(v), len(f.places)))
			for i := range parts {
				var err error
				if parts[i], err = normalized(f.places[i], v[i]); err != nil {
					return f.resultOf(err)
				}
			}
			return list(parts)
		}},
		{"Parts", func(v []string) string {
			spec := caller.ParseSpec(f.limit.Key)
			parts, err := spec.Parts(f.forwarded(v), loopback)
			return cmp.Or(f.resultOf(err), list(parts))
		}},
	}
}

var loopback = caller.Proxies{netip.MustParsePrefix("127.0.0.1/32")}

func (f *fixture) named(values []string) map[string]string {
	keys := map[string]string{}
	for i, key := range f.names {
		keys[key] = values[i]
	}
	return keys
}

// direct returns a request that has each value where the limit's key looks for it.
func (f *fixture) direct(values []string) *http.Request {
	r := &http.Request{Method: "GET", RequestURI: "/", URL: &url.URL{}, Header: http.Header{}, RemoteAddr: "192.0.2.1:1234"}
	query := url.Values{}
	for i, value := range values[:min(len(values), len(f.places))] {
		switch kind, field := source(f.places[i]); kind {
		case "header":
			r.Header.Set(field, value)
		case "query":
			query.Set(field, value)
		case "cookie":
			r.Header.Set("Cookie", field+"="+url.PathEscape(value))
		case "ip":
			r.RemoteAddr = value
		case "path":
			r.RequestURI = value
		case "method":
			r.Method = value
		}
	}
	if len(query) > 0 {
		separator := "?"
		if strings.Contains(r.RequestURI, "?") {
			separator = "&"
		}
		r.RequestURI += separator + query.Encode()
	}
	if parsed, err := url.ParseRequestURI(r.RequestURI); err == nil {
		r.URL = parsed
	}
	return r
}

// forwarded returns the check that a proxy on loopback sends for the direct request.
func (f *fixture) forwarded(values []string) *http.Request {
	r := f.direct(values)
	r.Header.Set("X-Forwarded-Method", r.Method)
	r.Header.Set("X-Forwarded-Uri", r.RequestURI)
	r.Header.Set("X-Forwarded-For", r.RemoteAddr)
	return &http.Request{Header: r.Header, RemoteAddr: "127.0.0.1:1234"}
}

// described returns what a remote middleware sends in api.HeaderRequest.
func (f *fixture) described(values []string) string {
	form := url.Values{api.AttrKeys: {"auto"}}
	for i, value := range values {
		switch kind, field := source(f.places[i]); kind {
		case "header":
			form.Set(api.AttrHeader+strings.ToLower(field), value)
		case "query":
			form.Set(api.AttrQuery+field, value)
		case "cookie":
			form.Set(api.AttrCookie+field, value)
		case "ip":
			form.Set(api.AttrPeer, value)
			form.Set(api.AttrHeader+"x-forwarded-for", "")
		case "path":
			form.Set(api.AttrPath, value)
		case "method":
			form.Set(api.AttrMethod, value)
		}
	}
	return form.Encode()
}

func (f *fixture) post(target, body string) string {
	result, _ := f.send("POST", target, nil, body)
	return result
}

func (f *fixture) batch(key string) string {
	return f.post("/v1/take", `{"takes":[{"limit":"`+name+`",`+key+"}]}")
}

// fetch decodes the response into body if the request is accepted.
func (f *fixture) fetch(method, target string, body any) string {
	result, response := f.send(method, target, nil, "")
	if result == accepted {
		f.must(json.Unmarshal(response, body))
	}
	return result
}

func (f *fixture) bucket(target string) string {
	var body api.Bucket
	result := f.fetch("GET", target, &body)
	return cmp.Or(result, f.marked(body.Used))
}

func (f *fixture) usage(target string) string {
	var body api.Usage
	result := f.fetch("GET", target, &body)
	if len(body.Limits) == 0 {
		return result
	}
	return quote(body.Limits[0].Key)
}

func (f *fixture) topUp(target string) string {
	var body api.ToppedUp
	result := f.fetch("POST", target, &body)
	return cmp.Or(result, quote(body.Key))
}

func (f *fixture) decide(r node.Request) string {
	r.Limit = name
	res, err := f.node.Decide(r)
	return cmp.Or(f.resultOf(err), string(res.Reason))
}

func (f *fixture) middleware(cfg middleware.Config, r *http.Request) string {
	cfg.Limit, cfg.OnFailure = name, middleware.FailClosed
	w := httptest.NewRecorder()
	f.node.Middleware(cfg)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
	return resultOfResponse(w.Code, w.Header(), w.Body.Bytes())
}

// jsonString returns text as a JSON string. Unlike json.Marshal, it keeps invalid UTF-8.
func jsonString(text string) string {
	b := []byte{'"'}
	for _, c := range []byte(text) {
		if c < ' ' || c == '"' || c == '\\' {
			b = fmt.Appendf(b, `\u%04x`, c)
		} else {
			b = append(b, c)
		}
	}
	return string(b) + `"`
}
