package key

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
)

// maxHost is the maximum length of a DNS name.
const maxHost = 253

var errHost = errors.New("invalid host; expected one host name or address, such as shop.example.com or [2001:db8::1]")

// NormalHost returns a host in lower case, without its port and trailing dot. It returns "" for
// anything but a single plain host.
func NormalHost(host string) string {
	if i := strings.LastIndexByte(host, ':'); i >= 0 && strings.Trim(host[i+1:], "0123456789") == "" {
		host = host[:i]
	}
	literal := strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]")
	for i := range len(host) {
		switch c := host[i]; {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '.', c == '-', c == '_':
		case literal && (c == ':' || i == 0 || i == len(host)-1):
		default:
			return ""
		}
	}
	return strings.ToLower(strings.TrimRight(host, "."))
}

// hostValue returns the normalized form of a host for use in a key. For an invalid host it returns
// NoValue with the error, so that all invalid hosts share one bucket if the caller cannot reject
// the request.
func hostValue(text string, buf *Buffer) (string, error) {
	host := NormalHost(text)
	if host == "" || len(host) > maxHost || host[0] == '.' || strings.Contains(host, "..") {
		return NoValue, errHost
	}
	if host[0] != '[' {
		return host, nil
	}
	a, err := netip.ParseAddr(host[1 : len(host)-1])
	if err != nil || !a.Is6() {
		return NoValue, errHost
	}
	var room [64]byte
	return buf.keepUnless(host, append(a.AppendTo(append(room[:0], '[')), ']')), nil
}

// checkHosts returns an error if a text for FromPath has an invalid host. NoValue is accepted, so
// that operators can name that bucket.
func checkHosts(s Spec, text string) error {
	if !HasHost(s) {
		return nil
	}
	var room [MaxParts]string
	for i, value := range Split(len(s.parts), text, room[:0]) {
		if s.parts[i].Source != Host || value == NoValue {
			continue
		}
		if _, err := hostValue(value, nil); err != nil {
			return err
		}
	}
	return nil
}

// HasHost reports whether a part of the key is the request's host.
func HasHost(s Spec) bool {
	return slices.ContainsFunc(s.parts, func(p Part) bool { return p.Source == Host })
}
