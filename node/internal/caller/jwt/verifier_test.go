package jwt

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha512"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/issuer"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

const testSecret = "a-secret-of-thirty-two-bytes-123"

func secretKey(secret []byte, id string) issuer.Key {
	return issuer.Key{JSONWebKey: jose.JSONWebKey{Key: secret, KeyID: id, Algorithm: "HS256"}}
}

// withPart replaces the header (0), the payload (1) or the signature (2) of a token.
func withPart(token string, i int, text string) string {
	parts := strings.Split(token, ".")
	parts[i] = base64.RawURLEncoding.EncodeToString([]byte(text))
	return strings.Join(parts, ".")
}

func TestOnlyAValidTokenHasClaims(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		sign := func(claims issuer.Claims) string { return f.key.Sign(t, claims) }
		now, stranger := time.Now().Unix(), issuer.NewKey(t, "first")
		for name, test := range map[string]struct {
			token string
			want  Result
		}{
			"no times":           {sign(nil), Valid},
			"within the leeway":  {sign(issuer.Claims{"exp": now - 59, "nbf": now + 60}), Valid},
			"one audience fits":  {sign(issuer.Claims{"aud": []string{"other", issuer.Audience}}), Valid},
			"expired":            {sign(issuer.Claims{"exp": now - 60}), Expired},
			"early":              {sign(issuer.Claims{"nbf": now + 61}), NotYetValid},
			"exp is no number":   {sign(issuer.Claims{"exp": "never"}), Malformed},
			"another issuer":     {sign(issuer.Claims{"iss": "https://id.example/tenant"}), OtherIssuer},
			"no issuer":          {sign(issuer.Claims{"iss": nil}), OtherIssuer},
			"another audience":   {sign(issuer.Claims{"aud": "shop"}), OtherAudience},
			"another key":        {stranger.Sign(t, nil), BadSignature},
			"its own key in jwk": {stranger.Sign(t, nil, "jwk", stranger.Public()), BadSignature},
			"its own key in jku": {issuer.NewKey(t, "new").Sign(t, nil, "jku", "https://id.example/new", "x5u", "https://id.example/new"), UnknownKey},
			"another payload":    {withPart(sign(nil), 1, `{"iss":"https://id.example/","aud":"api","jti":"x"}`), BadSignature},
			"alg none":           {withPart(withPart(sign(nil), 0, `{"alg":"none"}`), 2, ""), Malformed},
			"a critical header":  {f.key.Sign(t, nil, "crit", []string{"future"}), Malformed},
			"an API key":         {"sk-123", Malformed},
			"almost 16 KiB":      {sign(issuer.Claims{"pad": strings.Repeat("x", 12_000)}), Valid},
			"over 16 KiB":        {sign(issuer.Claims{"pad": strings.Repeat("x", 12_300)}), TooLarge},
		} {
			f.expect(name, test.token, test.want)
		}
		if f.issuer.Requests() != 1 {
			t.Errorf("tokens have caused %d requests at once", f.issuer.Requests()-1)
		}
		token := sign(nil)
		for _, value := range []string{token, "bearer  " + token, "Bearer " + token + " more"} {
			if got := f.Verify([]string{value}, visitor); got.Result != Valid {
				t.Errorf("%.12q: %v", value, got.Result)
			}
		}
		if got := f.Verify([]string{token, token}, visitor); got.IsKnown() || got.Key("jti") != "" {
			t.Errorf("a repeated token: %v", got.Result)
		}
	})
}

func TestAnyCarrierMayHaveAScheme(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		header, cookie := urlConfig(), urlConfig()
		header.Header, cookie.Cookie = "X-Client-Authorization", "session"
		for _, cfg := range []*config.JWT{header, cookie} {
			f.restart(cfg)
			for _, scheme := range []string{"", "Bearer ", "bearer  ", "DPoP "} {
				if got := f.Verify([]string{scheme + f.key.Sign(t, nil)}, visitor); got.Result != Valid {
					t.Errorf("%q in %s%s: %v", scheme, cfg.Header, cfg.Cookie, got.Result)
				}
			}
		}
	})
}

