// Package jwks reads the keys that verify JSON Web Tokens.
package jwks

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/go-jose/go-jose/v4"
)

const (
	// MaxBytes is the size of the largest key set.
	MaxBytes = 1 << 20

	// MinSecret is the length of the shortest HMAC secret, in bytes.
	MinSecret = 32
)

var (
	hmacAlgorithms  = []jose.SignatureAlgorithm{jose.HS256, jose.HS384, jose.HS512}
	rsaAlgorithms   = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512}
	curveAlgorithms = map[int]jose.SignatureAlgorithm{256: jose.ES256, 384: jose.ES384, 521: jose.ES512} // by the curve's bits

	// Algorithms lists all supported signature algorithms. It excludes the algorithm "none".
	Algorithms = slices.Concat(hmacAlgorithms, rsaAlgorithms, []jose.SignatureAlgorithm{jose.ES256, jose.ES384, jose.ES512, jose.EdDSA})
)

// Key is a public key or an HMAC secret. The key's type determines its algorithms, so a token cannot cause a public key to be used as an HMAC secret.
type Key struct {
	ID       string // kid; may be empty
	Material any    // the key, in the form that jose.JSONWebSignature.Verify takes

	algorithms []jose.SignatureAlgorithm
	encoded    []byte // Material in serialized form, for Equal
}

// Secret returns the key for an HMAC secret.
func Secret(secret []byte) Key {
	return Key{Material: secret, algorithms: hmacAlgorithms, encoded: secret}
}

// IsSecret reports whether the key is an HMAC secret, which can also sign tokens.
func (k Key) IsSecret() bool { return slices.Contains(hmacAlgorithms, k.algorithms[0]) }

// Supports reports whether the key verifies signatures of an algorithm.
func (k Key) Supports(algorithm string) bool {
	return slices.Contains(k.algorithms, jose.SignatureAlgorithm(algorithm))
}

// Equal reports whether both keys verify the same tokens.
func (k Key) Equal(other Key) bool {
	return k.ID == other.ID && slices.Equal(k.algorithms, other.algorithms) && bytes.Equal(k.encoded, other.encoded)
}

// Source is the origin of a key set. It determines whether the set may contain HMAC secrets.
type Source bool

// HMAC secrets are accepted only from a file. Anybody can read a URL, so a secret published there would let anybody sign tokens.
const (
	FromFile Source = true
	FromURL  Source = false
)

// Parse returns the usable keys of a key set, or an error if there is none. It skips other keys, such as those for encryption.
// Errors do not quote the text, which may have secrets.
func Parse(text []byte, source Source) ([]Key, error) {
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("the key set is larger than %d MiB", MaxBytes>>20)
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if json.Unmarshal(text, &set) != nil || set.Keys == nil {
		return nil, errors.New(`it is not a JSON Web Key Set, which has the form {"keys": [...]}`)
	}
	var keys []Key
	for _, entry := range set.Keys {
		key, ok := parseKey(entry)
		if ok && (source == FromFile || !key.IsSecret()) {
			keys = append(keys, key)
		}
	}
	if keys == nil {
		return nil, errors.New("the key set has no key that verifies signatures")
	}
	return keys, nil
}

func parseKey(text []byte) (Key, bool) {
	jwk, ok := decodeKey(text)
	if !ok || jwk.Use != "" && jwk.Use != "sig" {
		return Key{}, false
	}
	if _, isSecret := jwk.Key.([]byte); !isSecret {
		jwk = jwk.Public()
	}
	algorithms := algorithmsOf(jwk.Key)
	if stated := jose.SignatureAlgorithm(jwk.Algorithm); stated != "" {
		algorithms = slices.DeleteFunc(slices.Clone(algorithms), func(a jose.SignatureAlgorithm) bool { return a != stated })
	}
	if len(algorithms) == 0 {
		return Key{}, false
	}
	encoded, err := jose.JSONWebKey{Key: jwk.Key}.MarshalJSON()
	return Key{ID: jwk.KeyID, Material: jwk.Key, algorithms: algorithms, encoded: encoded}, err == nil
}

// decodeKey parses a JSON Web Key, ignoring its certificate fields. They add no trust here, and go-jose would reject the key for a flaw in them.
func decodeKey(text []byte) (jwk jose.JSONWebKey, ok bool) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(text, &fields) != nil {
		return jwk, false
	}
	for _, name := range []string{"x5c", "x5t", "x5t#S256", "x5u"} {
		delete(fields, name)
	}
	text, err := json.Marshal(fields)
	return jwk, err == nil && jwk.UnmarshalJSON(text) == nil
}

func algorithmsOf(material any) []jose.SignatureAlgorithm {
	switch key := material.(type) {
	case *rsa.PublicKey:
		return rsaAlgorithms
	case *ecdsa.PublicKey:
		return []jose.SignatureAlgorithm{curveAlgorithms[key.Params().BitSize]}
	case ed25519.PublicKey:
		return []jose.SignatureAlgorithm{jose.EdDSA}
	case []byte:
		if len(key) >= MinSecret {
			return hmacAlgorithms
		}
	}
	return nil
}
