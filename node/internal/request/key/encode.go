package key

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"net/netip"
	"strings"
	"unicode/utf8"
)

// Append appends the bucket key for the given normalized values to b. api.AppendKey documents the
// format.
func Append[T string | []byte](b []byte, values ...T) []byte {
	b, _ = appendParts(b, values)
	return b
}

// appendParts is Append, and reports whether the values had to be hashed.
func appendParts[T string | []byte](b []byte, values []T) (_ []byte, hashed bool) {
	start := len(b)
	for i, v := range values {
		if i > 0 {
			b = append(b, '|')
		}
		at := len(b)
		if b = append(b, v...); len(values) > 1 && bytes.ContainsAny(b[at:], "%|") {
			b = append(b[:at], escape.Replace(string(b[at:]))...)
		}
	}
	if key := b[start:]; len(key) <= MaxBytes && utf8.Valid(key) && string(key) != "." && string(key) != ".." {
		return b, false
	}
	b = b[:start]
	for i, v := range values {
		if i > 0 {
			b = append(b, '|')
		}
		b = AppendHash(b, v)
	}
	if len(b)-start > MaxBytes { // the hashes are still too long, which takes more than seven values
		b = AppendHash(b[:start], b[start:])
	}
	return b, true
}

var (
	escape   = strings.NewReplacer("|", "%7C", "%", "%25")
	unescape = strings.NewReplacer("%7C", "|", "%25", "%")
)

const hashDigits = 32

// AppendHash appends the first 128 bits of the value's SHA-256 hash, in hex.
func AppendHash[T string | []byte](b []byte, value T) []byte {
	var room [MaxBytes + 1]byte
	sum := sha256.Sum256(append(room[:0], value...))
	return hex.AppendEncode(b, sum[:hashDigits/2])
}

func hash(value string, buf *Buffer) string {
	var room [hashDigits]byte
	return buf.Keep(AppendHash(room[:0], value))
}

// IsHash reports whether text is 32 lower-case hex digits, the form in which responses show a hash.
func IsHash(text string) bool {
	return len(text) == hashDigits && strings.Trim(text, "0123456789abcdef") == ""
}

// nat64 is the well-known NAT64 prefix, under which an IPv6-only host sees IPv4 addresses.
var nat64 = netip.MustParsePrefix("64:ff9b::/96")

// Unwrap returns the IPv4 address that NAT64 has embedded in an address, or else the address itself.
func Unwrap(a netip.Addr) netip.Addr {
	if !nat64.Contains(a) {
		return a
	}
	whole := a.As16()
	return netip.AddrFrom4([4]byte(whole[12:]))
}

// AppendNet appends an IPv4 address, or the prefix of an IPv6 address with the given length.
func AppendNet(b []byte, a netip.Addr, bits int) []byte {
	a = Unwrap(a)
	if a.Is4() {
		return a.AppendTo(b)
	}
	return netip.PrefixFrom(a, bits).Masked().AppendTo(b)
}

// ParseAddr reads an IP address, with or without brackets and a port. It unmaps an IPv4-mapped
// address and drops the zone.
func ParseAddr(text string) (netip.Addr, bool) {
	a, err := netip.ParseAddr(text)
	if err != nil {
		if bare, ok := strings.CutSuffix(text, "]"); ok && strings.HasPrefix(bare, "[") {
			a, err = netip.ParseAddr(bare[1:])
			return a.WithZone("").Unmap(), err == nil && a.Is6()
		}
		var with netip.AddrPort
		with, err = netip.ParseAddrPort(text)
		a = with.Addr()
	}
	return a.Unmap().WithZone(""), err == nil
}
