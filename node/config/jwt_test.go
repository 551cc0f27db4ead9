package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMistakesWithClaimsAndNetworks(t *testing.T) {
	t.Setenv("GOOD", strings.Repeat("s", 32)+", "+strings.Repeat("t", 32))
	t.Setenv("SHORT", strings.Repeat("s", 31))
	t.Setenv("TOKEN", "token")
	notKeys := filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(notKeys, []byte("-----BEGIN PUBLIC KEY-----"), 0o600); err != nil {
		t.Fatal(err)
	}
	const section, network = "jwt: {secret_env: GOOD}\n", "keys: {net: {ip: true, ipv4_prefix: 24}}\n"
	limit := func(settings string) string {
		return "limits: [{name: a, capacity: 9, window: day, " + settings + "}]\n"
	}
	byIP := limit("key: ip")
	for text, want := range map[string]string{
		section + limit("key: {claim: 'https://a.example/org, +', hash: true}, when: {claim: sub}"): "",
		byIP + "jwt: {jwks_url: 'http://[::1]:1/keys', issuer: [a, b], any_audience: true}":         "",
		network + limit("key: net, exempt: 10.0.0.0/24"):                                            "",
		limit("key: {ip: true, ipv4_prefix: 32}"):                                                   "",

		limit("key: {claim: sub}"):                     "add a jwt section",
		limit("key: ip, unless: {claim: sub}"):         "add a jwt section",
		section + limit("key: {claim: sub}"):           "limits[0]: a request without a valid token gets 400",
		section + limit("key: ip, when: {claim: {}}"):  "claim: empty",
		byIP + "jwt: {audience: a}":                    "has no keys",
		byIP + "jwt: {secret_env: SHORT}":              "at least 32 bytes",
		byIP + "jwt: {secret_env: UNSET}":              "empty or not set",
		byIP + "jwt: {secret_env: GOOD, audience: ''}": "jwt.audience: empty",
		byIP + "jwt: {secret_env: GOOD, issuer: []}":   "jwt.issuer: empty",
		byIP + "jwt: {secret_env: GOOD, audience: }":   "jwt.audience: empty",
		byIP + "jwt: {jwks_file: " + notKeys + "}":     "not a JSON Web Key Set",
		byIP + "jwt: {verified_by: gateway}":           "warning: jwt.verified_by: signatures are not checked",

		byIP + section + "api: {token_env: TOKEN, require_token: true}": "",

		limit("key: {ip: true, ipv4_prefix: 24}"):          "cannot be called ip",
		"keys: {net: {ip: true, ipv4_prefix: 7}}\n" + byIP: "8",
		network + limit("key: net, exempt: 10.0.0.7"):      "use unless: {ip: ...}",
		limit("key: global, unless: {ip: []}"):             "has 0 values",
	} {
		got := strings.Join(diagnostics(text), "\n")
		if !strings.Contains(got, want) || (got == "") != (want == "") || strings.Contains(got, "\n") {
			t.Errorf("%s\ngets %q, want %q", text, got, want)
		}
	}
}

