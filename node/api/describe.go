package api

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/request/param"
)

// A take may describe the HTTP request that it is for, so that the node can evaluate conditions and
// find keys. The client sends only the attributes that the node has asked for:
//
//	→ X-RateLimit-Request: keys=auto&peer=203.0.113.7
//	← 428, X-RateLimit-Needs: header.x-user-id, method, path
//	→ X-RateLimit-Request: keys=auto&peer=203.0.113.7&header.x-user-id=&method=POST&path=%2Flogin
//
// An attribute that the request lacks is sent with an empty value, and a repeated one is repeated.
const (
	HeaderRequest = "X-RateLimit-Request" // the description, form-encoded
	HeaderNeeds   = "X-RateLimit-Needs"   // the response header that lists all attributes that the limits need, separated by commas

	// MaxDescription is the length of HeaderRequest, in bytes, that nodes and
	// common proxies accept. Current nodes accept 28,000 bytes, to make room for a large JWT.
	MaxDescription = 8000
)

// The attributes of a description.
const (
	AttrKeys   = "keys" // "auto": the application has chosen no key, and the one in the URL, if any, is only a default
	AttrPeer   = "peer" // the IP address of the client's connection
	AttrMethod = "method"
	AttrHost   = "host"
	AttrPath   = "path"    // as in the request line, without the query
	AttrHeader = "header." // followed by a name in lower case
	AttrQuery  = "query."  // followed by a name
	AttrCookie = "cookie." // followed by a name

	// These attributes describe the request as the application's framework sees it. A node never
	// asks for them.
	AttrClient  = "client"   // the client's IP address, if the application has proxy settings of its own
	AttrAppHost = "app_host" // the host, if it differs from AttrHost
	AttrAppPath = "app_path" // a path that a router sees, if it differs from AttrPath; may be repeated

	// AttrRaw is a prefix for an attribute that starts with AttrQuery or AttrCookie. The value
	// holds the undecoded name=value pairs that an application may read as that parameter. It is
	// truncated to 1024 bytes, and omitted if the pairs have no unusual spelling. A node never asks
	// for it.
	AttrRaw = "raw_"
)

// Describe returns the value of HeaderRequest for a request, with the peer's address and the named
// attributes. autoKeys sets AttrKeys.
func Describe(r *http.Request, attributes []string, autoKeys bool) string {
	form := url.Values{AttrPeer: {""}}
	if peer, ok := forwarded.Peer(r); ok {
		form.Set(AttrPeer, peer.String())
	}
	if autoKeys {
		form.Set(AttrKeys, "auto")
	}
	for _, name := range attributes {
		if values := attributeOf(r, name); len(values) > 0 {
			form[name] = values
		} else if !form.Has(name) {
			form.Set(name, "")
		}
		if raw, unusual := rawOf(r, name); unusual {
			form.Set(AttrRaw+name, raw)
		}
	}
	if path := forwarded.RoutePath(r); path != "" && form.Has(AttrPath) {
		form.Set(AttrAppPath, path)
	}
	return form.Encode()
}

func attributeOf(r *http.Request, attribute string) []string {
	switch kind, name, _ := strings.Cut(attribute, "."); {
	case attribute == AttrMethod:
		return []string{r.Method}
	case attribute == AttrHost:
		return []string{r.Host}
	case attribute == AttrPath:
		path, _, _ := strings.Cut(Target(r), "?")
		return []string{path}
	case kind+"." == AttrHeader:
		return r.Header.Values(name)
	case kind+"." == AttrQuery:
		return AppendQueryValues(nil, Target(r), name)
	case kind+"." == AttrCookie:
		return AppendCookieValues(nil, r.Header["Cookie"], name)
	}
	return nil
}

func rawOf(r *http.Request, attribute string) (raw string, unusual bool) {
	if name, ok := strings.CutPrefix(attribute, AttrQuery); ok {
		_, query, _ := strings.Cut(Target(r), "?")
		return param.RawQuery(query, name)
	}
	if name, ok := strings.CutPrefix(attribute, AttrCookie); ok {
		return param.RawCookies(r.Header["Cookie"], name)
	}
	return "", false
}

// Target returns the path and query of a request as its client sent them, before any handler
// rewrote the URL.
func Target(r *http.Request) string {
	if r.RequestURI != "" || r.URL == nil {
		return r.RequestURI
	}
	return r.URL.RequestURI()
}

// AppendQueryValues appends the decoded values of a query parameter in a request target.
//
// Applications differ in how they parse a query, and a client must not be able to show one value to
// the limiter and another to the application. So ; and # also end a value, and the name in another
// letter case counts as a repetition.
func AppendQueryValues(values []string, target, name string) []string {
	_, query, _ := strings.Cut(target, "?")
	start, exact := len(values), false
	for query != "" {
		pair := query
		if i := strings.IndexAny(query, "&;#"); i >= 0 {
			pair, query = query[:i], query[i+1:]
		} else {
			query = ""
		}
		key, value, _ := strings.Cut(pair, "=")
		if key = unescapeForm(key); strings.EqualFold(key, name) {
			values, exact = append(values, unescapeForm(value)), exact || key == name
		}
	}
	if !exact {
		return values[:start]
	}
	return values
}

// AppendCookieValues appends the values of a cookie in the given Cookie headers. It removes quotes
// and percent-encoding, as most frameworks do, so that all spellings of a session have one key.
func AppendCookieValues(values, headers []string, name string) []string {
	for _, header := range headers {
		for pair := range strings.SplitSeq(header, ";") {
			key, value, _ := strings.Cut(pair, "=")
			if Unescape(strings.Trim(key, " \t")) != name {
				continue
			}
			if value = strings.Trim(value, " \t"); len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
				value = value[1 : len(value)-1]
			}
			values = append(values, Unescape(value))
		}
	}
	return values
}

func unescapeForm(text string) string { return Unescape(strings.ReplaceAll(text, "+", " ")) }

// Unescape decodes percent-encoding. Unlike net/url, it keeps a malformed escape as it is and
// decodes the others.
func Unescape(text string) string {
	if !strings.Contains(text, "%") {
		return text
	}
	b := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '%' && i+2 < len(text) && isHex(text[i+1]) && isHex(text[i+2]) {
			n, _ := strconv.ParseUint(text[i+1:i+3], 16, 8)
			c, i = byte(n), i+2
		}
		b = append(b, c)
	}
	return string(b)
}

func isHex(c byte) bool { return '0' <= c && c <= '9' || 'a' <= c|0x20 && c|0x20 <= 'f' }
