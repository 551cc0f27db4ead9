package key

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Normalize returns the form in which a value from a request is used in a key, such as the hash of
// an API key or the network of an address.
func (p *Part) Normalize(value string, buf *Buffer) (string, error) {
	var room [MaxBytes + 1]byte
	switch {
	case p.Source == IP:
		a, ok := ParseAddr(value)
		if !ok {
			return "", fmt.Errorf("invalid IP address %.64q; expected an address such as 203.0.113.7 or 2001:db8::1", Redact(value))
		}
		if !strings.Contains(value, ":") && !p.groupsIPv4() { // an IPv4 address has only one valid spelling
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
		value = lower(value)
	}
	if p.Hash {
		return hash(value, buf), nil
	}
	return value, nil
}

// lower converts a value to lower case. It reads bytes that are not UTF-8 as Latin-1, because
// strings.ToLower would turn them all into the same character.
func lower(value string) string { return strings.ToLower(FromLatin1(value)) }

// FromLatin1 converts text to valid UTF-8, by interpreting each invalid byte as Latin-1.
func FromLatin1(text string) string {
	if utf8.ValidString(text) {
		return text
	}
	b := make([]byte, 0, 2*len(text))
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		if size == 1 {
			r = rune(text[0])
		}
		b, text = utf8.AppendRune(b, r), text[size:]
	}
	return string(b)
}

func (p *Part) groupsIPv4() bool { return p.Width4 >= MinPrefix4 && p.Width4 < WholeIPv4 }

// Bits returns the length of the prefix that counts as one client, for addresses of the same family
// as a.
func (p *Part) Bits(a netip.Addr) int {
	switch {
	case !a.Is4():
		return p.Width
	case p.groupsIPv4():
		return p.Width4
	}
	return WholeIPv4
}

// appendNet appends the address or network that identifies the client with address a.
func (p *Part) appendNet(b []byte, a netip.Addr) []byte {
	if plain := Unwrap(a); plain.Is4() && p.groupsIPv4() {
		return netip.PrefixFrom(plain, p.Width4).Masked().AppendTo(b)
	}
	return AppendNet(b, a, p.Width)
}

// fromPath is like fromStored, but for a value that may come straight from a request. It first
// removes the query from a path, and the Bearer scheme from unhashed credentials.
func (p *Part) fromPath(value string) string {
	if p.Source == Path {
		value, _, _ = strings.Cut(value, "?")
	}
	if p.credentials && !p.Hash {
		value = cmp.Or(bearerToken(value), value)
	}
	return p.fromStored(value)
}

// fromStored is like Normalize, but for a value that may be normalized already: it takes 32
// lower-case hex digits as a hash, and 2001:db8::/64 as a network. It never fails.
func (p *Part) fromStored(value string) string {
	switch {
	case IsHash(value) || value == NoValue:
	case p.Hash, p.Source == Host, p.Source == Path && !isCleanPath(value, p.Width):
		value, _ = p.Normalize(value, nil)
	case p.credentials:
		if words := strings.Fields(value); len(words) == 2 { // a scheme and the credentials
			value = words[1]
		}
	case p.Source == IP && (strings.Contains(value, ":") || p.groupsIPv4()): // an ungrouped IPv4 address is already normalized
		if net, err := netip.ParsePrefix(value); err == nil && net.Bits() >= p.Bits(net.Addr()) {
			value = string(p.appendNet(nil, net.Addr()))
		} else if a, ok := ParseAddr(value); ok {
			value = string(p.appendNet(nil, a))
		}
	}
	if p.Lower {
		return lower(value)
	}
	return value
}

// Credentials returns a header's value. For Authorization and Proxy-Authorization, it removes the
// scheme, which clients may write in any letter case.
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

// bearerToken returns the first word after the scheme Bearer, or "". Further words are dropped,
// because applications that split the header at white space ignore them too.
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

// prefixLength returns the length in bytes of the leading white space of text if space is true, and
// of the leading non-space text otherwise. Bytes that are not valid UTF-8 are read as Latin-1, as
// Node.js and Python do for headers.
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
