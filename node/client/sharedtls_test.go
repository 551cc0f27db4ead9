package client_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/openclaw/edge/node/client"
)

func TestATLSConfigCanBeSharedWithAnHTTP2Transport(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"allowed":true,"limit":"a","capacity":1}`)
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	shared := server.Client().Transport.(*http.Transport).TLSClientConfig
	shared.NextProtos = []string{"h2", "http/1.1"}
	c, err := client.New(client.Config{Nodes: []string{server.URL}, TLS: shared, OnFailure: client.FailClosed, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := c.Take(t.Context(), "a", "ann", 1); err != nil || !got.Allowed {
		t.Errorf("the take returned %+v, %v", got, err)
	}
}
