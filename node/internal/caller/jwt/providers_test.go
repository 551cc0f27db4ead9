package jwt

import (
	"encoding/json"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/tier"
)

// signWithJose is a script that signs each payload with each algorithm, using the npm package jose.
const signWithJose = `
import { CompactSign, exportJWK, generateKeyPair, generateSecret } from "jose";
const keys = [], tokens = {};
for (const alg of ["RS256", "PS256", "ES256", "EdDSA", "HS256"]) {
  const secret = alg === "HS256" && await generateSecret(alg, { extractable: true });
  const { publicKey = secret, privateKey = secret } = secret ? {} : await generateKeyPair(alg);
  keys.push({ ...await exportJWK(publicKey), kid: alg, use: "sig" });
  tokens[alg] = await Promise.all(process.argv.slice(1).map((payload) =>
    new CompactSign(Buffer.from(payload)).setProtectedHeader({ alg, kid: alg, typ: "at+jwt" }).sign(privateKey)));
}
console.log(JSON.stringify({ keys, tokens }));
`

// shapes lists payloads as identity providers document them, with the expected keys and values of
// some claims. A list or an object cannot be a key.
var shapes = []struct {
	provider, payload string
	keys              map[string]string
	values            map[string][]string
}{
	{"Auth0", `{"sub":"auth0|5f7c8ec7c33c6c004bbafe82","aud":["api","https://t.auth0.example/userinfo"],"permissions":["read:a","write:a"],
		"https://app.example/org":"acme","https://app.example/meta":{"tier":"pro"}}`,
		map[string]string{"sub": "auth0|5f7c8ec7c33c6c004bbafe82", "https://app.example/org": "acme", "permissions": "", "https://app.example/meta": "",
			"/https:~1~1app.example~1meta/tier": "pro"},
		map[string][]string{"permissions": {"read:a", "write:a"}}},
	{"Keycloak", `{"sub":"f2c1a0b4-5e0d-4c3b-9d57-0a1b2c3d4e5f","email_verified":false,"realm_access":{"roles":["offline_access","staff"]},
		"resource_access":{"shop":{"roles":["admin"]}}}`,
		map[string]string{"email_verified": "false", "/realm_access/roles/1": "staff", "realm_access/roles": "", "/realm_access/roles/2": ""},
		map[string][]string{"/realm_access/roles": {"offline_access", "staff"}, "/resource_access/shop/roles": {"admin"}, "/resource_access/x/roles": nil}},
	{"Cognito", `{"sub":"aaaaaaaa-bbbb-cccc-dddd-eeeeeeeeeeee","cognito:groups":["admin"],"cognito:username":"ann","custom:org":9007199254740993}`,
		map[string]string{"cognito:username": "ann", "custom:org": "9007199254740993", "cognito:groups": ""},
		map[string][]string{"cognito:groups": {"admin"}}},
	{"Entra ID", `{"oid":"690222be-ff1a-4d56-abd1-7e4f7d38e474","tid":"72f988bf","scp":"Files.Read User.Read","roles":[],"name":"","exp":4102444800.5}`,
		map[string]string{"oid": "690222be-ff1a-4d56-abd1-7e4f7d38e474", "OID": "", "name": ""},
		map[string][]string{"scp": {"Files.Read User.Read"}, "roles": nil, "name": nil}},
}

func TestTokensOfAnotherLibraryInTheShapesOfProviders(t *testing.T) {
	tier.Integration(t)
	const recipes = "../../../client/js/test/recipes"
	if _, err := os.Stat(recipes + "/node_modules/jose"); err != nil {
		tier.Missing(t, "needs the npm package jose, which testnet/tools.sh installs")
	}
	sign := exec.CommandContext(t.Context(), "node", "--input-type=module", "-e", signWithJose)
	for _, shape := range shapes {
		sign.Args = append(sign.Args, shape.payload)
	}
	sign.Dir, sign.Stderr = recipes, os.Stderr
	output, err := sign.Output()
	if err != nil {
		t.Fatal(err)
	}
	var signed struct{ Tokens map[string][]string }
	if err := json.Unmarshal(output, &signed); err != nil || len(signed.Tokens) != 5 {
		t.Fatalf("%d algorithms, %v", len(signed.Tokens), err)
	}
	file := t.TempDir() + "/keys.json"
	if err := os.WriteFile(file, output, 0o600); err != nil {
		t.Fatal(err)
	}
	v := New(slog.New(slog.DiscardHandler))
	v.Configure(&config.JWT{KeysFile: file})
	for algorithm, tokens := range signed.Tokens {
		for i, shape := range shapes {
			token := v.Verify(tokens[i:i+1], visitor)
			for name, want := range shape.keys {
				if got := token.Key(name); got != want {
					t.Errorf("%s, %s: %v, and the key %s is %q, want %q", algorithm, shape.provider, token.Result, name, got, want)
				}
			}
			for name, want := range shape.values {
				if got := token.Values(name); !slices.Equal(got, want) {
					t.Errorf("%s, %s: %s has %q, want %q", algorithm, shape.provider, name, got, want)
				}
			}
		}
	}
}
