package forwarded

import (
	"net/http"
	"net/netip"
	"strings"

	"github.com/openclaw/edge/node/internal/request/key"
)

// ClientByHeader is like Client, but prefers the address that a trusted peer has put in the named
// header. The name may be empty.
func ClientByHeader(r *http.Request, trusted []netip.Prefix, name string) netip.Addr {
	if name != "" && hasTrustedPeer(r, trusted) {
		if client, ok := headerAddress(r.Header, name); ok {
			return client
		}
	}
	return Client(r, trusted)
}

// ClientOrPeer is like ClientByHeader, but returns the peer if the application has not determined
// the client. That is the address of the middleware's default key. It is invalid if the connection
// has none.
func ClientOrPeer(r *http.Request, trusted []netip.Prefix, name string) netip.Addr {
	if client := ClientByHeader(r, trusted, name); client.IsValid() {
		return client
	}
	if peer, ok := Peer(r); ok {
		return peer
	}
	return netip.Addr{}
}

// LacksHeader reports whether a trusted peer has forwarded a request without an address in the
// named header. A health check is not forwarded.
func LacksHeader(r *http.Request, trusted []netip.Prefix, name string) bool {
	if name == "" || len(r.Header["X-Forwarded-For"]) == 0 {
		return false
	}
	_, ok := headerAddress(r.Header, name)
	return !ok && hasTrustedPeer(r, trusted)
}

func hasTrustedPeer(r *http.Request, trusted []netip.Prefix) bool {
	peer, ok := Peer(r)
	return ok && Trusts(trusted, peer)
}

// headerAddress returns the address in a header, if it has exactly one.
func headerAddress(h http.Header, name string) (netip.Addr, bool) {
	values := h.Values(name)
	if len(values) != 1 || strings.Contains(values[0], "%") { // any text can follow as a zone
		return netip.Addr{}, false
	}
	text := values[0]
	if strings.EqualFold(name, "CloudFront-Viewer-Address") { // it always has a port, even after IPv6 without brackets
		rest := strings.TrimRight(text, "0123456789")
		if address, ok := strings.CutSuffix(rest, ":"); ok && rest != text {
			text = address
		}
	}
	return key.ParseAddr(text)
}
