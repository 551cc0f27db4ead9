package key

import (
	"net/netip"
	"net/textproto"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// Bounds of a key setting.
const (
	MaxParts    = 3
	MaxSegments = 16 // of a path
	MinPrefix   = 16 // bits of an IPv6 address
	MinPrefix4  = 8  // bits of an IPv4 address
	WholeIPv4   = 32

	// DefaultPrefix is the shortest IPv6 prefix that never spans two subscribers.
	DefaultPrefix = 64
)

// Source is where a request carries a part of a key.
type Source uint8

// The zero Source is that of a limit without a key setting, whose callers always pass the key.
const (
	None Source = iota
	Header
	Query
	Cookie
	IP
	Path
	Method
	Global
	Host
	Claim
	Unknown // a source that only a later version knows
)

var sources = map[string]Source{
	"": None, "header": Header, "query": Query, "cookie": Cookie, "ip": IP,
	"path": Path, "method": Method, "global": Global, "host": Host, "claim": Claim,
}

// Part is one part of a key setting. Its text is a source, then optionally ",lower" and ",hash":
//
//	header=X-User-ID           alice
//	header=Authorization,hash  the hash of the credentials, without the scheme
//	query=user,lower           a query parameter, in lower case
//	cookie=session             a cookie
//	ip, or ip=48               203.0.113.7; of an IPv6 address, the first 64 or 48 bits
//	ip=48/24                   the same, and of an IPv4 address the first 24 bits: 203.0.113.0/24
//	claim=cognito%3Ausername   a claim of the request's token, with its name percent-encoded
//	path=2                     the first two segments of the path: /v1/users
//	method                     GET
//	host                       shop.example.com, in lower case and without a port or trailing dot
type Part struct {
	Source Source
	Field  string // the name of the query parameter, cookie or claim, or the canonical name of the header
	Width  int    // segments of a path, or bits of an IPv6 address
	Width4 int    // bits of an IPv4 address
	Lower  bool
	Hash   bool

	// Unsupported means that this version cannot extract the part from a request. A caller can
	// still pass its value.
	Unsupported bool

	credentials bool // the header's value may start with a scheme
}

// ParsePart reads the text of a part. It accepts any text, because a limit may come from a node of
// a later version.
func ParsePart(text string) (p Part) {
	text, p.Hash = strings.CutSuffix(text, ",hash")
	text, p.Lower = strings.CutSuffix(text, ",lower")
	name, argument, _ := strings.Cut(text, "=")
	source, known := sources[name]
	p.Source = source
	if !known {
		p.Source = Unknown
	}
	switch p.Source {
	case Header:
		p.Field, p.credentials = textproto.CanonicalMIMEHeaderKey(argument), hasScheme(argument)
	case Query, Cookie:
		p.Field = argument
	case Claim:
		field, err := url.PathUnescape(argument)
		p.Field, p.Unsupported = field, err != nil || field == ""
	case IP:
		p.setPrefixes(argument)
	case Path:
		width, _ := strconv.Atoi(argument)
		if p.Unsupported = width < 1 || width > MaxSegments; !p.Unsupported {
			p.Width = width
		}
	}
	isNamed := p.Source == Header || p.Source == Query || p.Source == Cookie || p.Source == Claim
	hasUnsupportedOption := strings.Contains(text, ",") || p.Hash && !isNamed
	p.Unsupported = p.Unsupported || !known || hasUnsupportedOption
	return p
}

// setPrefixes reads the argument of the source ip.
func (p *Part) setPrefixes(argument string) {
	p.Width, p.Width4 = DefaultPrefix, WholeIPv4
	if argument == "" {
		return
	}
	ipv6, ipv4, hasIPv4 := strings.Cut(argument, "/")
	width, err := strconv.Atoi(ipv6)
	if err == nil {
		p.Width = width
	}
	p.Unsupported = err != nil || width < MinPrefix || width > 128
	if width, _ := strconv.Atoi(ipv4); MinPrefix4 <= width && width < WholeIPv4 {
		p.Width4 = width
	} else if hasIPv4 {
		p.Unsupported = true
	}
}

// Spec is a limit's parsed key setting. The zero value has no parts, so all requests share one bucket.
type Spec struct {
	parts    []Part
	verbatim bool
}

// Parse reads the texts of a key's parts, as crdt.Definition.KeyNames returns them.
func Parse(texts []string) (s Spec) {
	s.verbatim = len(texts) > 0
	for _, text := range texts {
		p := ParsePart(text)
		p.Unsupported = p.Unsupported || p.Source == None && len(texts) > 1
		s.parts = append(s.parts, p)
		sourceRewrites := p.Source == IP || p.Source == Path || p.Source == Host || p.credentials
		s.verbatim = s.verbatim && !sourceRewrites && !p.Hash && !p.Lower
	}
	return s
}

// Parts returns the parts of a spec, which must not be changed.
func Parts(s Spec) []Part { return s.parts }

// IsVerbatim reports whether a spec has parts, and none of them rewrites its value.
func IsVerbatim(s Spec) bool { return s.verbatim }

// AddressIndex returns the index of the part that is the client's address, or -1.
func AddressIndex(s Spec) int {
	return slices.IndexFunc(s.parts, func(p Part) bool { return p.Source == IP })
}

// HasLongPrefix reports whether the only part is the client's address, with an IPv6 prefix that is
// longer than the default.
func HasLongPrefix(s Spec) bool {
	return len(s.parts) == 1 && s.parts[0].Source == IP && s.parts[0].Width > DefaultPrefix
}

// HasClaim reports whether a part is a claim.
func HasClaim(s Spec) bool {
	return slices.ContainsFunc(s.parts, func(p Part) bool { return p.Source == Claim })
}

// secretIndex returns the index of the first hashed part, or -1.
func secretIndex(s Spec) int { return slices.IndexFunc(s.parts, func(p Part) bool { return p.Hash }) }

// NetworkIn returns the client's address or network in the parts of a normalized key. The result is
// invalid if there is none.
func NetworkIn(s Spec, parts []string) (net netip.Prefix) {
	at := AddressIndex(s)
	if at < 0 || at >= len(parts) {
		return net
	}
	if strings.Contains(parts[at], "/") { // clients can be counted by network, as is usual for IPv6
		net, _ = netip.ParsePrefix(parts[at])
	} else if a, err := netip.ParseAddr(parts[at]); err == nil {
		net = netip.PrefixFrom(a, a.BitLen())
	}
	return net
}
