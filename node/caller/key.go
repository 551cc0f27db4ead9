// Package caller reads from a request whose it is: the key that a limit counts by, and the address behind proxies.
package caller

import (
	"cmp"
	"net/http"
	"net/textproto"
	"strconv"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/limit"
)

// Spec is where /v1/check finds in a request what a limit limits. Its text is that of
// crdt.Definition.Key, parts joined by '+', each with the name before it that the config gives it, as in org:header=X-Org:
//
//	header=X-User-ID          the header's value, alice
//	header=Authorization,hash SHA-256 of it, the first 128 bits in hex; of the credentials alone,
//	                          as "Bearer" may be written in any case
//	query=api_key             a query parameter, decoded; may have ,hash
//	cookie=session            a cookie, decoded; may have ,hash
//	header=X-User-ID,lower    in lower case; any source may have ,lower, which stands before ,hash
//	ip                        203.0.113.7; 2001:db8:1:2::/64
//	ip=48                     203.0.113.7; 2001:db8:1::/48
//	path=2                    the first two segments of the path, cleaned: /v1/users
//	method                    GET
//	global                    the word: all requests share one bucket
//
// What is found becomes a key by api.AppendKey, as for everybody who asks.
type Spec struct {
	parts   []keyPart
	needs   []string // see Needs
	unknown bool     // a newer version's
}

type keyPart struct {
	kind     keyKind
	name     string // of the header (canonical), query parameter or cookie
	hash     bool
	lower    bool
	segments int
	prefix   int // of an IPv6 address, in bits
}

type keyKind uint8

const (
	keyHeader keyKind = iota
	keyIP
	keyPath
	keyMethod
	keyGlobal
	keyQuery
	keyCookie
)

// ParseSpec reads the text of a limit's key.
func ParseSpec(text string) (k Spec) {
	if text == "" {
		return k
	}
	for part := range strings.SplitSeq(text, "+") {
		if _, where, named := strings.Cut(part, ":"); named {
			part = where
		}
		var p keyPart
		part, p.hash = strings.CutSuffix(part, ",hash")
		part, p.lower = strings.CutSuffix(part, ",lower")
		name, value, _ := strings.Cut(part, "=")
		if strings.Contains(part, ",") || p.hash && name != "header" && name != "query" && name != "cookie" {
			return Spec{unknown: true}
		}
		switch name {
		case "header":
			p.kind, p.name = keyHeader, textproto.CanonicalMIMEHeaderKey(value)
			k.needs = append(k.needs, api.AttrHeader+strings.ToLower(value))
		case "query":
			p.kind, p.name = keyQuery, value
			k.needs = append(k.needs, api.AttrQuery+value)
		case "cookie":
			p.kind, p.name = keyCookie, value
			k.needs = append(k.needs, api.AttrCookie+value)
		case "ip":
			p.kind, p.prefix = keyIP, api.Subscriber
			k.needs = append(k.needs, api.AttrPeer, api.AttrHeader+"x-forwarded-for")
			if value != "" {
				n, err := strconv.ParseUint(value, 10, 8)
				if err != nil || n < config.MinPrefix || n > 128 {
					return Spec{unknown: true}
				}
				p.prefix = int(n)
			}
		case "path":
			n, err := strconv.ParseUint(value, 10, 8)
			if err != nil || n < 1 || n > api.MaxSegments {
				return Spec{unknown: true}
			}
			p.kind, p.segments = keyPath, int(n)
			k.needs = append(k.needs, api.AttrPath)
		case "method":
			p.kind = keyMethod
			k.needs = append(k.needs, api.AttrMethod)
		case "global":
			p.kind = keyGlobal
		default:
			return Spec{unknown: true}
		}
		k.parts = append(k.parts, p)
	}
	return k
}

// Needs returns the attributes of api.Describe that the key is made of. The result must not be changed.
func (k *Spec) Needs() []string { return k.needs }

// Append is AppendOf for the request that a proxy asks about in the check r.
func (k *Spec) Append(b []byte, r *http.Request, trusted Proxies) ([]byte, error) {
	request := Forwarded(r)
	return k.AppendOf(b, &request, trusted)
}

