package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
)

// The example command in the startup greeting works for any listen address.
func TestTheGreetingHasAnAddressToCall(t *testing.T) {
	c := config.Default()
	for bound, want := range map[string]string{
		"[::]:8080": "http://127.0.0.1:8080/v1/take/", "0.0.0.0:8080": "http://127.0.0.1:8080/v1/take/",
		"10.0.0.1:8080": "http://10.0.0.1:8080/v1/take/", "[::1]:8080": "http://[::1]:8080/v1/take/",
	} {
		var out bytes.Buffer
		greet(&out, &c, config.Addresses{HTTP: bound, Metrics: bound}, false)
		if !strings.Contains(out.String(), want) || strings.Contains(out.String(), "[::]") {
			t.Errorf("%s: %s", bound, &out)
		}
		if page := "page    " + strings.TrimSuffix(want, "v1/take/") + " "; !strings.Contains(out.String(), page) {
			t.Errorf("%s: no %q in %s", bound, page, &out)
		}
	}
}

// For a limit that is keyed by IP address, the greeting uses an address as the example key.
func TestTheGreetingHasAKeyOfItsLimit(t *testing.T) {
	for i, want := range []string{"/per-user/alice\n", "/per-ip/203.0.113.7\n", "/per-api-key/alice\n"} {
		c := config.Default()
		c.Limits = c.Limits[i:]
		var out bytes.Buffer
		greet(&out, &c, config.Addresses{HTTP: "127.0.0.1:8080"}, false)
		if !strings.HasSuffix(out.String(), want) {
			t.Errorf("%s, want %s", &out, want)
		}
	}
}
