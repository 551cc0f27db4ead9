package envoy

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/caller/jwt"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
)

// A descriptor supplies a claim in one of two ways. An entry that is named after the token's header
// may hold the token. Or an entry that is named after the limit's key may hold the claim's value,
// which Envoy has verified.

// tokenState is shared by the descriptors of a request, which tend to repeat its token.
type tokenState struct {
	verifier *jwt.Verifier
	values   []string // the header or cookie values of the last token that was verified
	token    jwt.Token
}

// Client implements match.Client. Envoy has applied its own trusted proxies.
func (p *part) Client() (address netip.Addr, mayBeProxy bool) { return p.address(), false }

func (p *part) address() netip.Addr {
	address, _ := key.ParseAddr(p.ClientAddress())
	return address
}

// tokenEntry returns the name of the entry that has the token. A node without a jwt section assumes
// the default, to keep tokens out of keys.
func (p *part) tokenEntry() string {
	carrier, _ := p.tokens.verifier.Carrier()
	if carrier.Cookie != "" {
		return "Cookie"
	}
	return cmp.Or(carrier.Header, "Authorization")
}

func (p *part) token() jwt.Token {
	carrier, ok := p.tokens.verifier.Carrier()
	values, known := p.Header(p.tokenEntry())
	switch {
	case !ok:
		return jwt.Token{Result: jwt.Absent}
	case !known:
		return jwt.Token{}
	}
	if carrier.Cookie != "" {
		values = slices.Compact(api.AppendCookieValues(nil, values, carrier.Cookie))
	}
	if last := p.tokens; last.values == nil || !slices.Equal(last.values, values) {
		last.values, last.token = values, last.verifier.Verify(values, p.address)
	}
	return p.tokens.token
}

// verifiedValue returns the non-empty values of the entries with the given key name, which Envoy
// has verified. It never returns the raw token.
func (p *part) verifiedValue(name string) (values []string, known bool) {
	if strings.EqualFold(name, p.tokenEntry()) {
		return nil, false
	}
	values, known = p.Header(name)
	return slices.DeleteFunc(values, func(value string) bool { return value == "" }), known
}

// Claim implements match.Claims.
func (p *part) Claim(name string) (values []string, known bool) {
	isAbsent := false
	for _, l := range p.limits {
		for i, source := range key.Parts(l.KeySpec) {
			if source.Source != key.Claim || source.Field != name {
				continue
			}
			values, known := p.verifiedValue(l.Keys[i])
			if len(values) > 0 {
				return values, true
			}
			isAbsent = isAbsent || known
		}
	}
	t := p.token()
	return t.Values(name), t.IsKnown() || isAbsent && t.Result == jwt.Unknown
}

// RepeatsToken implements match.Claims.
func (p *part) RepeatsToken() bool { return p.token().Result == jwt.Repeated }

// claimKey returns the key for a limit that has a claim in its key. No other entry stands in for a
// claim, because it could be the raw token. Envoy would fail open on an error, so all requests
// without the claim share one bucket.
func (p *part) claimKey(l *limiter.Limit) key.Key {
	entries := p.descriptor.GetEntries()
	values := make([]string, len(l.Keys))
	for i, source := range key.Parts(l.KeySpec) {
		switch at := p.rule.entryFor(l, i, entries); {
		case source.Source == key.Claim:
			values[i] = p.claimValue(l.Keys[i], source.Field)
		case at >= 0:
			values[i] = p.rule.value(at, entries[at])
		case source.Source == key.IP:
			values[i] = p.ClientAddress()
		}
		if values[i] == "" {
			values[i] = key.NoValue
		}
	}
	k, _ := key.FromValues(l.KeySpec, values, nil)
	return k
}

func (p *part) claimValue(keyName, claim string) string {
	if values, _ := p.verifiedValue(keyName); len(values) > 0 {
		return values[0]
	}
	return p.token().Key(claim)
}

// secretEntry returns the name of the entry that holds the token, which must not be used as a
// positional part of a limit's key. It returns "" if there is no such entry, or if the limit is
// explicitly keyed by that header.
func (p *part) secretEntry(l *limiter.Limit) string {
	if p.tokens == nil {
		return ""
	}
	name := p.tokenEntry()
	if slices.ContainsFunc(key.Parts(l.KeySpec), func(source key.Part) bool { return source.Source == key.Header && source.Field == name }) {
		return ""
	}
	return name
}

func usesClaims(l *limiter.Limit) bool { return l.Rule.ReadsClaims() || key.HasClaim(l.KeySpec) }
