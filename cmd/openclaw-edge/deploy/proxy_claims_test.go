package deploy_test

import (
	"fmt"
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