// AppendOf appends r's key to b. The error says what the request or the limit lacks; it never repeats a value from the request.
func (k *Spec) AppendOf(b []byte, r *Request, trusted Proxies) ([]byte, error) {
	switch {
	case k.unknown:
		return b, &api.Refusal{Status: http.StatusNotImplemented, Detail: "this limit uses a key source that this node's version does not support; upgrade the node"}
	case len(k.parts) == 0:
		return b, api.Refuse("this limit has no key source; set key: {header: X-User-ID} or key: {ip: true} in its config, or pass the key in POST /v1/take/LIMIT/KEY")
	}
	var room [2 * crdt.MaxKey]byte
	var ends [config.MaxKeyParts]int
	raw, err := room[:0], error(nil)
	for i := range k.parts {
		if raw, err = k.parts[i].append(raw, r, trusted); err != nil {
			return b, err
		}
		ends[i] = len(raw)
	}
	var values [config.MaxKeyParts][]byte
	for i, start := 0, 0; i < len(k.parts); i++ {
		values[i], start = raw[start:ends[i]], ends[i]
	}
	return api.AppendKey(b, values[:len(k.parts)]...), nil
}

// Parts is PartsOf for the request that a proxy asks about in the check r.
func (k *Spec) Parts(r *http.Request, trusted Proxies) ([]string, error) {
	request := Forwarded(r)
	return k.PartsOf(&request, trusted)
}

// PartsOf returns the values that AppendOf joins, before anything is escaped or hashed for its length. The spec must be one that AppendOf accepts.
func (k *Spec) PartsOf(r *Request, trusted Proxies) ([]string, error) {
	parts := make([]string, len(k.parts))
	for i := range k.parts {
		var room [crdt.MaxKey]byte
		value, err := k.parts[i].append(room[:0], r, trusted)
		if err != nil {
			return nil, err
		}
		parts[i] = string(value)
	}
	return parts, nil
}

func (p *keyPart) append(b []byte, r *Request, trusted Proxies) (_ []byte, err error) {
	var value string
	switch p.kind {
	case keyIP:
		peer, ok := r.peer()
		if !ok {
			return b, api.Refuse("this limit is keyed by IP address, but the connection has none; connect over TCP")
		}
		hops, _ := r.Header("X-Forwarded-For")
		return api.AppendNet(b, Address(peer, hops, trusted), p.prefix), nil
	case keyGlobal:
		return append(b, limit.GlobalKey...), nil
	case keyPath:
		if value, err = r.required(r.Target(), originalURI, forwardedURI); !p.lower {
			return api.AppendPath(b, value, p.segments), err
		}
		value = string(api.AppendPath(nil, value, p.segments))
	case keyMethod:
		value, err = r.required(r.Method(), originalMethod, forwardedMethod)
		value = Method(value)
	default:
		value, err = p.named(r)
	}
	if p.lower {
		value = strings.ToLower(value)
	}
	if p.hash {
		return api.AppendHash(b, value), err
	}
	return append(b, value...), err
}

// named returns the only value of a header, a query parameter or a cookie. See Single for why a second one is an error.
func (p *keyPart) named(r *Request) (_ string, err error) {
	var room [2]string
	var values []string
	var what string
	switch p.kind {
	case keyQuery:
		what = "query parameter"
		values, err = r.query(room[:0], p.name)
	case keyCookie:
		what, values = "cookie", r.cookie(room[:0], p.name)
	default:
		what = "header"
		values, _ = r.Header(p.name)
	}
	switch {
	case err != nil:
		return "", err
	case len(values) > 1:
		return "", api.Refuse("the %s %s appears %d times; send it once", what, p.name, len(values))
	case len(values) == 0 || values[0] == "":
		return "", api.Refuse("the %s %s is missing, and the limit is keyed by it; make sure that the client sends it and the proxy forwards it", what, p.name)
	case p.kind == keyHeader:
		return api.Credentials(p.name, values[0]), nil
	}
	return values[0], nil
}

// Single is a header's only value. A second one is refused: whichever counted, a client could
// make the application read the other.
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

// forwarded is what a proxy says of the request that it asks for, in either of two headers. Some
// proxies write one, some the other, and pass the client's own on: so both have to agree.
func forwarded(r *http.Request, a, b string) (string, error) {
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

// Method is a request's method. It keeps a client's inventions out of keys and labels.
func Method(method string) string {
	switch method {
	case "GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS":
		return method
	}
	return "other"
}
