package jwt

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strings"

	"github.com/openclaw/edge/node/internal/settings/jwks"
)

// parsed is a token in the compact serialization of RFC 7515. It has not been verified.
type parsed struct {
	header struct {
		Algorithm string `json:"alg"`
		KeyID     string `json:"kid"`
		Critical  any    `json:"crit"` // extensions that a verifier must implement
	}
	payload   payload
	signed    string // the text that the signature covers
	signature []byte
}

// parse decodes a token. It fails unless the token claims to be signed with a supported algorithm.
func parse(text string) (t parsed, ok bool) {
	parts := strings.SplitN(text, ".", 4)
	if len(parts) != 3 || !decodeJSON(parts[0], &t.header) || !decodeJSON(parts[1], &t.payload) {
		return t, false
	}
	t.signed = text[:len(parts[0])+1+len(parts[1])]
	t.signature, ok = decodePart(parts[2])
	return t, ok && t.payload != nil && jwks.IsSupported(t.header.Algorithm)
}

func decodeJSON(part string, into any) bool {
	text, ok := decodePart(part)
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	return ok && decoder.Decode(into) == nil
}

// decodePart accepts Base64 padding, which the standard forbids, because AWS's Application Load
// Balancer sends it.
func decodePart(part string) (decoded []byte, ok bool) {
	encoding := base64.RawURLEncoding
	if strings.HasSuffix(part, "=") {
		encoding = base64.URLEncoding
	}
	decoded, err := encoding.DecodeString(part)
	return decoded, err == nil
}
