package config

import (
	"fmt"
	"strings"
	"testing"
)

// A token can look like the name of a variable, so no message may quote the name of a variable that
// is not set.
func TestASecretInPlaceOfItsVariableIsNotPrinted(t *testing.T) {
	const secret = "Yx3k9Lm2Qp7Rt5Vw8Za1Bc4De6Fg0Hj2Kl3Mn5Op"
	for _, section := range []string{
		"persist: {kv: {backend: cloudflare, account_id: a, namespace_id: b, token_env: %s}}",
		`webhook: {url: "https://billing.example", secret_env: %s}`,
		"jwt: {audience: api, secret_env: %s}",
	} {
		_, warnings, err := Parse("edge.yaml", []byte(oneLimit+fmt.Sprintf(section, secret)))
		if said := fmt.Sprint(warnings, err); strings.Contains(said, secret) || !strings.Contains(said, "not set") {
			t.Errorf("%s: %s", section, said)
		}
	}
}
