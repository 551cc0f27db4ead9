package key

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Normalize returns what a value from a request counts as, such as the hash of an API key or the network of an address.
func (p *Part) Normalize(value string, buf *Buffer) (string, error) {
	var room [MaxBytes + 1]byte
	switch {
	case p.Source == IP:
		a, ok := ParseAddr(value)
		if !ok {
			return "", fmt.Errorf("invalid IP address %.64q; expected an address such as 203.0.113.7 or 2001:db8::1", Redact(value))
		}
		if !strings.Contains(value, ":") && !p.groupsIPv4() { // IPv4 has one spelling
			return value, nil
		}
		return buf.keepUnless(value, p.appendNet(room[:0], a)), nil
	case p.Source == Host:
		return hostValue(value, buf)
	case p.Source == Path && p.Width > 0:
		value = buf.keepUnless(value, AppendPath(room[:0], value, p.Width))
	case p.credentials:
		value = withoutScheme(value)
	}
	if p.Lower {
		value = strings.ToLower(value)
	}
	if p.Hash {
		return hash(value, buf), nil
	}
	return value, nil
}

func (p *Part) groupsIPv4() bool { return p.Width4 >= MinPrefix4 && p.Width4 < WholeIPv4 }

// Bits returns the length of the prefix that counts as one client, for addresses of the same family as a.
func (p *Part) Bits(a netip.Addr) int {
	switch {
	case !a.Is4():
		return p.Width
	case p.groupsIPv4():
		return p.Width4
	}
	return WholeIPv4
}

// appendNet appends the client that an address counts as.
func (p *Part) appendNet(b []byte, a netip.Addr) []byte {
	if plain := Unwrap(a); plain.Is4() && p.groupsIPv4() {
		return netip.PrefixFrom(plain, p.Width4).Masked().AppendTo(b)
	}
	return AppendNet(b, a, p.Width)
}

// fromPath is fromStored for a value that may be a request's target, whose query does not count.
func (p *Part) fromPath(value string) string {
	if p.Source == Path {
		value, _, _ = strings.Cut(value, "?")
	}
	if p.credentials && !p.Hash {
		value = cmp.Or(bearerToken(value), value)
	}
	return p.fromStored(value)
}

// fromStored is Normalize for a value that may be normalized already: 32 lower-case hex digits are a hash, and 2001:db8::/64 is a network.
// It rejects nothing.
func (p *Part) fromStored(value string) string {
	switch {
	case IsHash(value) || value == NoValue:
	case p.Hash, p.Source == Host, p.Source == Path && !isCleanPath(value, p.Width):
		value, _ = p.Normalize(value, nil)
	case p.credentials:
		if words := strings.Fields(value); len(words) == 2 { // a scheme and the credentials
			value = words[1]
		}
	case p.Source == IP && (strings.Contains(value, ":") || p.groupsIPv4()): // otherwise an IPv4 address is normal
		if net, err := netip.ParsePrefix(value); err == nil && net.Bits() >= p.Bits(net.Addr()) {
			value = string(p.appendNet(nil, net.Addr()))
		} else if a, ok := ParseAddr(value); ok {
			value = string(p.appendNet(nil, a))
		}
	}
	if p.Lower {
		return strings.ToLower(value)
	}
	return value
}

// Credentials returns a header's value. Of Authorization and Proxy-Authorization it drops the scheme, which clients may write in any case.
func Credentials(header, value string) string {
	if hasScheme(header) {
		return withoutScheme(value)
	}
	return value
}

func hasScheme(header string) bool {
	return strings.EqualFold(header, "Authorization") || strings.EqualFold(header, "Proxy-Authorization")
}

func withoutScheme(value string) string {
	if token := bearerToken(value); token != "" {
		return token
	}
	if i := strings.IndexAny(value, " \t"); i > 0 {
		return strings.TrimLeft(value[i:], " \t")
	}
	return value
}

// bearerToken returns the word after the scheme Bearer, or "". Applications that split the header at white space ignore what follows it.
func bearerToken(value string) string {
	const scheme = "Bearer"
	if len(value) <= len(scheme) || !strings.EqualFold(value[:len(scheme)], scheme) {
		return ""
	}
	rest := value[len(scheme):]
	gap := prefixLength(rest, true)
	if gap == 0 {
		return ""
	}
	return rest[gap : gap+prefixLength(rest[gap:], false)]
}

// prefixLength returns how many bytes at the start of a text are white space, or are not. Bytes that are not UTF-8 count as Latin-1, which
// is how Node.js and Python read headers.
func prefixLength(text string, space bool) int {
	for i, r := range text {
		if r == utf8.RuneError {
			r = rune(text[i])
		}
		if (unicode.IsSpace(r) || 0x1c <= r && r <= 0x1f) != space { // Python also splits at these separators
			return i
		}
	}
	return len(text)
}
