package match

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/request/key"
)

// Client is implemented by Attributes that may know the client's address.
type Client interface {
	// Client returns the client's address, or the zero address if it is unknown. mayBeProxy is true
	// if that address sent X-Forwarded-For, but is not a trusted proxy.
	Client() (address netip.Addr, mayBeProxy bool)
}

// Claims is implemented by Attributes that may have a token.
type Claims interface {
	// Claim returns the text of a claim, or that of each element of a list. Without a valid token,
	// every claim is known to be absent.
	Claim(name string) (values []string, known bool)

	// RepeatsToken reports whether the request has several tokens, which makes its claims unknown.
	RepeatsToken() bool
}

// ReadsClaims reports whether a condition has a claim.
func (r *Rule) ReadsClaims() bool { return r != nil && r.readsClaims }

func (r *Request) claim(name string) (values []string, known bool) {
	if claims, ok := r.Attributes.(Claims); ok {
		return claims.Claim(name)
	}
	return nil, false
}

func (r *Request) client() (address netip.Addr, mayBeProxy bool) {
	if client, ok := r.Attributes.(Client); ok {
		return client.Client()
	}
	return netip.Addr{}, false
}

// matchClaim matches a JWT claim. For a list, one matching element is enough for the outcome yes,
// because all elements come from the issuer. The values of a repeated header, in contrast, must all
// match.
func (c *clause) matchClaim(req *Request) (o outcome) {
	values, known := req.claim(c.name)
	if !known {
		return uncertain
	}
	for _, value := range values {
		if c.requiresOnlyPresence() || slices.Contains(c.values, value) {
			return yes
		}
		o = max(o, c.matchExpressions(value))
	}
	return o
}

// matchAddress matches the client's address. If the address may be that of an untrusted proxy, a
// match yields uncertain instead of yes. Otherwise an unless condition would exempt everyone behind
// that proxy.
func (c *clause) matchAddress(req *Request) outcome {
	address, mayBeProxy := req.client()
	if !address.IsValid() {
		return uncertain
	}
	return outcomeOf(c.networks.ContainsAddress(key.Unwrap(address)), !mayBeProxy)
}

// AppliesFrom reports whether a rule applies to some and to all requests from a network, of which
// nothing else is known. The network is invalid if it is unknown too.
func AppliesFrom(r *Rule, network netip.Prefix) (some, all bool) {
	if r == nil {
		return true, true
	}
	when, unless := yes, matchNetwork(r.unless, network)
	if r.when != nil {
		when = matchNetwork(r.when, network)
	}
	return when != no && unless != yes, when == yes && unless == no
}

// matchNetwork returns the best outcome of any condition for a request of which only the client's
// network is known.
func matchNetwork(conditions []condition, network netip.Prefix) (best outcome) {
	for _, clauses := range conditions {
		worst := yes
		for _, c := range clauses {
			if c.field != addressField || !network.IsValid() {
				worst = min(worst, uncertain)
				continue
			}
			covers := func(p netip.Prefix) bool { return p.Bits() <= network.Bits() && p.Overlaps(network) }
			worst = min(worst, outcomeOf(slices.ContainsFunc(c.networks.Networks, network.Overlaps), slices.ContainsFunc(c.networks.Networks, covers)))
		}
		best = max(best, worst)
	}
	return best
}

// networksInWords describes a list of networks for an explanation. It names the first four, and
// counts the rest.
func networksInWords(networks []netip.Prefix) string {
	const most = 4
	var names []string
	for _, network := range networks[:min(most, len(networks))] {
		names = append(names, network.String())
	}
	if len(networks) > most {
		names = append(names, fmt.Sprintf("%d more", len(networks)-most))
	}
	return "in " + strings.Join(names, " or ")
}
