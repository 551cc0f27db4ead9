package config

import (
	"fmt"
	"strings"
	"testing"
)

const webhookSecret = "whsec_c2lnbmluZyBrZXkgb2YgMjQgYnl0ZXMu" // "signing key of 24 bytes."

func TestWebhookSectionRevealsNoSecret(t *testing.T) {
	const good = `url: "https://billing.example/hunter2", secret_env: SECRET`
	for _, c := range []struct{ section, secret, want string }{
		{good, webhookSecret, ""},
		{good, webhookSecret + ", " + webhookSecret, ""},
		{good, "", "variable is empty or not set"},
		{good, strings.TrimPrefix(webhookSecret, "whsec_"), "must hold one or two secrets"},
		{good, webhookSecret[:30], "must hold one or two secrets"},
		{good, strings.Repeat(webhookSecret+",", 2) + webhookSecret, "must hold one or two secrets"},
		{`url: "https://billing.example", secret_env: ` + webhookSecret, "", "keep the secret itself out of the file"},
		{`url: "https://user:hunter2@billing example", secret_env: SECRET`, webhookSecret, "invalid URL"},
		{`url: "http://billing.example/hunter2", secret_env: SECRET`, webhookSecret, "http does not encrypt"},
		{`url: "http://127.0.0.1:3000/hunter2", secret_env: SECRET`, webhookSecret, ""},
	} {
		t.Setenv("SECRET", c.secret)
		cfg, warnings, err := Parse("edge.yaml", []byte(oneLimit+"webhook: {"+c.section+"}"))
		said := strings.Join(warnings, "\n")
		if err != nil {
			said += err.Error()
		}
		if !strings.Contains(said, c.want) || c.want == "" && said != "" {
			t.Errorf("%s with %q: got %q, want %q", c.section, c.secret, said, c.want)
		}
		said += fmt.Sprintf("%+v %#[1]v", cfg.Webhook)
		for _, secret := range []string{"hunter2", webhookSecret[6:20], "signing key"} {
			if strings.Contains(said, secret) {
				t.Errorf("%s: %s reveals %s", c.section, said, secret)
			}
		}
	}
}

func TestWarnBelowNeedsAQuotaWithEvents(t *testing.T) {
	for settings, valid := range map[string]bool{
		"window: lifetime": true, "window: day": true, "window: 14d": true, "window: month, starts: 3": true,
		"window: second": false, "window: minute": false, "window: hour": false, "window: 5h": false,
		"refill_rate: 1": false, "in_flight: true": false, "window: day, warn_at: 80%": false,
	} {
		c, _, err := Parse("", []byte("limits: [{name: a, capacity: 9, warn_below: 2k, "+settings+"}]"))
		if (err == nil) != valid || valid && c.Limits[0].WarnBelow != 2000 {
			t.Errorf("%s: error %v", settings, err)
		}
	}
}
