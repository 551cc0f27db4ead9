package jwt

import (
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/settings/jwks"
	"github.com/openclaw/edge/persist/dial"
)

const (
	maxTokenBytes = 16 << 10
	maxKeysTried  = 3
)

// Verifier verifies tokens according to the jwt section of a config. It is safe for concurrent use.
// A nil Verifier behaves as if there were no jwt section.
type Verifier struct {
	log       *slog.Logger
	transport http.RoundTripper

	state       atomic.Pointer[state] // nil: there is no jwt section
	throttle    throttle
	counts      [results]atomic.Uint64
	foreign     atomic.Uint64            // requests with a correctly signed token for another issuer or audience
	lastForeign atomic.Pointer[mismatch] // of the latest of them
	health      health
	attempted   atomic.Bool   // a refresh has ended since the start
	changed     chan struct{} // the config was loaded again
	unknownKey  chan struct{} // a token may need a new key

	mu          sync.Mutex    // serializes changes of state, and guards the rest
	file        string        // where the issuers' keys are saved; "" if they are not
	nextRefresh chan struct{} // closed at the end of the next refresh that begins
}

// New returns a Verifier without a config.
func New(log *slog.Logger) *Verifier {
	transport := new(dial.Dialer).Transport()
	transport.DisableKeepAlives = true
	return &Verifier{
		log: log, transport: transport,
		changed: make(chan struct{}, 1), unknownKey: make(chan struct{}, 1), nextRefresh: make(chan struct{}),
	}
}

// Carrier names the header or cookie that holds a request's token. Exactly one field is set.
type Carrier struct {
	Header string // the canonical name
	Cookie string
}

func (c Carrier) String() string {
	if c.Cookie != "" {
		return "the cookie " + c.Cookie
	}
	return "the header " + c.Header
}

// Carrier returns the configured location of the token, or false if there is no jwt section.
func (v *Verifier) Carrier() (Carrier, bool) {
	s := v.current()
	if s == nil {
		return Carrier{}, false
	}
	return s.carrier, true
}

// Needs returns the request attributes that middleware must send for verification: the token, and
// the client's address, by which forged tokens are throttled. The result must not be changed.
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

// Verify verifies the token in values, which are the values of the request's Carrier. It never
// waits for the issuer, and does not allocate for a cached token. client is called only for a token
// that is not cached, and may return the zero address. Without a jwt section, the token is absent.
func (v *Verifier) Verify(values []string, client func() netip.Addr) Token {
	s := v.current()
	if s == nil {
		return Token{Result: Absent}
	}
	t := v.verify(s, values, client)
	v.counts[t.Result].Add(1)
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
		var rejected Token
		known, rejected = v.verifyNew(s, text, clientOf(client()), now)
		if known == nil {
			return rejected
		}
	}
	result := known.resultAt(now)
	switch {
	case known.foreign != nil && result == Valid:
		v.lastForeign.Store(known.foreign)
		v.foreign.Add(1)
		fallthrough
	case known.foreign != nil:
		return Token{Result: known.foreign.result, foreign: known.foreign}
	case result != Valid:
		return Token{Result: result}
	}
	return Token{Result: Valid, claims: known}
}

// find extracts the token from a header or cookie value, and returns it with its cache entry, or
// nil. Any value may start with a scheme, because proxies and applications copy Authorization to
// other places, and a token has no white space. find first tries the usual "Bearer " prefix,
// because scanning a token for white space takes longer than the rest of a check.
func (s *state) find(value string) (text string, known *claims) {
	text = strings.TrimPrefix(value, "Bearer ")
	if known = s.cache.get(text); known != nil {
		return text, known
	}
	text = key.Credentials("Authorization", value)
	return text, s.cache.get(text)
}

// verifyNew verifies a token that is not cached. It returns its new cache entry if it is correctly
// signed and current, and otherwise the reason. The signature of a token for another issuer or
// audience is checked too, because it tells a mistake in the config from a forgery. Such a token
// cannot count either way, so it has a budget of its own, and never throttles its client.
func (v *Verifier) verifyNew(s *state, text string, client netip.Addr, now time.Time) (*claims, Token) {
	switch {
	case len(text) > maxTokenBytes:
		return nil, Token{Result: TooLarge}
	case !v.throttle.allows(client, now):
		return nil, Token{Result: Throttled}
	}
	t, isToken := parse(text)
	l, hasTimes := t.payload.lifetime()
	if !isToken || !hasTimes {
		return nil, Token{Result: Malformed}
	}
	parties, result := t.payload.checkParties(s.cfg), l.resultAt(now)
	if result == Valid && !s.cfg.VerifiedByGateway {
		result = v.checkSignature(s, &t, parties, client)
	}
	if result == BadSignature && parties == Valid {
		v.throttle.noteFailure(client, now)
	}
	foreign := t.payload.mismatch(s.cfg, parties)
	switch {
	case result == Valid:
		return s.cache.add(strings.Clone(text), l, foreign), Token{}
	case foreign != nil:
		return nil, Token{Result: parties, foreign: foreign}
	}
	return nil, Token{Result: result}
}

// checkSignature verifies the signature with the configured keys. It never uses a key or key URL
// that is embedded in the token.
func (v *Verifier) checkSignature(s *state, t *parsed, parties Result, client netip.Addr) Result {
	if t.header.Critical != nil {
		return Malformed
	}
	candidates := s.keysFor(t, parties)
	if parties != Valid && len(candidates) > 0 && !v.throttle.takeForeign(client, time.Now()) {
		return parties
	}
	for _, k := range candidates[:min(len(candidates), maxKeysTried)] {
		if k.Verifies(t.header.Algorithm, t.signed, t.signature) {
			return Valid
		}
	}
	isNamed := func(k jwks.Key) bool { return k.ID != "" && k.ID == t.header.KeyID }
	if parties == Valid && !slices.ContainsFunc(candidates, isNamed) {
		notify(v.unknownKey)
	}
	if len(candidates) == 0 {
		return UnknownKey
	}
	return BadSignature
}

// keysFor returns the keys that may have signed a token, with exact matches of the key ID first. An
// empty ID, on the key or in the token, matches any ID. A token from an issuer that is not accepted
// cannot count, so it gets the keys of all issuers.
func (s *state) keysFor(t *parsed, parties Result) []jwks.Key {
	id := t.header.KeyID
	isMultiTenant := slices.ContainsFunc(s.cfg.Issuers, func(issuer string) bool { return strings.Contains(issuer, jwks.TenantID) })
	var named, others []jwks.Key
	for _, k := range s.keys {
		fitsIssuer := k.Issuer == "" || t.payload.isFrom(k.Issuer)
		fitsTenant := k.Tenant == "" || !isMultiTenant || t.payload.isOfTenant(k.Tenant)
		vouches := parties == OtherIssuer || fitsIssuer && fitsTenant
		switch {
		case !vouches || !k.Supports(t.header.Algorithm):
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
