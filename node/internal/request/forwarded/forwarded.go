// Package forwarded finds a request's client and route behind proxies and routers. Nodes and the Go
// client share it.
//
//	client ── proxy A ── proxy B ── server
//	X-Forwarded-For:  what the client wrote, client's address, A's address     B is the peer
//
// Each proxy appends the address that called it. So the list is read from its right end, for as
// long as its writers are trusted: the client is the rightmost address that is not a trusted proxy.
// What a client wrote itself is to the left of that, and is never read.
//
// A header such as X-Real-IP is used only if the application names it, because nothing in it says
// whether the proxy or the client wrote it. Forwarded is not used, because none of the shipped
// proxies writes it by default.
package forwarded

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/request/key"
)

const (
	maxHops = 32 // maximum number of trusted proxies to skip; entries further left are not read
	MaxHop  = 64 // maximum bytes of one entry; enough for an IPv6 address with brackets, zone and port
)

// Trusts reports whether an address is in one of the networks. It is for an application's list,
// which is unsorted and may differ between calls. A node searches its own as a netset.Set.
func Trusts(trusted []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(trusted, func(net netip.Prefix) bool { return net.Contains(a) })
}

// Walk returns the client's address, given the peer and the values of X-Forwarded-For. If it
// reaches an entry that is not an address, such as "unknown", it returns the trusted proxy that
// wrote the entry.
func Walk(peer netip.Addr, forwarded []string, trusts func(netip.Addr) bool) netip.Addr {
	client, _ := Trace(peer, forwarded, trusts)
	return client
}

// Trace is like Walk, and also reports whether there are unread entries to the left of the client.
// If so, the client sent X-Forwarded-For itself, and may be an untrusted proxy.
func Trace(peer netip.Addr, forwarded []string, trusts func(netip.Addr) bool) (client netip.Addr, remain bool) {
	at := peer.Unmap().WithZone("")
	for i, hops := len(forwarded)-1, 0; i >= 0; i-- {
		for rest, more := forwarded[i], true; more; {
			var entry string
			if comma := strings.LastIndexByte(rest, ','); comma >= 0 {
				rest, entry = rest[:comma], rest[comma+1:]
			} else {
				entry, more = rest, false
			}
			if entry = strings.Trim(entry, " \t"); entry == "" {
				continue // lists may have empty entries, RFC 9110
			}
			if hops == maxHops || !trusts(at) {
				return at, true
			}
			next, ok := key.ParseAddr(entry)
			if !ok || len(entry) > MaxHop {
				return at, true
			}
			at = next
			hops++
		}
	}
	return at, false
}

// Peer returns the remote address of a request's connection. For a Unix socket, it returns 127.0.0.1.
func Peer(r *http.Request) (netip.Addr, bool) {
	if at, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
		return at.Addr().Unmap().WithZone(""), true
	}
	if a, ok := key.ParseAddr(r.RemoteAddr); ok {
		return a, true
	}
	local, _ := r.Context().Value(http.LocalAddrContextKey).(interface{ Network() string })
	return netip.AddrFrom4([4]byte{127, 0, 0, 1}), r.RemoteAddr == "@" || local != nil && local.Network() == "unix"
}

// Client returns the client's address if the application has determined it: by passing its trusted
// proxies, or through earlier middleware that called WithAddress or replaced RemoteAddr with an
// address without a port. Otherwise it returns the zero Addr.
func Client(r *http.Request, trusted []netip.Prefix) netip.Addr {
	if trusted != nil {
		if peer, ok := Peer(r); ok {
			return Walk(peer, r.Header["X-Forwarded-For"], func(a netip.Addr) bool { return Trusts(trusted, a) })
		}
	}
	if earlier, found := r.Context().Value(clientKey{}).(netip.Addr); found {
		return earlier
	}
	return Replaced(r)
}

// Replaced returns the address in RemoteAddr if it has no port, which means that earlier middleware
// has put it there. Otherwise it returns the zero Addr, without parsing.
func Replaced(r *http.Request) netip.Addr {
	if strings.Count(r.RemoteAddr, ":") == 1 || strings.Contains(r.RemoteAddr, "]:") {
		return netip.Addr{}
	}
	if replaced, ok := key.ParseAddr(r.RemoteAddr); ok {
		return replaced
	}
	return netip.Addr{}
}

type clientKey struct{}

// WithAddress returns a copy of r that stores the client's address in its context, so that later
// middleware needs no proxy settings of its own.
func WithAddress(r *http.Request, client netip.Addr) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), clientKey{}, client.Unmap().WithZone("")))
}

// RoutePath returns the path that the handler sees if a router has changed it, as http.StripPrefix
// does. Otherwise it returns "".
func RoutePath(r *http.Request) string {
	if r.URL == nil || r.RequestURI == "" {
		return ""
	}
	sent, _, _ := strings.Cut(r.RequestURI, "?")
	if sent == r.URL.Path {
		return ""
	}
	if path := r.URL.EscapedPath(); path != sent {
		return "/" + strings.TrimPrefix(path, "/")
	}
	return ""
}
