package client_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/client"
)

func TestAProxyThatRejectsALongDescriptionIsNoOutage(t *testing.T) {
	nginx := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case len(r.Header.Get(api.HeaderRequest)) <= 8<<10:
			w.Header().Set(api.HeaderNeeds, "header.authorization")
			http.Error(w, `{"detail":"the description lacks attributes"}`, http.StatusPreconditionRequired)
		case r.ProtoMajor == 2:
			panic(http.ErrAbortHandler)
		default:
			http.Error(w, "<html>", http.StatusBadRequest)
		}
	}))
	nginx.EnableHTTP2 = true
	nginx.StartTLS()
	defer nginx.Close()
	ask, _ := guard(t, client.Config{
		Addr: nginx.URL, Transport: nginx.Client().Transport, Timeout: time.Minute, OnFailure: client.FailOpen, Logger: slog.New(slog.DiscardHandler),
	})
	w := ask(func(r *http.Request) { r.Header.Set("Authorization", strings.Repeat("x", 9000)) })
	if w.Code != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("status %d, want 431", w.Code)
	}
}