func TestAKeysTypeDecidesItsAlgorithm(t *testing.T) {
	seeds.SkipSlow(t)
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	withIssuer(t, func(f *fixture) {
		key := issuer.Key{JSONWebKey: jose.JSONWebKey{Key: private, KeyID: "rsa"}}
		public := secretKey([]byte(testSecret), "public")
		f.issuer.Publish(issuer.KeySet(key, public))
		f.restart(urlConfig())
		for _, key.Algorithm = range []string{"RS256", "PS512"} {
			f.expect(key.Algorithm, key.Sign(t, nil), Valid)
		}
		der := x509.MarshalPKCS1PublicKey(&private.PublicKey)
		for _, secret := range [][]byte{der, pem.EncodeToMemory(&pem.Block{Type: "RSA PUBLIC KEY", Bytes: der}), private.N.Bytes()} {
			f.expect("the RSA key as a secret", secretKey(secret, "rsa").Sign(t, nil), UnknownKey)
		}
		f.expect("a secret from the URL", public.Sign(t, nil), UnknownKey)

		key.Algorithm = "RS256"
		f.issuer.Publish(issuer.KeySet(key))
		f.restart(urlConfig())
		key.Algorithm = "PS256"
		f.expect("not the key's alg", key.Sign(t, nil), UnknownKey)
	})
}

// go-jose signs none of these tokens.
func TestUnusualTokensCount(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		public, private, _ := ed25519.GenerateKey(nil)
		cfg := urlConfig()
		cfg.Secrets = []config.Secret{testSecret}
		f.issuer.Publish(issuer.KeySet(issuer.Key{JSONWebKey: jose.JSONWebKey{Key: public, Algorithm: "Ed25519"}}))
		f.restart(cfg)
		withKey := func(text []byte) []byte { return ed25519.Sign(private, text) }
		withSecret := func(text []byte) []byte {
			mac := hmac.New(sha512.New, []byte(testSecret))
			mac.Write(text)
			return mac.Sum(nil)
		}
		for algorithm, sign := range map[string]func([]byte) []byte{"Ed25519": withKey, "EdDSA": withKey, "HS512": withSecret} {
			for _, encoding := range []*base64.Encoding{base64.RawURLEncoding, base64.URLEncoding} {
				encode := encoding.EncodeToString
				text := encode([]byte(`{"alg":"`+algorithm+`"}`)) + "." + encode([]byte(`{"iss":"https://id.example/","aud":"api","jti":"12"}`))
				f.expect(algorithm, text+"."+encode(sign([]byte(text))), Valid)
				f.expect(algorithm+" of another text", text+"."+encode(sign(nil)), BadSignature)
				f.expect(algorithm+" with too much padding", text+"."+encode(sign([]byte(text)))+"====", Malformed)
			}
		}
	})
}

func TestAtMostThreeKeysAreTried(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		keys := []issuer.Key{issuer.NewKey(t, ""), issuer.NewKey(t, ""), issuer.NewKey(t, ""), issuer.NewKey(t, ""), f.key}
		f.issuer.Publish(issuer.KeySet(keys...))
		f.restart(urlConfig())
		for i, want := range []Result{Valid, Valid, Valid, BadSignature, Valid} {
			f.expect(fmt.Sprint("key ", i+1), keys[i].Sign(t, nil), want)
		}
	})
}

func TestAGatewaySkipsOnlyTheSignature(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		f.restart(&config.JWT{VerifiedByGateway: true, Issuers: []string{issuer.Name}})
		f.expect("any key", f.key.Sign(t, nil), Valid)
		f.expect("expired", f.key.Sign(t, issuer.Claims{"exp": 1}), Expired)
		f.expect("another issuer", f.key.Sign(t, issuer.Claims{"iss": "other"}), OtherIssuer)
	})
}

func TestAKnownTokenAllocatesNothingAndStillExpires(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		token := f.key.Sign(t, issuer.Claims{"sub": "ann", "exp": time.Now().Unix() + 10})
		values := []string{"Bearer " + token}
		if allocations := testing.AllocsPerRun(10, func() { f.Verify(values, visitor).Key("sub") }); allocations != 0 {
			t.Errorf("%v allocations", allocations)
		}
		time.Sleep(69 * time.Second)
		f.expect("within the leeway", token, Valid)
		time.Sleep(time.Second)
		f.expect("after it", token, Expired)
	})
}

func TestAChangedConfigEmptiesTheCache(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		token, other := f.key.Sign(t, nil), urlConfig()
		f.expect("before", token, Valid)
		other.Audiences = []string{"shop"}
		f.issuer.Publish(nil)
		f.Configure(other)
		f.expect("another audience", token, OtherAudience)
		f.Configure(urlConfig())
		f.expect("reverted while the issuer is down", token, Valid)
		f.Configure(nil)
		f.expect("no section", token, Absent)
	})
}

