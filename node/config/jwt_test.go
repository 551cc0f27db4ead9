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
		byIP + "jwt: {jwks_url: 'http://[::1]:1/keys', issuer: [a, b]}":                             "",
		network + limit("key: net, exempt: 10.0.0.0/24"):                                            "",
		limit("key: {ip: true, ipv4_prefix: 32}"):                                                   "",

		limit("key: {claim: sub}"):                     "add a jwt section",
		limit("key: ip, unless: {claim: sub}"):         "add a jwt section",
		section + limit("key: {claim: sub}"):           "warning: limits[0]: a request without a valid token gets 400",
		section + limit("key: ip, when: {claim: {}}"):  "claim: empty",
		byIP + "jwt: {issuer: a}":                      "has no keys",
		byIP + "jwt: {secret_env: SHORT}":              "at least 32 bytes",
		byIP + "jwt: {secret_env: UNSET}":              "empty or not set",
		byIP + "jwt: {secret_env: GOOD, audience: ''}": "jwt.audience: empty",
		byIP + "jwt: {secret_env: GOOD, issuer: []}":   "jwt.issuer: empty",
		byIP + "jwt: {secret_env: GOOD, audience: }":   "jwt.audience: empty",
		byIP + "jwt: {jwks_file: " + notKeys + "}":     "not a JSON Web Key Set",
		byIP + "jwt: {verified_by: gateway}":           "warning: jwt.verified_by: signatures are not checked",

		byIP + section + "api: {token_env: TOKEN, require_token: true}": "warning: api.require_token",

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

func TestChangesOfClaimsAndPrefixesAreDataWarnings(t *testing.T) {
	t.Setenv("GOOD", strings.Repeat("s", 32))
	for _, sources := range [][2]string{{"{ip: true}", "{ip: true, ipv4_prefix: 24}"}, {"{claim: sub}", "{claim: oid}"}} {
		var configs [2]Config
		for i, source := range sources {
			var err error
			configs[i], _, err = Parse("", []byte("jwt: {secret_env: GOOD}\nkeys: {k: "+source+"}\nlimits: [{name: a, key: k, capacity: 9, window: day}]"))
			if err != nil {
				t.Fatal(err)
			}
		}
		if got := DataWarnings(configs[0].Limits, configs[1].Limits); len(got) != 1 || !strings.Contains(got[0], "key changes") {
			t.Errorf("%s: %q", sources, got)
		}
	}
}
