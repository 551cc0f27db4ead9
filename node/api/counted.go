package api

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// What a limit's key says holds for every caller. A place is a part of that key: where requests carry it, as in
// header=Authorization,hash, query=user,lower or ip=48. There are three ways to a bucket's key:
//
//	Counted   a value by name, from a query or a descriptor: always as a request has it
//	InPath    the key in a path: as a request has it, or as answers show it
//	Stored    the key of a stored bucket: older versions kept it as a caller wrote it

// Counted is what a value counts as that a caller gives by name: the same as where place finds it in a request. The hash of an
// API key, the network of an address.
func Counted(place, value string) (string, error) {
	place, hashed := strings.CutSuffix(place, ",hash")
	place, lower := strings.CutSuffix(place, ",lower")
	switch kind, width, _ := strings.Cut(place, "="); kind {
	case "header":
		value = Credentials(width, value)
	case "path":
		if n, err := strconv.Atoi(width); err == nil && n <= MaxSegments {
			value = string(AppendPath(nil, value, n))
		}
	case "ip":
		a, ok := ParseAddr(value)
		if !ok {
			return "", Refuse("invalid IP address %.64q; expected an address such as 203.0.113.7 or 2001:db8::1", value)
		}
		return string(AppendNet(nil, a, prefixOf(width))), nil
	}
	if lower {
		value = strings.ToLower(value)
	}
	if hashed {
		return string(AppendHash(nil, value)), nil
	}
	return value, nil
}

// InPath is the key of the bucket that a path names. Its parts are joined by |, as answers show them. Of a request's target, the query
// does not count.
func InPath(places []string, key string) string {
	return eachPart(places, key, func(place, value string) string {
		if strings.HasPrefix(place, "path") {
			value, _, _ = strings.Cut(value, "?")
		}
		return storedPart(place, value)
	})
}

// Stored is the key that a stored bucket belongs to. What is counted already stays as it is: 32 lower-case hex digits are a hash, and
// 2001:db8::/64 is a network.
func Stored(places []string, key string) string { return eachPart(places, key, storedPart) }

// AsGiven tells whether any key in a path counts as it is.
func AsGiven(places []string) bool {
	return !slices.ContainsFunc(places, func(place string) bool {
		kind, header, _ := strings.Cut(place, "=")
		return kind == "ip" || kind == "path" || strings.HasSuffix(place, ",hash") || strings.HasSuffix(place, ",lower") || kind == "header" && isCredentials(header)
	})
}

func storedPart(place, value string) string {
	if source, lower := strings.CutSuffix(place, ",lower"); lower {
		return strings.ToLower(storedPart(source, value))
	}
	kind, width, _ := strings.Cut(place, "=")
	switch {
	case isHash(value) || value == NoValue:
	case strings.HasSuffix(place, ",hash"):
		value, _ = Counted(place, value)
	case kind == "header" && isCredentials(width):
		if words := strings.Fields(value); len(words) == 2 { // a scheme, and what counts
			value = words[1]
		}
	case kind == "path" && !isPath(value, width):
		value, _ = Counted(place, value)
	case kind == "ip" && strings.Contains(value, ":"): // IPv4 counts as it is
		bits := prefixOf(width)
		if net, err := netip.ParsePrefix(value); err == nil && net.Bits() >= bits {
			return string(AppendNet(nil, net.Addr(), bits))
		} else if a, ok := ParseAddr(value); ok {
			return string(AppendNet(nil, a, bits))
		}
	}
	return value
}

// isPath tells whether a text is what AppendPath makes of so many segments, at most.
func isPath(text, segments string) bool {
	most, _ := strconv.Atoi(segments)
	rest, ok := strings.CutPrefix(text, "/")
	parts := strings.Split(rest, "/")
	return ok && (rest == "" || len(parts) <= most && !slices.ContainsFunc(parts, func(p string) bool { return p == "" || p == "." || p == ".." }))
}

// NoValue is what an empty value counts as where a request cannot be refused: no header can hold it.
const NoValue = "\x00"

// eachPart applies f to the parts of a key. A key that has other parts than the limit counts by is taken as one.
func eachPart(places []string, key string, f func(place, value string) string) string {
	if len(places) == 1 {
		return f(places[0], key)
	}
	parts := strings.Split(key, "|")
	if len(parts) != len(places) {
		if i := slices.IndexFunc(places, func(p string) bool { return strings.HasSuffix(p, ",hash") }); i >= 0 {
			return storedPart(places[i], key)
		}
		return key
	}
	changed := false
	for i, part := range parts {
		value := unescape.Replace(part)
		parts[i] = f(places[i], value)
		changed = changed || parts[i] != value
	}
	if !changed {
		return key
	}
	return string(AppendKey(nil, parts...))
}

// isHash tells whether a text is what AppendHash makes.
func isHash(text string) bool { return len(text) == 32 && strings.Trim(text, "0123456789abcdef") == "" }

func prefixOf(width string) int {
	if bits, err := strconv.Atoi(width); err == nil {
		return bits
	}
	return Subscriber
}

// ParseAddr reads an address, in brackets or not, with a port or not. IPv4 in IPv6 is IPv4, and a zone says only by which
// link it came.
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
