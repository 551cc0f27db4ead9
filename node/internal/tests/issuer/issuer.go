// Package issuer is an identity provider for tests. It signs tokens, and serves its public keys.
package issuer

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"sync"
	"testing"

	"github.com/go-jose/go-jose/v4"
)

// The claims iss and aud of its tokens.
const (
	Name     = "https://id.example/"
	Audience = "api"
)

// Claims are added to iss and aud, or replace them.
type Claims = map[string]any

// Key signs tokens.
type Key struct{ jose.JSONWebKey }

// NewKey returns a key for ES256.
func NewKey(t testing.TB, id string) Key {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return Key{jose.JSONWebKey{Key: private, KeyID: id, Algorithm: string(jose.ES256)}}
}

// Sign returns a token that differs from all earlier ones. headers has pairs of a name and a value.
func (k Key) Sign(t testing.TB, claims Claims, headers ...any) string {
	t.Helper()
	all := Claims{"iss": Name, "aud": Audience, "jti": rand.Text()}
	maps.Copy(all, claims)
	payload, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	options := new(jose.SignerOptions)
	for i := 0; i < len(headers); i += 2 {
		options.WithHeader(jose.HeaderKey(headers[i].(string)), headers[i+1])
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(k.Algorithm), Key: k.JSONWebKey}, options)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := signer.Sign(payload)
	if err != nil {
		t.Fatal(err)
	}
	token, err := signed.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// KeySet returns the JSON Web Key Set with the public parts of keys, and with whole secrets.
func KeySet(keys ...Key) []byte {
	var set jose.JSONWebKeySet
	for _, k := range keys {
		if _, isSecret := k.Key.([]byte); !isSecret {
			k.JSONWebKey = k.Public()
		}
		set.Keys = append(set.Keys, k.JSONWebKey)
	}
	text, _ := json.Marshal(set) // the keys are valid
	return text
}

// Server is the http.Handler of a key set. Its zero value responds with 503.
type Server struct {
	mu       sync.Mutex // guards the rest
	body     []byte
	hangs    bool
	requests int
}

// Publish sets the body of later responses. With nil, they have the status 503.
func (s *Server) Publish(body []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.body, s.hangs = body, false
}

// Hang makes later requests wait until their callers give up.
func (s *Server) Hang() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hangs = true
}

// Requests returns how many it has received.
func (s *Server) Requests() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	s.requests++
	body, hangs := s.body, s.hangs
	s.mu.Unlock()
	if hangs {
		<-r.Context().Done()
	}
	if hangs || body == nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	_, _ = w.Write(body) // the caller notices a failure
}
