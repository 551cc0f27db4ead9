package api

import (
	"net/netip"

	"github.com/openclaw/edge/node/internal/request/key"
)

// A place is a part of a limit's key setting, such as header=Authorization,hash, query=user,lower
// or ip=48. These functions parse it on every call. A node parses it once, and uses package key
// directly.

// Counted returns what a value from a request counts as, such as the hash of an API key or the
// network of an address. The parameter place is one part of a limit's key setting, such as ip=48.
func Counted(place, value string) (string, error) {
	part := key.ParsePart(place)
	value, err := part.Normalize(value, nil)
	if err != nil {
		return "", Refuse("%v", err)
	}
	return value, nil
}

// InPath returns the bucket key for text, a key as it appears in a URL path. The parts of text are
// joined by |, as in responses.
func InPath(places []string, text string) string {
	if len(places) == 0 {
		return text
	}
	return key.Rewrite(key.Parse(places), text)
}

// Stored returns the normalized key for text, the key of a stored bucket. Parts that are already
// normalized stay as they are: 32 lower-case hex digits are read as a hash, and 2001:db8::/64 as a
// network.
func Stored(places []string, text string) string { return key.FromStored(key.Parse(places), text) }

// AsGiven reports whether InPath leaves every key unchanged for a limit whose key setting has these
// parts (places).
func AsGiven(places []string) bool { return len(places) == 0 || key.IsVerbatim(key.Parse(places)) }

// NoValue is the key that is used when a request's key is empty and the request has to be counted
// anyway, instead of being rejected as invalid. Such requests share one bucket. It is a NUL byte,
// which HTTP headers cannot contain, so it never equals a key that was read from a header.
const NoValue = key.NoValue

// ParseAddr reads an IP address, with or without brackets and a port. It unmaps an IPv4-mapped
// address and drops the zone.
func ParseAddr(text string) (netip.Addr, bool) { return key.ParseAddr(text) }
