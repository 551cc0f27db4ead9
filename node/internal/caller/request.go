package caller

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/caller/jwt"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/request/netset"
)

// Request is the HTTP request that is being limited, as far as the node can see it. Keys and
// conditions both read it. Make it with Forwarded, Direct or Described.
type Request struct {
	http      *http.Request // nil for a request made by Described
	forwarded bool
	withToken bool // Authorization is the proxy's own
	form      description
	proxy     netip.Addr // the peer, if it has proven to be a proxy
	client    netip.Addr // the client's address according to the application; if zero, it is derived from the peer

	// State for evaluating conditions and claims. Subject initializes it.
	trusted    Proxies
	merged     netset.Set // more trusted proxies; see subject.TrustAlso
	tokens     *jwt.Verifier
	verified   jwt.Token
	isVerified bool
}

// Forwarded returns the original request that a proxy's check request r is about. It shares the
// headers of r, and takes its method, host and URI from X-Forwarded-* or X-Original-* headers.
func Forwarded(r *http.Request) Request { return Request{http: r, forwarded: true} }

// ForwardedWithToken is like Forwarded, for a check whose Authorization header holds the API token.
// The client's own Authorization is then in X-Client-Authorization.
func ForwardedWithToken(r *http.Request) Request {
	return Request{http: r, forwarded: true, withToken: true}
}

// TrustPeer makes the sender of a check a trusted proxy, whose X-Forwarded-For names the client.
func (r *Request) TrustPeer() { r.proxy, _ = r.peer() }

// Direct returns a request that this process is serving.
func Direct(r *http.Request) Request { return DirectBehind(r, nil) }

// DirectBehind is like Direct, for an application with its own list of trusted proxies. A non-nil
// list replaces that of the node.
func DirectBehind(r *http.Request, trusted []netip.Prefix) Request {
	return Request{http: r, client: forwarded.Client(r, trusted)}
}

// Described returns the request that a value of api.HeaderRequest describes. Unknown attributes are
// ignored.
func Described(description string) (r Request, err error) {
	if err := r.SetDescription(description); err != nil {
		return Request{}, err
	}
	return r, nil
}

// SetDescription is like Described, but reuses the memory of r. It invalidates copies of r, and the
// slices that r has returned.
func (r *Request) SetDescription(description string) error {
	if len(description) > forwarded.MaxDescribed {
		return &api.Refusal{
			Status: http.StatusRequestHeaderFieldsTooLarge,
			Detail: api.HeaderRequest + " is longer than 28000 bytes; reject the request that it describes",
		}
	}
	*r = Request{form: r.form}
	if r.form.parse(description) != nil {
		return api.Refuse("%s is not form-encoded; write it like a query, as in method=POST&path=%%2Flogin", api.HeaderRequest)
	}
	if text := r.form.first(api.AttrClient); text != "" {
		r.client, _ = api.ParseAddr(text)
	}
	return nil
}

// Has reports whether an attribute of api.Describe was supplied. Only a described request can lack one.
func (r *Request) Has(attribute string) bool { return r.http != nil || r.form.all(attribute) != nil }

// Attribute returns the values of an attribute of api.Describe, and whether r was made from a
// description (see Described). The values must not be changed. For a proxy's check, it returns
// values only if the proxy's headers disagree about the method, the host or the path: it then
// returns all candidates.
func (r *Request) Attribute(name string) (values []string, described bool) {
	switch {
	case !r.forwarded:
	case name == api.AttrMethod && r.Method() == "":
		return slices.Concat(r.http.Header[originalMethod], r.http.Header[forwardedMethod]), false
	case name == api.AttrHost && r.Host() == "":
		return r.http.Header["X-Forwarded-Host"], false
	case name == api.AttrPath && r.Target() == "":
		return slices.Concat(r.http.Header[originalURI], r.http.Header[forwardedURI]), false
	}
	return r.form.all(name), r.http == nil
}

// AutoKeys reports whether the description leaves the choice of keys to the node.
func (r *Request) AutoKeys() bool { return r.form.first(api.AttrKeys) == "auto" }

// AppPaths returns the other paths under which the application's routers see the request, such as
// without the prefix of a mounted router.
func (r *Request) AppPaths() []string {
	if r.http == nil || r.forwarded {
		return r.form.all(api.AttrAppPath)
	}
	if path := forwarded.RoutePath(r.http); path != "" {
		return []string{path}
	}
	return nil
}

