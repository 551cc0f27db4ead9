package token

import (
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/openclaw/edge/node/internal/jwks"
	"github.com/openclaw/edge/node/internal/key"
)

const (
	maxTokenBytes = 16 << 10
	maxKeysTried  = 3
)

// Verifier verifies tokens according to the jwt section of a config. It is safe for concurrent use. A nil Verifier behaves as if there were no jwt
// section.
type Verifier struct {
	log       *slog.Logger
	transport http.RoundTripper

	state      atomic.Pointer[state] // nil: there is no jwt section
	throttle   throttle
	counts     [results]atomic.Uint64
	attempted  atomic.Bool   // a refresh has ended since the start
	changed    chan struct{} // the config was loaded again
	unknownKey chan struct{} // a token may need a new key

	mu   sync.Mutex // serializes changes of state, and guards file
	file string     // where the issuer's keys are saved; "" if they are not
}

// New returns a Verifier without a config.
func New(log *slog.Logger) *Verifier {
	return &Verifier{
		log: log, transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, ForceAttemptHTTP2: true},
		changed: make(chan struct{}, 1), unknownKey: make(chan struct{}, 1),
	}
}

// Carrier names the header or cookie that holds a request's token. Exactly one field is set.
type Carrier struct {
	Header string // the canonical name
	Cookie string
}

// Carrier returns the configured location of the token, or false if there is no jwt section.
func (v *Verifier) Carrier() (Carrier, bool) {
	s := v.current()
	if s == nil {
		return Carrier{}, false
	}
	return s.carrier, true
}

// Needs returns the request attributes that middleware must send for verification: the token, and the client's address, by which forged tokens are
// throttled. The result must not be changed.
func (v *Verifier) Needs() []string {
	if s := v.current(); s != nil {
		return s.needs
	}
	return nil
}

func (v *Verifier) current() *state {
	if v == nil {
		return nil
	}
	return v.state.Load()
}

// Verify verifies the token in values, which are the values of the request's Carrier. It never waits for the issuer, and does not allocate for a
// cached token. client is called only for a token that is not cached, and may return the zero address.
func (v *Verifier) Verify(values []string, client func() netip.Addr) Token {
	s := v.current()
	if s == nil {
		return Token{}
	}
	t := v.verify(s, values, client)
	if t.Result >= Valid {
		v.counts[t.Result].Add(1)
	}
	return t
}

func (v *Verifier) verify(s *state, values []string, client func() netip.Addr) Token {
	switch {
	case len(values) > 1:
		return Token{Result: Repeated}
	case len(values) == 0 || values[0] == "":
		return Token{Result: Absent}
	}
	now := time.Now()
	text, known := s.find(values[0])
	if known == nil {
		l, result := v.verifyNew(s, text, clientOf(client()), now)
		if result != Valid {
			return Token{Result: result}
		}
		known = s.cache.add(strings.Clone(text), l)
	}
	if result := known.resultAt(now); result != Valid {
		return Token{Result: result}
	}
	return Token{Valid, known}
}

// find extracts the token from a header or cookie value, and returns it with its cache entry, or nil. Any value may start with a scheme, because
// proxies and applications copy Authorization to other places, and a token has no white space. find first tries the usual "Bearer " prefix, because
// scanning a token for white space takes longer than the rest of a check.
func (s *state) find(value string) (text string, known *claims) {
	text = strings.TrimPrefix(value, "Bearer ")
	if known = s.cache.get(text); known != nil {
		return text, known
	}
	text = key.Credentials("Authorization", value)
	return text, s.cache.get(text)
}

// verifyNew verifies a token that is not cached. It checks the signature last, because the other checks are much cheaper.
func (v *Verifier) verifyNew(s *state, text string, client netip.Addr, now time.Time) (lifetime, Result) {
	switch {
	case len(text) > maxTokenBytes:
		return lifetime{}, TooLarge
	case !v.throttle.allows(client, now):
		return lifetime{}, Throttled
	}
	signed, err := jose.ParseSignedCompact(text, jwks.Algorithms)
	if err != nil {
		return lifetime{}, Malformed
	}
	p, isJSON := decodePayload(text)
	l, hasTimes := p.lifetime()
	if !isJSON || !hasTimes {
		return l, Malformed
	}
	if result := p.checkParties(s.cfg); result != Valid {
		return l, result
	}
	if result := l.resultAt(now); result != Valid || s.cfg.VerifiedByGateway {
		return l, result
	}
	result := v.checkSignature(s, signed)
	if result == BadSignature {
		v.throttle.noteFailure(client, now)
	}
	return l, result
}

// checkSignature verifies the signature with the configured keys. It never uses a key or key URL that is embedded in the token.
func (v *Verifier) checkSignature(s *state, signed *jose.JSONWebSignature) Result {
	header := signed.Signatures[0].Header
	candidates := s.keysFor(header.KeyID, header.Algorithm)
	for _, k := range candidates[:min(len(candidates), maxKeysTried)] {
		if _, err := signed.Verify(k.Material); err == nil {
			return Valid
		}
	}
	isNamed := func(k jwks.Key) bool { return k.ID != "" && k.ID == header.KeyID }
	if !slices.ContainsFunc(candidates, isNamed) {
		notify(v.unknownKey)
	}
	if len(candidates) == 0 {
		return UnknownKey
	}
	return BadSignature
}

// keysFor returns the keys that may have signed a token, with exact matches of the key ID first. An empty ID, on the key or in the token, matches any
// ID.
func (s *state) keysFor(id, algorithm string) []jwks.Key {
	var named, others []jwks.Key
	for _, k := range s.keys {
		switch {
		case !k.Supports(algorithm):
		case k.ID == id:
			named = append(named, k)
		case k.ID == "" || id == "":
			others = append(others, k)
		}
	}
	return append(named, others...)
}

func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