func TestTheCacheIsBounded(t *testing.T) {
	tier.Full(t)
	seeds.SkipSlow(t)
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	model := issuer.NewKey(t, "").Sign(t, nil)
	for _, roles := range []int{0, 1000} {
		v, before := New(slog.New(slog.DiscardHandler)), heap()
		v.Configure(&config.JWT{VerifiedByGateway: true})
		list, _ := json.Marshal(slices.Repeat([]string{"r"}, roles))
		for i := range 150_000 / (1 + roles/20) {
			token := v.Verify([]string{withPart(model, 1, fmt.Sprintf(`{"sub":"user-%d","roles":%s}`, i, list))}, visitor)
			if token.Key("sub") == "" || len(token.Values("roles")) != roles {
				t.Fatal(token.Result)
			}
		}
		if grown := heap() - before; grown > maxCacheBytes || grown < maxCacheBytes/4 {
			t.Errorf("with %d roles, the cache has %d bytes", roles, grown)
		}
		runtime.KeepAlive(v)
	}
}

func TestForgedTokensAreThrottledByAddress(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		known, forged := f.key.Sign(t, nil), issuer.NewKey(t, "first").Sign(t, nil)
		f.expect("before", known, Valid)
		for range maxFailures {
			f.expect("forged", forged, BadSignature)
		}
		f.expect("one more", forged, Throttled)
		f.expect("a new token", f.key.Sign(t, nil), Throttled)
		f.expect("a known token", known, Valid)
		if got := f.Verify([]string{f.key.Sign(t, nil)}, from("203.0.113.8")); got.Result != Valid {
			t.Errorf("another address: %v", got.Result)
		}
		time.Sleep(time.Second)
		f.expect("the next second", f.key.Sign(t, nil), Valid)

		for i := range maxFailures + 1 {
			got := f.Verify([]string{forged}, from(fmt.Sprintf("2001:db8::%x", i)))
			if (got.Result == Throttled) != (i == maxFailures) {
				t.Errorf("address %d of one IPv6 network: %v", i, got.Result)
			}
		}
	})
}

func TestOnlyForgeriesThrottleRealUsers(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		keys := map[string]issuer.Key{"the right key": f.key, "the same kid": issuer.NewKey(t, "first"), "no kid": issuer.NewKey(t, ""), "another kid": issuer.NewKey(t, "other")}
		for want, claims := range map[Result]issuer.Claims{OtherIssuer: {"iss": "other"}, OtherAudience: {"aud": "shop"}, Expired: {"exp": 1}, NotYetValid: {"nbf": 1e10}} {
			for name, key := range keys {
				token := key.Sign(t, claims)
				for range maxFailures + 1 {
					f.expect(name, token, want)
				}
				f.expect("a real user after "+name, f.key.Sign(t, nil), Valid)
				time.Sleep(time.Second)
			}
		}
	})
}

// A correctly signed foreign token is counted only if its signature was checked.
func TestAFloodOfForeignTokensCausesFewSignatureChecks(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		cfg := urlConfig()
		cfg.Secrets = []config.Secret{testSecret}
		f.restart(cfg)
		flood := func(what string, key issuer.Key, address string, want uint64) {
			before := f.foreign.Load()
			for range 150 {
				f.Verify([]string{key.Sign(t, issuer.Claims{"aud": "shop"})}, from(address))
			}
			if got := f.foreign.Load() - before; got != want {
				t.Errorf("%s: %d tokens were verified, want %d", what, got, want)
			}
			f.expect("a real user after "+what, f.key.Sign(t, nil), Valid)
		}
		right := secretKey([]byte(testSecret), "")
		flood("forgeries", secretKey([]byte("not-"+testSecret), ""), "203.0.113.7", 0)
		flood("the same address", right, "203.0.113.7", 0)
		flood("a second address", right, "203.0.113.8", 100)
		flood("a third address", right, "203.0.113.9", 0)
		time.Sleep(time.Second)
		flood("an unknown kid, which needs no check", issuer.NewKey(t, "other"), "203.0.113.7", 0)
		flood("the next second", right, "203.0.113.7", 100)
	})
}

func FuzzVerify(f *testing.F) {
	valid := secretKey([]byte(testSecret), "").Sign(f, issuer.Claims{"a": []any{1, issuer.Claims{"b": true}}, "jti": "1"})
	f.Add(valid, "/a/1/b")
	f.Add(withPart(valid, 1, "[]"), "sub")
	verifying, trusting := New(slog.New(slog.DiscardHandler)), New(slog.New(slog.DiscardHandler))
	verifying.Configure(&config.JWT{Secrets: []config.Secret{testSecret}})
	trusting.Configure(&config.JWT{VerifiedByGateway: true})
	f.Fuzz(func(t *testing.T, text, claim string) {
		trusting.Verify([]string{text}, visitor).Values(claim)
		if got := verifying.Verify([]string{text}, visitor); got.Result == Valid && got.Key("jti") != "1" {
			t.Errorf("%q verifies", text)
		}
	})
}
