package caller

import (
	"net/netip"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/caller/jwt"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/request/netset"
)

// Subject returns the view of r that conditions evaluate, and enables keys that come from JWT
// claims. tokens may be nil.
func Subject(r *Request, trusted Proxies, tokens *jwt.Verifier) match.Attributes {
	r.trusted, r.merged = trusted, nil
	r.isVerified = false
	r.tokens = tokens
	return subject{r}
}

// subject wraps a Request to add the methods that package match needs.
type subject struct{ *Request }

var _ interface {
	forwarded.Chained
	netset.Truster
	match.Client
	match.Claims
	match.Rewritten
} = subject{}

// TrustAlso implements netset.Truster. A node passes its proxies this way, because a list in any
// order would have to be searched from end to end. They also apply to Extract.
func (s subject) TrustAlso(proxies netset.Set) { s.merged = proxies }

// Client implements match.Client.
func (s subject) Client() (address netip.Addr, mayBeProxy bool) {
	if s.client.IsValid() || s.isPeerReplaced() {
		chain := s.Chain()
		return chain.Client, chain.Behind() != ""
	}
	peer, ok := s.peer()
	if !ok {
		return netip.Addr{}, false
	}
	hops, _ := s.Header("X-Forwarded-For")
	return forwarded.Trace(peer, hops, s.trusts)
}

// Chain returns the addresses through which the request has come.
func (s subject) Chain() forwarded.Chain {
	if s.http != nil {
		return forwarded.ChainOf(s.http, s.clientAddress())
	}
	chain := forwarded.Chain{Hops: s.form.all(api.AttrHeader + "x-forwarded-for"), Client: s.clientAddress()}
	if !s.isPeerReplaced() {
		chain.Peer, _ = s.peer()
	}
	return chain
}

func (s subject) isPeerReplaced() bool { return s.form.first(forwarded.AttrReplaced) == "1" }

// Claim implements match.Claims.
func (s subject) Claim(name string) (values []string, known bool) {
	t := s.token()
	return t.Values(name), t.IsKnown()
}

// RepeatsToken implements match.Claims.
func (s subject) RepeatsToken() bool { return s.token().Result == jwt.Repeated }

// CountedPath implements match.Rewritten.
func (s subject) CountedPath() string {
	if s.http == nil || s.forwarded {
		return ""
	}
	return forwarded.CountedPath(s.http)
}

// token returns the request's JWT. The result is cached, so the token is verified once even if
// several limits read it.
func (r *Request) token() jwt.Token {
	if r.isVerified {
		return r.verified
	}
	r.isVerified, r.verified = true, jwt.Token{}
	carrier, ok := r.tokens.Carrier()
	var room [2]string
	var values []string
	switch {
	case !ok:
		r.verified.Result = jwt.Absent
	case carrier.Header == forwarded.ClientAuthorization && !r.withToken:
		// Nothing has displaced Authorization, so a client could have written the copy. It must not
		// hide a valid token.
		if values, ok = r.Header("Authorization"); ok {
			r.verified = r.tokens.Verify(values, r.clientAddress)
		}
		values, ok = r.Header(carrier.Header)
		hasCopy := len(values) > 0 && values[0] != ""
		if !hasCopy || r.verified.Result == jwt.Valid || r.verified.Result == jwt.Repeated {
			return r.verified
		}
	case carrier.Header != "":
		values, ok = r.Header(carrier.Header)
	default:
		values = r.distinctCookies(room[:0], carrier.Cookie)
		ok = r.http != nil || r.Has(api.AttrCookie+carrier.Cookie)
	}
	if ok {
		r.verified = r.tokens.Verify(values, r.clientAddress)
	}
	return r.verified
}

func (r *Request) clientAddress() netip.Addr {
	address, _ := r.address(r.trusts)
	return address
}

func (r *Request) trusts(a netip.Addr) bool { return r.isKnownProxy(a) || r.trusted.Trust(a) }

func (r *Request) isKnownProxy(a netip.Addr) bool {
	return r.merged.Contains(a) || r.proxy.IsValid() && a == r.proxy
}

// claim returns the value of a claim for a key.
func (r *Request) claim(name string) (string, error) {
	t := r.token()
	if value := t.Key(name); value != "" {
		return value, nil
	}
	switch _, hasSection := r.tokens.Carrier(); {
	case !hasSection:
		return "", api.Refuse("the limit is keyed by the claim %s, but this node has no jwt section", name)
	case t.Result == jwt.Valid:
		return "", api.Refuse("the limit is keyed by the claim %s, which is missing from the token, or is not a single value", name)
	}
	return "", api.Refuse("the limit is keyed by the claim %s, but %v", name, t.Result)
}