func TestMistakesWithIssuersAndClaimNames(t *testing.T) {
	t.Setenv("GOOD", strings.Repeat("s", 32))
	const two = "issuer: ['https://a.example', 'https://b.example'], audience: api"
	const one, bySubject = "issuer: 'https://a.example/', audience: api", "key: {claim: sub}, when: {claim: sub}"
	for _, test := range []struct{ section, limit, want string }{
		{one, bySubject, ""},
		{"issuer: 'http://localhost:8080/realms/common', any_audience: true", bySubject, ""},
		{"issuer: 'https://login.microsoftonline.com/{tenantid}/v2.0', audience: api", bySubject, ""},
		{"issuer: 'https://a.example'", bySubject, "1:7: jwt.audience: missing"},
		{"issuer: a.example, audience: api", bySubject, "needs an HTTPS URL"},
		{"issuer: 'http://a.example', audience: api", bySubject, "needs an HTTPS URL"},
		{"issuer: 'https://user:secret@a.example', audience: api", bySubject, "needs an HTTPS URL"},
		{"issuer: 'https://a.example/.well-known/openid-configuration', audience: api", bySubject, `such as "https://a.example"`},
		{"issuer: 'https://login.microsoftonline.com/common', audience: api", bySubject, "with {tenantid} for any tenant"},
		{"secret_env: GOOD, issuer: 'https://login.example/organizations/v2.0'", bySubject, "jwt.issuer: Microsoft"},
		{"secret_env: GOOD, issuer: 'https://a.example/{tenant}'", bySubject, "jwt.issuer: has an unknown placeholder"},
		{"secret_env: GOOD, issuer: '${ISSUER}'", bySubject, "compared exactly as written"},
		{"issuer: 'https://${DOMAIN}/', audience: api", bySubject, "variables are not expanded"},
		{"secret_env: GOOD, audience: 'https://$HOST/api'", bySubject, "variables are not expanded"},
		{"secret_env: GOOD, issuer: 'CN=login,O=Example'", bySubject, ""},
		{"secret_env: GOOD, audience: 'api, web'", bySubject, "compared exactly as written"},

		{two, bySubject, "limits[0]: users of different issuers share a bucket"},
		{two, "key: {claim: sub}, when: [{claim: {iss: 'https://a.example'}}, {claim: iss}]", "share a bucket"},
		{two, "key: {claim: sub}, when: {claim: {iss: 'https://a.example'}}", ""},
		{two, "key: [{claim: iss}, {claim: sub}], when: {claim: sub}", ""},
		{two, "key: ip, when: {claim: sub}", ""},
		{"secret_env: GOOD, issuer: [a.example, 'https://a.example']", bySubject, ""},

		{one, "key: ip, when: {claim: {realm_access.roles: trial}}", "use the JSON Pointer /realm_access/roles for a nested claim, or /realm_access.roles if"},
		{one, "key: ip, unless: {claim: realm/roles}", "/realm/roles for a nested claim, or /realm~1roles if"},
		{one, "key: {claim: $.user.id}, when: {claim: $.user.id}", "Pointer /user/id for"},
		{one, bySubject + ", then: b}, {name: b, capacity: 0, key: {claim: sub}", ""},
		{one, "key: ip, when: {claim: [/user.id, 'https://app.example/roles', kubernetes.io/namespace]}", ""},
	} {
		text := "jwt: {" + test.section + "}\nlimits: [{name: a, capacity: 9, window: day, " + test.limit + "}]"
		got := strings.Join(diagnostics(text), "\n")
		if !strings.Contains(got, test.want) || (got == "") != (test.want == "") || strings.Contains(got, "\n") {
			t.Errorf("%s\ngets %q, want %q", text, got, test.want)
		}
	}
}

func TestAGatewayDoesNotVerifyTheCopiedToken(t *testing.T) {
	const rest = "}\napi: {token_env: TOKEN, require_token: true}\nlimits: [{name: a, capacity: 9, window: day, key: ip}]"
	for setting, want := range map[string]bool{"": true, ", header: X-Client-Authorization": false} {
		got := strings.Join(diagnostics("jwt: {verified_by: gateway"+setting+rest), "\n")
		if strings.Contains(got, "warning: api.require_token") != want {
			t.Errorf("with %q: %s", setting, got)
		}
	}
}

func TestChangesOfClaimsAndPrefixesAreDataWarnings(t *testing.T) {
	t.Setenv("GOOD", strings.Repeat("s", 32))
	for _, sources := range [][2]string{{"{ip: true}", "{ip: true, ipv4_prefix: 24}"}, {"{claim: sub}", "{claim: oid}"}} {
		var configs [2]Config
		for i, source := range sources {
			var err error
			configs[i], _, err = Parse("", []byte("jwt: {secret_env: GOOD}\nkeys: {k: "+source+"}\nlimits: [{name: a, key: k, capacity: 9, window: day, when: {claim: sub}}]"))
			if err != nil {
				t.Fatal(err)
			}
		}
		if got := DataWarnings(configs[0].Limits, configs[1].Limits); len(got) != 1 || !strings.Contains(got[0], "key changes") {
			t.Errorf("%s: %q", sources, got)
		}
	}
}
