package middleware

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/support/fallback"
)

// FallbackLimit is the size of the token buckets of Config.Fallback.
type FallbackLimit struct {
	Capacity   int64  // in requests
	RefillRate string // as in a node's config, such as "10" (per second) or "600/m"
}

func (c *Config) hasFallback() bool { return c.Fallback != FallbackLimit{} }

func (c *Config) fallbackSize() (fallback.Size, error) {
	return fallback.ParseSize(c.Fallback.Capacity, c.Fallback.RefillRate)
}

// fallsBack reports whether Config.Fallback decides a request whose take has failed. That requires
// an outage, and not a denial or a mistake.
func (c *Config) fallsBack(err error) bool {
	if refusal, ok := errors.AsType[*api.Refusal](err); ok && (refusal.Status/100 == 4 || refusal.Reason != "") {
		return false
	}
	return c.hasFallback() && c.OnFailure != FailClosed && !errors.Is(err, errNegativeCost)
}

// decideLocally applies Config.Fallback to a request that would fail open. key is from fallbackKey.
func (g *Guard) decideLocally(header http.Header, key string, outage error) Decision {
	size, err := g.fallbackSize()
	if err != nil {
		return g.invalid(err)
	}
	g.complain(outage, "left to the fallback")
	if key == "" {
		return Decision{Allowed: true, Err: outage}
	}
	refund, wait := cmp.Or(g.parent, g).buckets.Take(g.Limit, key, size)
	if refund != nil {
		return Decision{Allowed: true, Err: outage, refund: refund}
	}
	header.Set(api.HeaderRetryAfter, api.RetryAfter(0, wait))
	problem := denied(header, g.Limit)
	problem.Degraded = true
	return Decision{Problem: problem, Err: outage}
}

// fallbackKey returns the key of a request's local bucket, given the results of keysOf. It returns
// "" if the request must not be limited.
func (g *Guard) fallbackKey(r *http.Request, key string, keys map[string]string, needs []string) string {
	if g.Key != nil {
		return key
	}
	incomplete := len(keys) == 0 || hasEmpty(keys)
	if incomplete && g.SkipPreflight && forwarded.IsPreflight(r) {
		return ""
	}
	for _, value := range keys {
		if value != "" {
			return fmt.Sprintf("%q", keys) // sorted by name
		}
	}
	client := forwarded.ClientByHeader(r, g.TrustedProxies, g.ClientAddressHeader)
	if !client.IsValid() {
		peer, ok := forwarded.Peer(r)
		if !ok {
			return r.RemoteAddr
		}
		client = peer
	}
	if forwarded.IsPrivate(client) && forwarded.ChainOf(r, client).Behind() != "" {
		g.warnOnce("the fallback allows all requests from an untrusted proxy, because its clients would share one bucket", "list it in TrustedProxies")
		return ""
	}
	if g.hidesVisitors(r, client, needs) {
		g.warnOnce("the fallback allows all requests from a proxy or private address that names no client",
			"set Key, or make the proxy send X-Forwarded-For, and list it in TrustedProxies")
		return ""
	}
	return string(api.AppendNet(nil, client, api.Subscriber))
}

// hidesVisitors reports whether the client's address may stand for many visitors. A private peer
// may be a visitor or a proxy that adds no header, so it keeps its bucket only if the nodes also
// count by address.
func (g *Guard) hidesVisitors(r *http.Request, client netip.Addr, needs []string) bool {
	peer, _ := forwarded.Peer(r)
	isPeer := client == peer && !forwarded.Replaced(r).IsValid()
	if _, err := netip.ParseAddrPort(r.RemoteAddr); err != nil && isPeer { // a Unix socket
		return true
	}
	mayBeProxy := forwarded.Trusts(g.TrustedProxies, client) || isPeer && forwarded.IsPrivate(client)
	return mayBeProxy && !g.countsByAddress(needs)
}

var addressNeeds = []string{api.AttrPeer, api.AttrHeader + "x-forwarded-for", forwarded.AttrKeyed}

// countsByAddress reports whether the nodes tell requests apart by their address alone, judging by
// the attributes that their keys read.
func (g *Guard) countsByAddress(needs []string) bool {
	for _, name := range needs {
		if !slices.Contains(addressNeeds, name) {
			return false
		}
	}
	return !g.ConfiguredKeys || slices.Contains(needs, api.AttrPeer)
}
