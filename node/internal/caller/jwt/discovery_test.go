package jwt

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/issuer"
)

const wellKnown = "/.well-known/openid-configuration"

func document(name, keysURL string) []byte {
	return fmt.Appendf(nil, `{"issuer":%q,"jwks_uri":%q}`, name, keysURL)
}

// provide publishes a discovery document and a key under a base URL.
func (f *fixture) provide(base, name string, key issuer.Key) {
	f.serve(base+wellKnown, document(name, base+"/keys"))
	f.serve(base+"/keys", issuer.KeySet(key))
}

func discovering(issuers ...string) *config.JWT {
	return &config.JWT{Issuers: issuers, Audiences: []string{issuer.Audience}}
}

func TestDiscoveredKeysVouchOnlyForTheirIssuer(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		const partners = "https://partners.example/realm"
		partnerKey, asPartner := issuer.NewKey(t, "first"), issuer.Claims{"iss": partners}
		f.provide("https://id.example", issuer.Name, f.key)
		f.serve(partners+wellKnown, nil)
		f.restart(discovering(issuer.Name, partners))
		f.expect("while the other issuer is down", f.key.Sign(t, nil), Valid)
		expectOne(t, f.Problems(), "has none, so its tokens do not count: issuer "+partners)
		f.sleep(6 * minRefresh)
		if n := strings.Count(f.log.String(), "WARN"); n != 1 {
			t.Errorf("%d warnings in a minute", n)
		}

		f.provide(partners, partners, partnerKey)
		f.sleep(minRefresh)
		expectOne(t, f.Problems(), "")
		for range 2 {
			f.expect("a customer", f.key.Sign(t, nil), Valid)
			f.expect("a partner", partnerKey.Sign(t, asPartner), Valid)
			f.expect("a customer from the partners' key", partnerKey.Sign(t, nil), BadSignature)
			f.expect("a partner from the customers' key", f.key.Sign(t, asPartner), BadSignature)
			for _, server := range f.others {
				server.Hang()
			}
			f.restart(discovering(partners, issuer.Name))
		}
		if !f.IsReady() {
			t.Error("a node with saved keys waits for its issuers")
		}
	})
}

func TestAWrongDiscoveryDocumentIsReportedAndKeepsTheKeys(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		for want, body := range map[string][]byte{
			"status 503":                        nil,
			"not a JSON document":               []byte("<html>"),
			`calls itself "https://id.example"`: document("https://id.example", "https://id.example/keys"),
			"jwks_uri does not use HTTPS":       document(issuer.Name, "http://127.0.0.1/keys"),
		} {
			f.serve("https://id.example"+wellKnown, body)
			expectOne(t, f.Reload(discovering(issuer.Name)), want)
			f.expect(want, f.key.Sign(t, nil), Valid)
		}
	})
}

func TestEveryTenantOfEntraIDCounts(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		const template = "https://login.example/{tenantid}/v2.0"
		f.provide("https://login.example/common/v2.0", template, f.key)
		for _, cfg := range []*config.JWT{discovering(template), {Issuers: []string{template}, KeysURL: urlConfig().KeysURL}} {
			f.restart(cfg)
			f.expect("a tenant", f.key.Sign(t, issuer.Claims{"iss": "https://login.example/11/v2.0", "tid": "11"}), Valid)
			f.expect("another tid", f.key.Sign(t, issuer.Claims{"iss": "https://login.example/11/v2.0", "tid": "22"}), OtherIssuer)
			f.expect("no tid", f.key.Sign(t, issuer.Claims{"iss": "https://login.example//v2.0"}), OtherIssuer)
		}
	})
}

func TestAnUnknownCAGetsAdvice(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	from := sourcesOf(discovering(server.URL))[0]
	from.refresh(t.Context(), new(http.Transport))
	expectOne(t, []string{fmt.Sprint(from.err)}, "set SSL_CERT_FILE")
}