// AppHost returns the host that the application's framework reports if it differs from Host, and
// otherwise "".
func (r *Request) AppHost() string { return r.form.first(api.AttrAppHost) }

// Method returns the method, or "" if it is unknown or ambiguous.
func (r *Request) Method() string {
	switch {
	case r.forwarded:
		return agreed(r.http.Header[originalMethod], r.http.Header[forwardedMethod])
	case r.http != nil:
		return r.http.Method
	}
	return agreed(r.form.all(api.AttrMethod), nil)
}

// Host returns the host, possibly with a port, or "" if it is unknown or ambiguous.
func (r *Request) Host() string {
	switch {
	case r.forwarded:
		return agreed(r.http.Header["X-Forwarded-Host"], nil)
	case r.http != nil:
		return r.http.Host
	}
	return agreed(r.form.all(api.AttrHost), nil)
}

// Target returns the URI of the request line, or "" if it is unknown or ambiguous.
func (r *Request) Target() string {
	switch {
	case r.forwarded:
		return agreed(r.http.Header[originalURI], r.http.Header[forwardedURI])
	case r.http != nil:
		return api.Target(r.http)
	}
	return agreed(r.form.all(api.AttrPath), nil)
}

// Header returns the values of a header, given its canonical name. known is false if a description
// does not mention it.
func (r *Request) Header(name string) (values []string, known bool) {
	if r.withToken && name == "Authorization" {
		name = forwarded.ClientAuthorization
	}
	if r.http != nil {
		return r.http.Header[name], true
	}
	attribute := append(make([]byte, 0, 64), api.AttrHeader...)
	for _, c := range []byte(name) {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		attribute = append(attribute, c)
	}
	values = r.form.all(string(attribute))
	return values, values != nil
}

// Headers that carry the original method and URI. A proxy sets one header of each pair, and passes
// the other through if the client sent it.
const (
	originalMethod, forwardedMethod = "X-Original-Method", "X-Forwarded-Method"
	originalURI, forwardedURI       = "X-Original-Uri", "X-Forwarded-Uri"
)

// agreed returns the value of two alternative headers, or "" if one is repeated or they differ.
func agreed(a, b []string) string {
	switch {
	case len(a) > 1 || len(b) > 1:
		return ""
	case len(a) == 0 || a[0] == "":
		return strings.Join(b, "")
	case len(b) == 0 || b[0] == "" || b[0] == a[0]:
		return a[0]
	}
	return ""
}

// The required method returns the parameter value, which is the request's method or target, or an
// error if that is empty. The parameters a and b name the headers in which a proxy sends the value.
func (r *Request) required(value, a, b string) (string, error) {
	switch {
	case value != "":
		return value, nil
	case r.forwarded:
		return fromProxy(r.http, a, b)
	}
	return "", api.Refuse("the limit is keyed by the method or URI of the request, which is missing or repeated")
}

// address returns the client's address. The parameter trusts selects the proxies that the node trusts.
func (r *Request) address(trusts func(netip.Addr) bool) (peer netip.Addr, ok bool) {
	if r.client.IsValid() {
		return r.client, true
	}
	peer, ok = r.peer()
	hops, _ := r.Header("X-Forwarded-For")
	return forwarded.Walk(peer, hops, trusts), ok
}

// peer returns the address of the request's connection.
func (r *Request) peer() (netip.Addr, bool) {
	if r.http == nil {
		return api.ParseAddr(r.form.first(api.AttrPeer))
	}
	return forwarded.Peer(r.http)
}

// query appends the values of a query parameter.
func (r *Request) query(values []string, name string) ([]string, error) {
	if r.http == nil {
		return r.form.all(api.AttrQuery + name), nil
	}
	target, err := r.required(r.Target(), originalURI, forwardedURI)
	return api.AppendQueryValues(values, target, name), err
}

// cookie appends the values of a cookie.
func (r *Request) cookie(values []string, name string) []string {
	if r.http == nil {
		return r.form.all(api.AttrCookie + name)
	}
	return api.AppendCookieValues(values, r.http.Header["Cookie"], name)
}
