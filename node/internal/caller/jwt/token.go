// Package jwt verifies the JSON Web Token of a limited request, and reads its claims. A token that
// does not verify has no claims, like a request without one. No error, log line or metric has a
// token, or any of its claims but iss and aud.
//
//	token.go     the result for one request
//	verifier.go  verification of a header or cookie value
//	parse.go     the parts of a token
//	claims.go    the payload of a verified token
//	cache.go     tokens that have been verified
//	throttle.go  clients that send forged or foreign tokens
//	keys.go      the config and the keys, and their refresh
//	source.go    the URLs that supply keys, and their copy in the data directory
//	fetch.go     OpenID discovery, and the download of a key set
//	health.go    the warnings for the operator when tokens stop counting
//	metrics.go
package jwt

// Result is the outcome of verifying a request's token: Valid, or the reason why the token is not
// accepted.
type Result uint8

// The possible results. Valid and the results after it are counted in openclaw_jwt_tokens_total.
const (
	Unknown Result = iota // the front end does not supply the token
	Absent
	Valid
	Repeated
	TooLarge
	Malformed
	Expired
	NotYetValid
	OtherIssuer
	OtherAudience
	UnknownKey
	BadSignature
	Throttled
	results
)

var descriptions = [results]struct{ label, text string }{
	Unknown:       {"", "the token is unknown"},
	Absent:        {"", "the request has no token"},
	Valid:         {"valid", "the token is valid"},
	Repeated:      {"repeated", "the request has several tokens"},
	TooLarge:      {"too_large", "the token is larger than 16 KiB"},
	Malformed:     {"malformed", "the token is not a signed JWT"},
	Expired:       {"expired", "the token has expired"},
	NotYetValid:   {"not_yet_valid", "the token is not valid yet"},
	OtherIssuer:   {"other_issuer", "the token's iss is not in jwt.issuer"},
	OtherAudience: {"other_audience", "the token's aud is not in jwt.audience"},
	UnknownKey:    {"unknown_key", "no key has the token's kid and algorithm"},
	BadSignature:  {"bad_signature", "the token's signature is wrong"},
	Throttled:     {"throttled", "the token was not verified, because its client has sent too many forged ones"},
}

// String returns a sentence without a period.
func (r Result) String() string { return descriptions[r].text }

// Token is the result of verifying a request's JWT, with its claims if it is valid.
type Token struct {
	Result  Result
	claims  *claims   // nil unless Result is Valid
	foreign *mismatch // nil unless Result is OtherIssuer or OtherAudience
}

// String describes the result, with the token's iss or aud if that is the reason. They may be
// forged, so the text is not for the log.
func (t Token) String() string {
	if t.foreign == nil {
		return t.Result.String()
	}
	return t.Result.String() + ": " + t.foreign.text
}

// IsKnown reports whether conditions can rely on the token's claims, or on their absence.
func (t Token) IsKnown() bool { return t.Result != Unknown && t.Result != Repeated }

// Values returns the text of a claim, or that of each element if it is a list. A name that starts
// with a slash is a JSON Pointer. The result must not be changed.
func (t Token) Values(name string) []string {
	if t.claims == nil {
		return nil
	}
	return t.claims.find(name).values
}

// Key returns the text of a claim, or "" if it is absent, a list or an object.
func (t Token) Key(name string) string {
	if t.claims == nil {
		return ""
	}
	c := t.claims.find(name)
	if c.isList || len(c.values) == 0 {
		return ""
	}
	return c.values[0]
}
