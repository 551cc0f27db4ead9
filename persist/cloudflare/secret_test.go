package cloudflare

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/kv"
)

// tellsNoSecret checks that an error shows neither token nor password, however it is printed.
func tellsNoSecret(t *testing.T, err error) {
	t.Helper()
	var e *persist.Error
	if !errors.As(err, &e) {
		t.Fatalf("%v is no *Error", err)
	}
	if text := fmt.Sprintf("%v %+v %#v %+v", err, err, err, *e); strings.Contains(text, secret) || strings.Contains(text, "passw0rd") {
		t.Errorf("a secret in %q", text)
	}
}

// No error shows the token or a password of the URL, whatever the server or the network says.
func TestErrorsKeepSecrets(t *testing.T) {
	for _, loud := range []roundTrip{
		func(r *http.Request) (*http.Response, error) {
			return respond(r, 403, fmt.Sprintf(`{"success":false,"errors":[{"code":9109,"message":"Invalid access token %s"}]}`, r.Header.Get("Authorization"))), nil
		},
		func(r *http.Request) (*http.Response, error) { return nil, fmt.Errorf("proxy refuses %v", r.Header) },
	} {
		tellsNoSecret(t, clientOf(t, loud, nil).Put(t.Context(), values(1, 1)))
	}
	for _, cfg := range []Config{
		{AccountID: "a", NamespaceID: "n", Token: secret, BaseURL: "https://user:passw0rd@kv.example/"},
		{AccountID: "a", NamespaceID: "n", Token: secret, BaseURL: "https://kv.example/?key=passw0rd"},
		{AccountID: "a", NamespaceID: "n", Token: secret, BaseURL: "https://passw0rd\x7f/"},
		{AccountID: "a", NamespaceID: "n", Token: secret, BaseURL: "ftp://passw0rd"},
		{AccountID: "a", NamespaceID: "n", Token: secret + "\n"},
	} {
		_, err := New(cfg)
		tellsNoSecret(t, err)
	}
}

// The error for a mistake in the settings tells the operator what to do.
func TestMistakesAreAnsweredWithWhatToDo(t *testing.T) {
	good := Config{AccountID: "account", NamespaceID: "namespace", Token: secret}
	server := kv.New(kv.Config{Token: secret})
	for _, mistake := range []struct {
		make func(*Config)
		kind persist.Kind
		says string
	}{
		{func(c *Config) { c.Token = "" }, persist.Denied, "token_env"},
		{func(c *Config) { c.Token = "other" }, persist.Denied, "Workers KV Storage"},
		{func(c *Config) { c.AccountID = "" }, persist.Misconfigured, "dashboard"},
		{func(c *Config) { c.AccountID = "other" }, persist.Misconfigured, "account_id"},
		{func(c *Config) { c.NamespaceID = "" }, persist.Misconfigured, "dashboard"},
		{func(c *Config) { c.NamespaceID = "other" }, persist.Misconfigured, "namespace_id"},
		{func(c *Config) { c.NamespaceID = "../other" }, persist.Misconfigured, "namespace_id"},
		{func(c *Config) { c.BaseURL = "api.cloudflare.com" }, persist.Misconfigured, "base_url"},
		{func(c *Config) { c.BaseURL = "https://api.cloudflare.com/v4" }, persist.Misconfigured, "base_url"},
	} {
		cfg := good
		cfg.HTTPClient = &http.Client{Transport: server.RoundTripper()}
		mistake.make(&cfg)
		c, err := New(cfg)
		if err == nil {
			rested(c.budget)
			err = c.Put(t.Context(), values(1, 1))
		}
		if persist.KindOf(err) != mistake.kind || !strings.Contains(err.Error(), mistake.says) {
			t.Errorf("%v (%v), want %v and %q", err, persist.KindOf(err), mistake.kind, mistake.says)
		}
	}
}
