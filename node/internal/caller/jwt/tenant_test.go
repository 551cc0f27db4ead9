package jwt

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/settings/jwks"
	"github.com/openclaw/edge/node/internal/tests/issuer"
)

const (
	tenantA = "aaaaaaaa-1111-2222-3333-444444444444"
	tenantB = "bbbbbbbb-1111-2222-3333-444444444444"
)

func v1(tenant string) string { return "https://sts.example/" + tenant + "/" }
func v2(tenant string) string { return "https://login.example/" + tenant + "/v2.0" }

func accepting(issuers ...string) *config.JWT {
	return &config.JWT{KeysURL: urlConfig().KeysURL, Issuers: issuers}
}

// keySetOf returns the fixture's key set, in which the key has a string or a number as its issuer.
func (f *fixture) keySetOf(name any) []byte {
	return bytes.Replace(issuer.KeySet(f.key), []byte(`[{`), fmt.Appendf(nil, `[{"issuer":%#v,`, name), 1)
}

func (f *fixture) signFor(iss, tid string) string {
	return f.key.Sign(f.t, issuer.Claims{"iss": iss, "tid": tid})
}

func TestAKeyThatNamesATenantVouchesOnlyForIt(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		for forOthers, names := range map[Result][]any{
			UnknownKey: {v1(tenantA), v2(tenantA), v2(tenantA) + "/", v2(strings.ToUpper(tenantA))},
			Valid:      {v1(jwks.TenantID), v2(jwks.TenantID), v2(jwks.TenantID) + "/", v2("common"), "https://id/", "https://id.example/realm", "", 7},
		} {
			for _, name := range names {
				t.Log(name)
				f.issuer.Publish(f.keySetOf(name))
				for _, form := range []func(string) string{v1, v2} {
					f.Reload(accepting(form(jwks.TenantID)))
					f.expect("its tenant", f.signFor(form(tenantA), tenantA), Valid)
					f.expect("another tenant", f.signFor(form(tenantB), tenantB), forOthers)
				}
				f.Reload(accepting(v2(jwks.TenantID), v2(tenantA), v2(tenantB)))
				f.expect("no tid", f.signFor(v2(tenantA), ""), Valid)
				f.expect("only its tid", f.signFor(v2(tenantB), tenantA), forOthers)
				f.expect("only its iss", f.signFor(v2(tenantA), tenantB), forOthers)
				f.Reload(accepting(v2(tenantB)))
				f.expect("without the placeholder", f.signFor(v2(tenantB), tenantB), Valid)
			}
		}
	})
}

func TestAKeysTenantAppliesToCachedTokensAndSavedKeys(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		template, set := v2(jwks.TenantID), f.keySetOf(v2(tenantA))
		own, other := f.signFor(v2(tenantA), tenantA), f.signFor(v2(tenantB), tenantB)
		check := func(what string) {
			f.expect(what, own, Valid)
			f.expect(what, other, UnknownKey)
		}
		url := string(urlConfig().KeysURL)
		f.serve(v2("common")+wellKnown, document(template, url))
		for _, cfg := range []*config.JWT{discovering(template), accepting(template)} {
			f.issuer.Publish(issuer.KeySet(f.key))
			f.restart(cfg)
			f.expect("a key for all tenants", other, Valid)
			f.issuer.Publish(set)
			f.sleep(refreshEvery)
			check("after a refresh")
			f.issuer.Publish(nil)
			f.restart(cfg)
			check("after a restart")
		}
		for text, cfg := range map[string]*config.JWT{ // the released forms of jwks.json, and a jwks_file
			fmt.Sprintf(`{"url_sha256":%q,"key_set":%s}`, hashOf(url), set):              accepting(template),
			fmt.Sprintf(`{"discovered":[{"issuers":[%q],"key_set":%s}]}`, template, set): discovering(template),
			string(set): {KeysFile: f.file, Issuers: []string{template}},
		} {
			if err := os.WriteFile(f.file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			f.restart(cfg)
			check(text)
		}
	})
}
