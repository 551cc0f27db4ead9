package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/key"
)

// What a file says of /v1/check: where limits find their keys, and which proxies to believe.

// MaxKeyParts is the most parts that a key can have.
const MaxKeyParts = key.MaxParts

var headerName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

func IsHeaderName(text string) bool { return headerName.MatchString(text) }

// keySpec is the canonical text of a limit's key (node/internal/frontend/httpapi), "" if it has none. Nodes compare
// definitions by it.
func (r *reader) keySpec(l *limitSchema, path string) string {
	if pos, isEmpty := r.empty[path]; isEmpty {
		r.fail(pos, "%s: empty, so callers must pass the bucket key; use `key: ip` to limit by client address, or remove it", path)
	}
	var parts []string
	for i := range l.Key {
		k, at := &l.Key[i], path
		if len(l.Key) > 1 {
			at = fmt.Sprintf("%s[%d]", path, i)
		}
		part := r.keyPart(k, at)
		if part != "" && slices.Contains(parts, part) {
			r.fail(k.position, "%s: duplicate part of a composite key; remove it", at)
		}
		if name := cmp.Or(k.Query.value, k.Cookie.value, k.Claim.value); isParameter(name) {
			r.fail(k.position, "%s: callers could not pass this key by name, because %s is reserved; define it with another name under keys", at, name)
		}
		if k.IP.value && k.Prefix4.or(key.WholeIPv4) < key.WholeIPv4 {
			r.fail(k.position, "%s: a key with ipv4_prefix cannot be called ip, because a block of one address would also hit its network; define it with another name under keys", at)
		}
		if part == "global" && len(l.Key) > 1 {
			r.fail(k.position, "%s: global cannot be part of a composite key; remove it", at)
		}
		parts = append(parts, part)
	}
	if l.Key != nil && len(parts) == 0 || len(parts) > MaxKeyParts {
		r.fail(l.position, "%s: has %d parts; a key needs 1 to %d", path, len(parts), MaxKeyParts)
	}
	return strings.Join(parts, "+")
}

// keyName is what the part called by a name stands for.
func (r *reader) keyName(name at[string], path string) string {
	if text, ok := r.called[keyword(name).value]; ok || !name.good {
		return text
	}
	advice := api.DidYouMean(name.value, slices.Sorted(maps.Keys(r.called)), "use "+inlineSource(name.value)+", or define a named key under keys")
	r.fail(name.pos, "%s: unknown key %q; %s", path, name.value, advice)
	return ""
}

// inlineSource suggests the key source that a bare word probably means.
func inlineSource(word string) string {
	switch lower := strings.ToLower(word); {
	case lower == "path":
		return "`{path: 1}` for the first path segment"
	case lower == "method":
		return "`{method: true}` for the HTTP method"
	case lower == "ip" || slices.Contains(addressHeaders, lower):
		return "`{ip: true}` for the client address"
	case lower == "global":
		return "`{global: true}` for one shared bucket"
	case lower == "host":
		return "`{host: true}` for the host"
	case !headerName.MatchString(word) || !strings.ContainsFunc(word[:1], unicode.IsLetter):
		word = "X-User-ID"
	case IsCredentialName(word):
		word += ", hash: true"
	}
	return "`{header: " + word + "}` for a request header"
}

// reserved are words that a call's query has, or that are keys already.
var reserved = []string{"ip", "global", "key", "cost", "cost_header", "tokens", "ttl", "used"}

var keyNameText = regexp.MustCompile(`^[a-z][a-z0-9_]{0,31}$`)

// names reads the section keys.
func (r *reader) names(keys mapping[keySchema]) {
	r.called = map[string]string{"ip": "ip", "global": "global"}
	for i := range keys {
		name, where := keys[i].Name, &keys[i].Value
		switch {
		case !keyNameText.MatchString(name.value):
			r.fail(name.pos, "keys: invalid name %q; use 1 to 32 lowercase letters, digits or underscores, starting with a letter", name.value)
		case slices.Contains(reserved, name.value):
			r.fail(name.pos, "keys: the name %s is reserved; use another name, such as `%s_id`", name.value, name.value)
		case where.Name.set:
			r.fail(where.Name.pos, "keys.%s: expected a key source, got %q; use %s", name.value, where.Name.value, inlineSource(where.Name.value))
			r.called[name.value] = name.value + ":"
			continue
		}
		part := r.keyPart(where, "keys."+name.value)
		if part != "global" { // nobody has to name what all share
			part = name.value + ":" + part
		}
		r.called[name.value] = part
	}
}

func (r *reader) keyPart(k *keySchema, path string) string {
	if k.Name.set {
		return r.keyName(k.Name, path)
	}
	var specs []string
	if k.Header.set {
		specs = append(specs, "header="+k.Header.value)
		r.keyHeader(k, path)
	}
	if k.Query.set {
		specs = append(specs, "query="+k.Query.value)
		r.keyParameter(k, k.Query, path+".query")
	}
	if k.Cookie.set {
		specs = append(specs, "cookie="+k.Cookie.value)
		r.keyParameter(k, k.Cookie, path+".cookie")
	}
	if k.Claim.set {
		specs = append(specs, r.claimSpec(k.Claim, path))
		r.requireHash(k, k.Claim, path+".claim")
	}
	if k.Path.set {
		specs = append(specs, fmt.Sprintf("path=%d", k.Path.value))
	}
	for _, it := range []struct {
		on   bool
		spec string
	}{{k.IP.value, r.ipSpec(k, path)}, {k.Method.value, "method"}, {k.Host.value, "host"}, {k.Global.value, "global"}} {
		if it.on {
			specs = append(specs, it.spec)
		}
	}
	if len(specs) != 1 {
		r.fail(k.position, "%s: needs exactly one key source, such as `{header: X-User-ID}`, `{query: user}`, `{cookie: user}`, `{ip: true}`, `{path: 1}`, `{method: true}`, `{host: true}` or `{global: true}`", path)
		return ""
	}
	if k.Path.set && !k.Path.good {
		return ""
	}
	isHashable := k.Header.set || k.Query.set || k.Cookie.set || k.Claim.set
	if k.Hash.value && !isHashable {
		r.fail(k.Hash.pos, "%s.hash: applies only to a header, query parameter, cookie or claim; remove it", path)
	}
	if k.Lowercase.value && !k.IP.value && !k.Host.value && !k.Global.value { // these keys have no upper-case letters
		specs[0] += ",lower"
	}
	if k.Hash.value {
		return specs[0] + ",hash"
	}
	return specs[0]
}

