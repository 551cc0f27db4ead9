package jwt

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/tests/issuer"
)

// traffic sends the tokens once a second for a minute, and returns the warnings that were logged.
func (f *fixture) traffic(tokens ...string) (warnings []string) {
	before := len(f.log.String())
	for range 60 {
		for _, token := range tokens {
			f.Verify([]string{token}, visitor).Values("sub")
		}
		f.Tick(time.Now())
		f.sleep(time.Second)
	}
	for line := range strings.Lines(f.log.String()[before:]) {
		if strings.Contains(line, "WARN") {
			warnings = append(warnings, strings.ReplaceAll(line, `\"`, `"`))
		}
	}
	return warnings
}

func TestTheOperatorLearnsWhyTokensDoNotCount(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		sign := func(key issuer.Key, name string, value any) string {
			return key.Sign(t, issuer.Claims{"sub": "ann", name: value})
		}
		stranger := issuer.NewKey(t, "first")
		valid, expired, forShop := sign(f.key, "aud", "api"), sign(f.key, "exp", 1), sign(f.key, "aud", "shop")
		for name, test := range map[string]struct {
			tokens       []string
			logged, page string
			isForeign    bool // the alert has something to count
		}{
			"no traffic":     {},
			"usual traffic":  {tokens: []string{valid, "", "", expired, expired, sign(stranger, "aud", "shop")}},
			"no tokens":      {[]string{""}, "in the header Authorization", "check jwt.header", false},
			"only expired":   {[]string{"", "", "", expired, expired, "sk-1"}, "most often because the token has expired", "has expired", false},
			"only forged":    {[]string{sign(stranger, "aud", "forged")}, "most often because the token's aud is not", "aud is not", false},
			"a few for shop": {[]string{valid, valid, forShop}, `some correctly signed tokens do not count: aud is "shop"`, "some correctly signed", true},
			"most for shop":  {[]string{valid, forShop, forShop}, `aud is "shop", but jwt.audience is "api"`, "most correctly signed", true},
			"a lost key":     {[]string{valid, issuer.NewKey(t, "lost").Sign(t, nil)}, "many tokens do not count", "turn OpenID discovery off", false},
			"no audience":    {[]string{sign(f.key, "aud", nil)}, "aud is missing", "aud is missing", true},
			"another issuer": {[]string{sign(f.key, "iss", "https://id.example")}, `iss is "https://id.example", but jwt.issuer is "https://id.example/"`, "iss is", true},
		} {
			t.Log(name)
			f.restart(urlConfig())
			expectOne(t, f.traffic(test.tokens...), test.logged)
			expectOne(t, f.Problems(), test.page)
			if got := f.foreign.Load(); (got > 0) != test.isForeign {
				t.Errorf("%s: %d foreign tokens", name, got)
			}
			f.traffic(valid)
			expectOne(t, f.Problems(), "")
			expectOne(t, f.traffic(""), "") // at night
		}
		for _, secret := range []string{"eyJ", "ann", "forged"} {
			if strings.Contains(f.log.String(), secret) {
				t.Errorf("the log has %q", secret)
			}
		}
	})
}

func TestAChangedSectionIsJudgedAnew(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		expectOne(t, f.traffic(f.key.Sign(t, nil)), "")
		mistyped := urlConfig()
		mistyped.Cookie = "sesion"
		f.Configure(mistyped)
		expectOne(t, f.traffic(""), "in the cookie sesion")
		f.Configure(urlConfig())
		expectOne(t, f.Problems(), "")

		f.Configure(nil)
		expectOne(t, f.traffic(""), "")
		f.SetLimits([]crdt.Definition{{Key: "ip"}, {Unless: []crdt.Condition{{Claims: []crdt.HeaderCondition{{Name: "sub"}}}}}})
		expectOne(t, f.traffic(""), "has no jwt section")
		expectOne(t, f.Problems(), "has no jwt section")
	})
}

func TestOneStaleTokenIsNoProblem(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		f.expect("a browser tab", f.key.Sign(t, issuer.Claims{"exp": 1}), Expired)
		expectOne(t, f.traffic(""), "")
	})
}

func TestAKeyByAClaimThatNoTokenHasIsReported(t *testing.T) {
	withIssuer(t, func(f *fixture) {
		without, withList := f.key.Sign(t, issuer.Claims{"Sub": "ann"}), f.key.Sign(t, issuer.Claims{"sub": []string{"ann"}})
		expectOne(t, f.traffic(without, withList), "")
		f.SetLimits([]crdt.Definition{{Key: "user:claim=sub"}, {Key: "claim=unread"}})
		expectOne(t, f.traffic(without, withList), `keyed by the claim "sub", but no valid token has had it`)
		f.traffic(without, f.key.Sign(t, issuer.Claims{"sub": "ann"}))
		expectOne(t, f.Problems(), "")
	})
}
