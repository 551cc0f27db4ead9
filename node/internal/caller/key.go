// Package caller identifies the sender of an HTTP request. It extracts the key that a limit counts
// by, and the client's address behind proxies.
package caller

import (
	"cmp"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Spec is a limit's key setting: where a request carries each part of the key.
type Spec struct {
	spec  *key.Spec // nil: there is no key setting
	needs []string  // see Needs
}

// ParseSpec reads crdt.Definition.Key, such as org:header=X-Org+ip.
func ParseSpec(text string) Spec {
	_, places := (&crdt.Definition{Key: text}).KeyNames()
	k := Spec{spec: new(key.Parse(places))}
	for _, p := range key.Parts(*k.spec) {
		if p.Unsupported {
			return Spec{spec: k.spec}
		}
		switch p.Source {
		case key.Header:
			k.needs = append(k.needs, api.AttrHeader+strings.ToLower(p.Field))
		case key.Query:
			k.needs = append(k.needs, api.AttrQuery+p.Field)
		case key.Cookie:
			k.needs = append(k.needs, api.AttrCookie+p.Field)
		case key.IP:
			k.needs = append(k.needs, api.AttrPeer, api.AttrHeader+"x-forwarded-for")
		case key.Path:
			k.needs = append(k.needs, api.AttrPath)
		case key.Method:
			k.needs = append(k.needs, api.AttrMethod)
		case key.Host:
			k.needs = append(k.needs, api.AttrHost)
		}
	}
	return k
}

// Needs returns the attributes of api.Describe that the key is made of. The result must not be changed.
func (k *Spec) Needs() []string { return k.needs }

// Append is like AppendOf, but r is a proxy's check request, and the key is that of the original
// request; see Forwarded.
func (k *Spec) Append(b []byte, r *http.Request, trusted Proxies) ([]byte, error) {
	request := Forwarded(r)
	return k.AppendOf(b, &request, trusted)
}

// AppendOf appends r's key to b. An error names what is missing from the request or the limit, and
// never quotes a value from the request.
func (k *Spec) AppendOf(b []byte, r *Request, trusted Proxies) ([]byte, error) {
	scratch := key.Buffer(b[len(b):])
	found, err := k.keyOf(r, trusted, &scratch)
	return append(b, found.Bucket...), err
}

// Parts is like PartsOf, but r is a proxy's check request, and the parts are those of the original
// request; see Forwarded.
func (k *Spec) Parts(r *http.Request, trusted Proxies) ([]string, error) {
	request := Forwarded(r)
	return k.PartsOf(&request, trusted)
}

// PartsOf returns the values that AppendOf joins into a key, before they are escaped, or hashed
// because of their length. The result is empty if the spec has no key source or an unsupported one.
func (k *Spec) PartsOf(r *Request, trusted Proxies) ([]string, error) {
	if parts := key.Parts(k.parsed()); slices.ContainsFunc(parts, func(p key.Part) bool { return p.Source == key.None || p.Unsupported }) {
		return []string{}, nil
	}
	found, err := k.keyOf(r, trusted, nil)
	if err == nil && len(found.Parts()) == 0 {
		return []string{found.Bucket}, nil
	}
	return found.Parts(), err
}

var noSetting = ParseSpec("").spec

func (k *Spec) parsed() key.Spec { return *cmp.Or(k.spec, noSetting) }

// keyOf returns r's key, which may be empty.
func (k *Spec) keyOf(r *Request, trusted Proxies, buf *key.Buffer) (key.Key, error) {
	spec := k.parsed()
	values, err := r.extract(spec, trusted.Trust, make([]string, 0, key.MaxParts), buf)
	if err != nil {
		return key.Key{}, err
	}
	found, err := key.FromValues(spec, values, buf)
	if err != nil {
		return key.Key{}, api.Refuse("%v", err)
	}
	return found, nil
}

// Extract appends r's value for each part of a key, without normalizing it, to the slice room.
// If a repeated cookie gives r several
// keys, they are in the error, which is a *key.SeveralError.
func Extract(spec key.Spec, r *Request, trusted Proxies, room []string, buf *key.Buffer) ([]string, error) {
	trusts := func(a netip.Addr) bool { return r.isKnownProxy(a) || trusted.Trust(a) }
	return r.extract(spec, trusts, room, buf)
}

func (r *Request) extract(spec key.Spec, trusts func(netip.Addr) bool, room []string, buf *key.Buffer) ([]string, error) {
	parts := key.Parts(spec)
	for i := range parts {
		if parts[i].Unsupported {
			return nil, &api.Refusal{
				Status: http.StatusNotImplemented,
				Detail: "this limit uses a key source that this node's version does not support; upgrade the node",
			}
		}
	}
	for i := range parts {
		value, err := r.value(&parts[i], trusts, buf)
		if errors.Is(err, errSeveralValues) {
			return nil, r.severalKeys(parts, trusts)
		} else if err != nil {
			return nil, err
		}
		room = append(room, value)
	}
	return room, nil
}

// value returns the request's value for one part of a key.
func (r *Request) value(p *key.Part, trusts func(netip.Addr) bool, buf *key.Buffer) (string, error) {
	switch p.Source {
	case key.None:
		return "", api.Refuse("this limit has no key source; set key: {header: X-User-ID} or key: {ip: true} in its config, or pass the key in POST /v1/take/LIMIT/KEY")
	case key.IP:
		client, ok := r.address(trusts)
		if !ok {
			return "", api.Refuse("this limit is keyed by IP address, but the connection has none; connect over TCP")
		}
		var room [forwarded.MaxHop]byte
		return buf.Keep(client.AppendTo(room[:0])), nil
	case key.Global:
		return key.Everyone, nil
	case key.Path:
		return r.required(r.Target(), originalURI, forwardedURI)
	case key.Method:
		method, err := r.required(r.Method(), originalMethod, forwardedMethod)
		return Method(method), err
	case key.Host:
		return r.servedHost()
	case key.Claim:
		return r.claim(p.Field)
	}
	return r.named(p)
}

// servedHost returns the host that the application serves. A framework that trusts its proxy may
// take it from X-Forwarded-Host, and a client could then get new buckets by changing the Host header.
func (r *Request) servedHost() (string, error) {
	switch host := cmp.Or(r.AppHost(), r.Host()); {
	case host != "":
		return host, nil
	case r.forwarded:
		return "", api.Refuse("the header X-Forwarded-Host is missing or repeated, and the limit is keyed by the host; configure the proxy to set it")
	}
	return "", api.Refuse("the limit is keyed by the host of the request, which is missing or repeated")
}

// named returns the single value of a header, a query parameter or a cookie. A repeated header or
// parameter is an error, because a client could otherwise be limited by one value while the
// application reads the other.
func (r *Request) named(p *key.Part) (_ string, err error) {
	var room [2]string
	var values []string
	var what string
	switch p.Source {
	case key.Query:
		what = "query parameter"
		values, err = r.query(room[:0], p.Field)
	case key.Cookie:
		if what, values = "cookie", r.distinctCookies(room[:0], p.Field); len(values) > 1 {
			return "", errSeveralValues
		} else if len(values) == 0 || values[0] == "" {
			values = r.irregularCookie(p.Field)
		}
	default:
		what = "header"
		values, _ = r.Header(p.Field)
	}
	switch {
	case err != nil:
		return "", err
	case len(values) > 1:
		return "", api.Refuse("the %s %s appears %d times; send it once", what, p.Field, len(values))
	case len(values) == 0 || values[0] == "":
		return "", api.Refuse("the %s %s is missing, and the limit is keyed by it; make sure that the client sends it and the proxy forwards it", what, p.Field)
	}
	return values[0], nil
}

// Single returns the value of a header, or "" if it is missing. A repeated header is an error,
// because a client could otherwise be limited by one value while the application reads the other.
func Single(r *http.Request, header string) (string, error) {
	switch values := r.Header[header]; len(values) {
	case 0:
		return "", nil
	case 1:
		return values[0], nil
	default:
		return "", api.Refuse("the header %s appears %d times; send it once", header, len(values))
	}
}

// fromProxy returns an attribute of the original request, which a proxy sends in header a or header
// b. A proxy sets one of the two, and passes the other through from the client, so it is an error
// if they differ.
func fromProxy(r *http.Request, a, b string) (string, error) {
	one, err := Single(r, a)
	if err != nil {
		return "", err
	}
	other, err := Single(r, b)
	switch {
	case err != nil:
		return "", err
	case one == "" && other == "":
		return "", api.Refuse("the header %s is missing, and the limit is keyed by it; configure the proxy to set it or %s", a, b)
	case one != "" && other != "" && one != other:
		return "", api.Refuse("the headers %s and %s differ; configure the proxy to set one and remove the other", a, b)
	}
	return cmp.Or(one, other), nil
}

// Method returns a common HTTP method unchanged, and "other" for anything else, so that clients
// cannot create arbitrary keys and metric labels.
func Method(method string) string {
	switch method {
	case "GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS":
		return method
	}
	return "other"
}