// ipSpec is the part of an address. A width that is the default is left out, so that nodes agree.
func (r *reader) ipSpec(k *keySchema, path string) string {
	switch bits, bits4 := k.Prefix, k.Prefix4; {
	case bits.set && !k.IP.value:
		r.fail(bits.pos, "%s.ipv6_prefix: applies only with ip: true; remove it", path)
	case bits4.set && !k.IP.value:
		r.fail(bits4.pos, "%s.ipv4_prefix: applies only with ip: true; remove it", path)
	case bits4.good && bits4.value != key.WholeIPv4:
		return fmt.Sprintf("ip=%d/%d", bits.or(api.Subscriber), bits4.value)
	case bits.good && bits.value != api.Subscriber:
		return fmt.Sprintf("ip=%d", bits.value)
	}
	return "ip"
}

func (r *reader) keyHeader(k *keySchema, path string) {
	if !k.Header.good {
		return
	}
	name := strings.ToLower(k.Header.value)
	r.forwardedHeader(k.Header.pos, k.Header.value, path+".header")
	switch {
	case !headerName.MatchString(name):
		r.fail(k.Header.pos, "%s.header: invalid header name %q; use 1 to 64 letters, digits, dashes or underscores, such as `X-User-ID`", path, k.Header.value)
	case name == "host":
		r.fail(k.Header.pos, "%s.header: in a proxy check, Host names this node instead of your API; use the key `{host: true}`", path)
	case name == "x-forwarded-host":
		r.fail(k.Header.pos, "%s.header: clients can bypass the limit by changing the case, port or trailing dot of %s; use the key `{host: true}`", path, k.Header.value)
	case slices.Contains(addressHeaders, name):
		r.fail(k.Header.pos, "%s.header: clients can forge %s to bypass the limit; use the key `{ip: true}`, and list your proxies in trusted_proxies. "+
			"Or have your proxy set a header that it always overwrites, and use that, as in `{header: X-Client-Address}`", path, k.Header.value)
	default:
		r.requireHash(k, k.Header, path+".header")
	}
}

var parameterName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.\[\]-]{0,63}$`)

// keyParameter checks the name of a query parameter or a cookie.
func (r *reader) keyParameter(k *keySchema, name at[string], path string) {
	switch {
	case !name.good:
	case !parameterName.MatchString(name.value):
		r.fail(name.pos, "%s: invalid name %q; use 1 to 64 letters, digits, dashes, underscores, dots or brackets, such as `user_id`", path, name.value)
	default:
		r.requireHash(k, name, path)
	}
}

// isParameter reports whether a key of this name would be mistaken for another parameter of a take, or for a built-in key.
func isParameter(name string) bool {
	name = strings.ToLower(name)
	return name != "key" && slices.Contains(reserved, name) || name == "capacity" || name == "refill_rate"
}

var addressHeaders = []string{"x-forwarded-for", "x-real-ip", "forwarded"}

// loopback is what is trusted where the file says nothing: a proxy on this machine.
func loopback() []netip.Prefix {
	return []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32"), netip.MustParsePrefix("::1/128")}
}

func (r *reader) proxies(list []at[string], otherwise []netip.Prefix) []netip.Prefix {
	if list == nil {
		return otherwise
	}
	nets := make([]netip.Prefix, 0, len(list))
	for i, a := range list {
		networks := r.address(a, fmt.Sprintf("trusted_proxies[%d]", i))
		if j := slices.IndexFunc(networks, func(net netip.Prefix) bool { return net.Bits() == 0 }); j >= 0 {
			halves := "0.0.0.0/1, 128.0.0.0/1"
			if networks[j].Addr().Is6() {
				halves = `"::/1", "8000::/1"`
			}
			r.fail(a.pos, "trusted_proxies[%d]: %s trusts every client, so clients can forge their address; list only your proxies, such as `10.0.0.0/8`. "+
				"If only a proxy that overwrites X-Forwarded-For can connect, write `%s`", i, a.value, halves)
		}
		nets = append(nets, networks...)
	}
	return r.mergeNamed(nets, list, "trusted_proxies")
}

// parseNet reads a network, or the network of one address. IPv4 within IPv6 becomes IPv4, as
// the addresses do that are looked for in it.
func parseNet(text string) (netip.Prefix, bool) {
	net, err := netip.ParsePrefix(text)
	if err != nil {
		a, err := netip.ParseAddr(text)
		if err != nil || a.Zone() != "" {
			return net, false
		}
		net = netip.PrefixFrom(a, a.BitLen())
	}
	if net.Addr().Is4In6() && net.Bits() >= 96 {
		net = netip.PrefixFrom(net.Addr().Unmap(), net.Bits()-96)
	}
	return net.Masked(), true
}
