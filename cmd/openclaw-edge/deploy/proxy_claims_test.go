package deploy_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

const limitsByClaim = `
jwt: {secret_env: TEST_JWT_SECRET}
keys: {user: {claim: sub}}
limits:
  - {name: members, key: user, capacity: 10, refill_rate: 1/d, when: {claim: sub}}
  - {name: anonymous, key: ip, capacity: 2, refill_rate: 1/d, unless: [{claim: sub}, {ip: 127.0.5.0/24}]}
groups: {site: [members, anonymous]}
`

func TestProxiesLimitByClaim(t *testing.T) {
	secret := strings.Repeat("s", 32)
	t.Setenv("TEST_JWT_SECRET", secret)
	eachProxy(t, func(w *proxiedAPI) {
		w.limits = limitsByClaim
		node, _ := w.startNode(false)
		w.with(append([]string{w.node, node, "per-ip", "site"}, longTimeouts...)...)
		expect := func(want int, address, token string) {
			w.Helper()
			if r := w.call(from(address), "GET", "/", "", "Authorization", "Bearer "+token); r.status != want {
				w.Errorf("from %s: %+v, want %d", address, r, want)
			}
		}
		for i, want := range []int{200, 200, 429} {
			forged := tokenOf(w.T, "ann", i, strings.Repeat("f", 32))
			expect(want, "127.0.0.2", forged)
			expect(200, "127.0.5.1", forged) // the exempt network
		}
		for i := range 10 {
			expect(200, fmt.Sprint("127.0.0.", 2+i), tokenOf(w.T, "ann", i, secret))
		}
		expect(429, "127.0.0.99", tokenOf(w.T, "ann", 10, secret))
		expect(200, "127.0.0.2", tokenOf(w.T, "bob", 0, secret))
	})
}

// With the #token lines, a user's JWT counts whether or not jwt.header names the copy, and a copy
// that the client sends changes nothing.
func TestProxiesSendTheAPITokenBesideAJWT(t *testing.T) {
	secret, apiToken := strings.Repeat("s", 32), strings.Repeat("t", 32)
	t.Setenv("TEST_JWT_SECRET", secret)
	t.Setenv("TEST_API_TOKEN", apiToken)
	ann, bob := "Bearer "+tokenOf(t, "ann", 0, secret), "Bearer "+tokenOf(t, "bob", 0, secret)
	api := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) { fmt.Fprint(rw, r.Header) }))
	defer api.Close()
	test := func(w *proxiedAPI) {
		for _, c := range []struct{ header, required string }{{"Authorization", "true"}, {"X-Client-Authorization", "true"}, {"Authorization", "false"}} {
			w.limits = strings.Replace(limitsByClaim, "jwt: {", "jwt: {header: "+c.header+", ", 1) + "api: {token_env: TEST_API_TOKEN, require_token: " + c.required + "}"
			node, _ := w.startNode(false)
			w.with(slices.Concat([]string{w.node, node, w.api.Listener.Addr().String(), api.Listener.Addr().String(),
				"per-ip", "site", "#token ", "", "API_TOKEN", apiToken}, longTimeouts)...)
			expect := func(want int, headers ...string) {
				w.Helper()
				r := w.call(from("127.0.0.2"), "GET", "/", "", headers...)
				if r.status != want || strings.Contains(r.body, apiToken) || want == 200 && !strings.Contains(r.body, headers[1]) {
					w.Errorf("%+v, with %.30q: %+v, want %d and only the client's credentials", c, headers, r, want)
				}
			}
			for range 10 {
				expect(200, "Authorization", ann)
			}
			expect(429, "Authorization", ann, "X-Client-Authorization", bob)
			expect(429, "Authorization", ann, "X-RateLimit-Authorization", "Bearer guess")
			expect(400, "Authorization", ann, "Authorization", bob)
			for _, want := range []int{200, 200, 429} {
				expect(want, "X-Tier", "anonymous", "X-Client-Authorization", bob)
			}
			expect(200, "Authorization", bob)
		}
	}
	eachProxy(t, func(w *proxiedAPI) {
		test(w)
		if w.program == "nginx" {
			basic := *w.proxy
			basic.file = "nginx-basic.conf"
			w.Run("basic", func(t *testing.T) { test(newProxied(t, &basic, w.binary)) })
		}
	})
}

// The manual's settings let the largest token through, with the API token too.
func TestProxiesPassTheLargestToken(t *testing.T) {
	secret, apiToken := strings.Repeat("s", 32), strings.Repeat("t", 32)
	t.Setenv("TEST_JWT_SECRET", secret)
	t.Setenv("TEST_API_TOKEN", apiToken)
	token := tokenOf(t, strings.Repeat("a", 12_210), 0, secret)
	if spare := 16<<10 - len(token); spare < 0 || spare > 32 {
		t.Fatalf("the token has %d bytes", len(token))
	}
	eachProxy(t, func(w *proxiedAPI) {
		w.limits = limitsByClaim + "api: {token_env: TEST_API_TOKEN, require_token: true}"
		node, _ := w.startNode(false)
		w.with(slices.Concat([]string{w.node, node, "per-ip", "site", "#token ", "", "API_TOKEN", apiToken,
			"upstream api {", "large_client_header_buffers 4 32k;\nupstream api {", "\nglobal\n", "\nglobal\n    tune.bufsize 32768\n"}, longTimeouts)...)
		for i, want := range append(slices.Repeat([]int{200}, 10), 429) {
			if r := w.call(from("127.0.0.2"), "GET", "/", "", "Authorization", "Bearer "+token); r.status != want {
				w.Fatalf("request %d: %+v, want %d", i, r, want)
			}
		}
		w.staysClosedForLargeRequests()
	})
}

func tokenOf(t *testing.T, user string, serial int, secret string) string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(secret)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(jwt.Claims{Subject: user, ID: fmt.Sprint(serial)}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}
