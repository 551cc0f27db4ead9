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
	"maps"
	"slices"

	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"
)

const (
	// MaxBytes is the size of the largest key set.
	MaxBytes = 1 << 20

	// MinSecret is the length of the shortest HMAC secret, in bytes.
	MinSecret = 32
)

var (
	hmacAlgorithms    = []string{"HS256", "HS384", "HS512"}
	rsaAlgorithms     = []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512"}
	curveAlgorithms   = map[int]string{256: "ES256", 384: "ES384", 521: "ES512"} // by the curve's bits
	ed25519Algorithms = []string{"EdDSA"}

	allAlgorithms = slices.Concat(hmacAlgorithms, rsaAlgorithms, slices.Collect(maps.Values(curveAlgorithms)), ed25519Algorithms)
)

// canonical returns the usual name of an algorithm. Ed25519 is the newer name of EdDSA with that curve.
func canonical(algorithm string) string {
	if algorithm == "Ed25519" {
		return "EdDSA"
	}
	return algorithm
}

// IsSupported reports whether some kind of key verifies signatures of an algorithm. That excludes
// the algorithm "none".
func IsSupported(algorithm string) bool { return slices.Contains(allAlgorithms, canonical(algorithm)) }

// Key is a public key or an HMAC secret. The key's type determines its algorithms, so a token
// cannot cause a public key to be used as an HMAC secret.
type Key struct {
	ID     string // kid; may be empty
	Issuer string // the only issuer that the key vouches for; "" means any
	Tenant string // the tenant of Microsoft Entra ID that the key's own field issuer names, in lower case; may be empty

	material   any
	algorithms []string
	encoded    []byte // material in serialized form, for Equal
}

// Secret returns the key for an HMAC secret.
func Secret(secret []byte) Key {
	return Key{material: secret, algorithms: hmacAlgorithms, encoded: secret}
}

// IsSecret reports whether the key is an HMAC secret, which can also sign tokens.
func (k Key) IsSecret() bool { return slices.Contains(hmacAlgorithms, k.algorithms[0]) }

// Supports reports whether the key verifies signatures of an algorithm.
func (k Key) Supports(algorithm string) bool {
	return slices.Contains(k.algorithms, canonical(algorithm))
}

// Verifies reports whether signature is the key's signature of text. It uses golang-jwt, because
// go-jose rejects two kinds of tokens that are in use: those with padding, and HS384 or HS512 with
// a secret that is shorter than the hash.
func (k Key) Verifies(algorithm, text string, signature []byte) bool {
	return k.Supports(algorithm) && jwt.GetSigningMethod(canonical(algorithm)).Verify(text, signature, k.material) == nil
}

// Equal reports whether both keys verify the same tokens.
func (k Key) Equal(other Key) bool {
	sameScope := k.Issuer == other.Issuer && k.Tenant == other.Tenant
	return k.ID == other.ID && sameScope && slices.Equal(k.algorithms, other.algorithms) && bytes.Equal(k.encoded, other.encoded)
}

// Source is the origin of a key set. It determines whether the set may contain HMAC secrets.
type Source bool

// HMAC secrets are accepted only from a file. Anybody can read a URL, so a secret published there
// would let anybody sign tokens.
const (
	FromFile Source = true
	FromURL  Source = false
)

// Parse returns the usable keys of a key set, or an error if there is none. It skips other keys,
// such as those for encryption. Errors do not quote the text, which may have secrets.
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
	if stated := canonical(jwk.Algorithm); stated != "" {
		algorithms = slices.DeleteFunc(slices.Clone(algorithms), func(a string) bool { return a != stated })
	}
	if len(algorithms) == 0 {
		return Key{}, false
	}
	var extension struct{ Issuer string }
	_ = json.Unmarshal(text, &extension) // an issuer that is not a string names no tenant
	encoded, err := jose.JSONWebKey{Key: jwk.Key}.MarshalJSON()
	return Key{ID: jwk.KeyID, Tenant: tenantOf(extension.Issuer), material: jwk.Key, algorithms: algorithms, encoded: encoded}, err == nil
}

// decodeKey parses a JSON Web Key, ignoring its certificate fields. They add no trust here, and
// go-jose would reject the key for a flaw in them.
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

func algorithmsOf(material any) []string {
	switch key := material.(type) {
	case *rsa.PublicKey:
		return rsaAlgorithms
	case *ecdsa.PublicKey:
		return []string{curveAlgorithms[key.Params().BitSize]}
	case ed25519.PublicKey:
		return ed25519Algorithms
	case []byte:
		if len(key) >= MinSecret {
			return hmacAlgorithms
		}
	}
	return nil
}
