package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestAKeyThatMayBeACredentialStatesHash(t *testing.T) {
	t.Setenv("GOOD", strings.Repeat("s", 32))
	const credentials = `Authorization Cookie X-API-Key apikey X-Access-Token X-Session-Id PRIVATE-TOKEN X-Amz-Security-Token
		Ocp-Apim-Subscription-Key X-Auth-Key X-Auth Authentication X-Goog-Api-Key X-Amzn-Oidc-Data Cf-Access-Jwt-Assertion X-Hub-Signature-256
		connect.sid PHPSESSID JSESSIONID ASP.NET_SessionId __Secure-1PSID __Host-id SID remember_me wordpress_logged_in
		password user[password] pwd pass client_secret key appKey accessToken sig otp access_code`
	const others = `X-User-ID X-Org X-Author X-Auth-Request-Email X-Authenticated-User Idempotency-Key X-RateLimit-Key User-Agent
		sub email account keyword addressId businessid passenger assessment shipping design`
	for names, isCredential := range map[string]bool{credentials: true, others: false} {
		for name := range strings.FieldsSeq(names) {
			for _, source := range []string{"header: '%s'", "query: '%s'", "cookie: '%s'", "claim: 'https://auth.example/%s'"} {
				if strings.HasPrefix(source, "header") && !IsHeaderName(name) {
					continue
				}
				for _, hash := range []string{"", ", hash: true", ", hash: false"} {
					text := "jwt: {secret_env: GOOD}\nkeys: {k: {" + fmt.Sprintf(source, name) + hash + "}}\n" +
						"limits: [{name: a, key: [ip, k], capacity: 9, window: day, when: {claim: sub}}]"
					if _, _, err := Parse("", []byte(text)); (err != nil) != (isCredential && hash == "") {
						t.Errorf("%s\ngets %v", text, err)
					}
				}
			}
		}
	}
}

func TestEnvoyPutsNoCredentialIntoAKeyThatDoesNotStateHash(t *testing.T) {
	t.Setenv("GOOD", strings.Repeat("s", 32))
	for _, c := range []struct {
		limit, match string
		isRejected   bool
	}{
		{"", "{key: authorization}", true},
		{"", "{key: path}, {key: api_key, pattern: 'sk-*'}", true},
		{"key: user", "{key: x-api-key}", true},
		{"key: api_key", "{key: api_key}", true},
		{"key: [hashed, api_key]", "{key: hashed}, {key: api_key}", true},
		{"key: hashed", "{key: x-api-key}", false},
		{"key: user", "{key: user}, {key: api_key}", false},
		{"key: global", "{key: api_key}", false},
		{"key: {claim: sub}, when: {claim: sub}", "{key: authorization}", false},
		{"when: {claim: sub}", "{key: user}, {key: authorization}", false},
		{"", "{key: api_key, value: demo}, {key: generic_key}, {key: token, pattern: 'a*', shared: true}", false},
	} {
		text := "jwt: {secret_env: GOOD}\nkeys: {user: {header: X-User}, api_key: {header: X-Client}, hashed: {header: X-Other, hash: true}}\n" +
			"limits: [{name: a, capacity: 9, window: day, " + c.limit + "}]\nenvoy: {domains: {d: [{limit: a, match: [" + c.match + "]}]}}"
		_, _, err := Parse("", []byte(text))
		if (err != nil) != c.isRejected || err != nil && !strings.Contains(err.Error(), "credential") {
			t.Errorf("%s\ngets %v", text, err)
		}
	}
}
