package cloudflare

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/seeds"
)

// Each call that the budget allows sends exactly one request. On its own, net/http would repeat a GET that fails on a reused connection.
func TestACallIsOneRequest(t *testing.T) {
	seeds.SkipSlow(t)
	for _, proto := range []string{"HTTP/1.1", "HTTP/2.0"} {
		server := kv.New(kv.Config{Token: secret})
		defer server.Close()
		listener := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Proto != proto || r.ContentLength != 0 || len(r.TransferEncoding) > 0 {
				t.Errorf("%s %s %s: content length %d, transfer encoding %v; want %s and no body", r.Method, r.URL, r.Proto, r.ContentLength, r.TransferEncoding, proto)
			}
			server.ServeHTTP(w, r)
		}))
		listener.EnableHTTP2 = proto == "HTTP/2.0"
		listener.StartTLS()
		defer listener.Close()
		transport := newTransport()
		transport.TLSClientConfig = &tls.Config{RootCAs: listener.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}
		c, err := New(Config{AccountID: "account", NamespaceID: "namespace", Token: secret, BaseURL: listener.URL + kv.BasePath,
			HTTPClient: &http.Client{Transport: transport}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		rested(c.budget)
		for range 2 {
			if _, err := c.List(t.Context(), "rating_bucket:"); err != nil {
				t.Fatalf("%s: %v", proto, err)
			}
		}
		server.Fault(kv.Fault{Kind: kv.Reset})
		if _, err := c.List(t.Context(), "rating_bucket:"); persist.KindOf(err) != persist.Unknown {
			t.Fatalf("%s: %v, want no answer", proto, err)
		}
		if n := server.Stats().Calls["list"]; n != 2+tries {
			t.Errorf("%s: %d requests, want %d", proto, n, 2+tries)
		}
	}
}

// If the server is unreachable or has an untrusted certificate, nothing was sent, so the error is Failed and not Unknown.
func TestNobodyThere(t *testing.T) {
	gone := httptest.NewServer(http.NotFoundHandler())
	gone.Close()
	stranger := httptest.NewUnstartedServer(http.NotFoundHandler())
	stranger.Config.ErrorLog = log.New(io.Discard, "", 0) // silence the log message about the failed handshake
	stranger.StartTLS()
	defer stranger.Close()
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	for url, says := range map[string]string{
		gone.URL:     "cannot connect",
		stranger.URL: "certificate",
		strings.Replace(plain.URL, "http", "https", 1): "TLS connection failed",
	} {
		c, err := New(Config{AccountID: "account", NamespaceID: "namespace", Token: secret, BaseURL: url})
		if err != nil {
			t.Fatal(err)
		}
		rested(c.budget)
		if err := c.Put(t.Context(), values(1, 1)); persist.KindOf(err) != persist.Failed || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v (%v), want failed and %q", url, err, persist.KindOf(err), says)
		}
		c.Close()
	}
}
