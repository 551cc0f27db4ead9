package deploy_test

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

const oidcPackages = root + "/node/client/js/test/recipes"

const limitsByIssuerAndUser = `
compatibility_level: 2
api: {token_env: OPENCLAW_API_TOKEN, require_token: true}
jwt: {issuer: [%q, %q], audience: api, header: X-Client-Authorization}
keys: {issuer: {claim: iss}, user: {claim: sub}}
limits:
  - {name: members, key: [issuer, user], capacity: 5, refill_rate: 1/d, when: {claim: sub}}
  - {name: anonymous, key: ip, capacity: 2, refill_rate: 1/d, unless: {claim: sub}}
groups: {site: [members, anonymous]}
`

// Each user of two real OpenID providers gets exactly five requests, however many tokens they use.
// The test takes over 20 s, because it waits for two fetches of keys, which are 10 s apart.
func TestNginxLimitsUsersOfOpenIDProviders(t *testing.T) {
	binary := tier.Tool(t, "nginx")
	if _, err := os.Stat(oidcPackages + "/node_modules/oidc-provider"); err != nil {
		tier.Missing(t, "run npm ci --ignore-scripts in node/client/js/test/recipes")
	}
	w := newProxied(t, &proxied[0], binary)
	first, second := startOIDCProvider(t), startOIDCProvider(t)
	ann, bob, otherAnn := first.signIn("ann"), first.signIn("bob"), second.signIn("ann")

	second.control("down")
	apiToken := rand.Text() + rand.Text()
	n := process.Start(t, process.Options{Config: fmt.Sprintf(limitsByIssuerAndUser, first.issuer, second.issuer), Env: []string{"OPENCLAW_API_TOKEN=" + apiToken}})
	if status, _, err := n.Do("GET", "/v1/check/site", ann.Access); status != 401 {
		t.Fatalf("a check without the API token: %d, %v, want 401", status, err)
	}
	w.with(append([]string{w.node, n.HTTP, "per-ip", "site", "#token ", "", "API_TOKEN", apiToken}, longTimeouts...)...)

	// All users share one address, so only their tokens tell them apart.
	const client = "127.0.0.2"
	expect := func(limit string, user oidcTokens, statuses ...int) {
		t.Helper()
		for _, status := range statuses {
			w.expect(status, limit, client, "GET /orders", "Authorization", "Bearer "+user.Access)
		}
		if t.Failed() {
			t.FailNow()
		}
	}
	// awaitKey repeats a request until it counts for the user, and so consumes one of their five.
	awaitKey := func(user oidcTokens) {
		t.Helper()
		var r reply
		n.Eventually(patience, "has the key of a token", func() bool {
			r = w.call(from(client), "GET", "/orders", "", "Authorization", "Bearer "+user.Access)
			return strings.HasPrefix(r.header.Get("RateLimit"), `"members"`)
		})
		if r.status != 200 {
			t.Fatalf("the first request after the key was fetched: %+v, want 200", r)
		}
	}

	t.Log("an issuer that is down at the start makes only its own users anonymous")
	expect("anonymous", otherAnn, 200, 200, 429)
	expect("members", ann, 200, 200)

	t.Log("a refresh or another sign-in does not reset the limit")
	expect("members", first.refresh(ann), 200, 200)
	expect("members", first.signIn("ann"), 200, 429)
	expect("members", ann, 429)

	t.Log("after the outage, the same subject at the second issuer has a separate limit")
	second.control("up")
	awaitKey(otherAnn)
	expect("members", otherAnn, 200, 200, 200, 200, 429)

	t.Log("tokens from before and after a key rotation share the limit")
	expect("members", bob, 200)
	first.control("rotate")
	rotated := first.refresh(bob)
	if keyID(t, rotated.Access) == keyID(t, bob.Access) {
		t.Fatal("the provider still signs with its old key")
	}
	awaitKey(rotated)
	expect("members", bob, 200)
	expect("members", rotated, 200, 200, 429)
	expect("members", bob, 429)
}

// oidcProvider is a running testdata/oidc/provider.mjs.
type oidcProvider struct {
	*testing.T
	issuer string
}

type oidcTokens struct {
	Access  string `json:"access_token"`
	Refresh string `json:"refresh_token"`
}

func startOIDCProvider(t *testing.T) oidcProvider {
	t.Helper()
	p, err := program.Start("node", "testdata/oidc/provider.mjs", oidcPackages)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Log(p.Log.String())
		}
	})
	return oidcProvider{t, "http://" + p.Addr}
}

// control makes the provider go "down", come "up", or "rotate" its signing key.
func (p oidcProvider) control(action string) {
	p.Helper()
	p.post(from("127.0.0.1"), p.issuer+"/test/"+action, nil)
}

// signIn runs the authorization code flow with PKCE, and submits the provider's login and consent
// forms as a browser does.
func (p oidcProvider) signIn(name string) oidcTokens {
	p.Helper()
	browser := from("127.0.0.1")
	browser.Jar, _ = cookiejar.New(nil) // never fails
	var location *url.URL
	browser.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		location = r.URL
		if !strings.HasPrefix(location.String(), p.issuer+"/") {
			return http.ErrUseLastResponse // the application's callback
		}
		return nil
	}
	verifier := rand.Text() + rand.Text()
	challenge := sha256.Sum256([]byte(verifier))
	query := url.Values{
		"client_id": {"app"}, "response_type": {"code"}, "scope": {"openid offline_access orders"}, "prompt": {"consent"},
		"code_challenge": {base64.RawURLEncoding.EncodeToString(challenge[:])}, "code_challenge_method": {"S256"},
	}
	resp, err := browser.Get(p.issuer + "/auth?" + query.Encode())
	if err != nil {
		p.Fatal(err)
	}
	if page := read(p.T, resp); page.status != 200 {
		p.Fatalf("the login page: %+v", page)
	}
	p.post(browser, location.String(), url.Values{"prompt": {"login"}, "login": {name}})
	p.post(browser, location.String(), url.Values{"prompt": {"consent"}})
	return p.grant(url.Values{"grant_type": {"authorization_code"}, "code": {location.Query().Get("code")}, "code_verifier": {verifier}})
}

func (p oidcProvider) refresh(old oidcTokens) oidcTokens {
	p.Helper()
	tokens := p.grant(url.Values{"grant_type": {"refresh_token"}, "refresh_token": {old.Refresh}})
	if tokens.Access == old.Access {
		p.Fatal("the refresh returned the same access token")
	}
	return tokens
}

func (p oidcProvider) grant(form url.Values) (tokens oidcTokens) {
	p.Helper()
	form.Set("client_id", "app")
	body := p.post(from("127.0.0.1"), p.issuer+"/token", form)
	if err := json.Unmarshal([]byte(body), &tokens); err != nil {
		p.Fatal(err)
	}
	return tokens
}

// post submits a form, and returns the body of the response.
func (p oidcProvider) post(c *http.Client, address string, form url.Values) string {
	p.Helper()
	resp, err := c.PostForm(address, form)
	if err != nil {
		p.Fatal(err)
	}
	r := read(p.T, resp)
	if r.status >= 400 {
		p.Fatalf("POST %s: %+v", address, r)
	}
	return r.body
}

func keyID(t *testing.T, token string) string {
	t.Helper()
	signed, err := jose.ParseSignedCompact(token, []jose.SignatureAlgorithm{jose.RS256})
	if err != nil {
		t.Fatal(err)
	}
	return signed.Signatures[0].Header.KeyID
}
