package cloudflare

import (
	"net/http"
	"testing"
)

func TestAProgramMayWrapTheDefaultTransport(t *testing.T) {
	original := http.DefaultTransport
	defer func() { http.DefaultTransport = original }()
	http.DefaultTransport = struct{ http.RoundTripper }{original}
	if _, err := New(Config{AccountID: "a", NamespaceID: "n", Token: "t"}); err != nil {
		t.Error(err)
	}
}
