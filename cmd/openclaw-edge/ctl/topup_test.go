package ctl

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestTopUpRetriesWithTheIDThatItGenerated(t *testing.T) {
	ids := make(chan string, topUpAttempts)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ids <- r.Header.Get("Idempotency-Key")
		w.WriteHeader(http.StatusServiceUnavailable)
		io.WriteString(w, `{"status":503,"detail":"no majority has confirmed it"}`)
	}))
	defer node.Close()
	var errs strings.Builder
	code := run(t.Context(), []string{"topup", "credits", "acme", "--tokens", "5", "--addr", node.URL}, io.Discard, &errs)
	if code == 0 || len(ids) != topUpAttempts {
		t.Fatalf("exit code %d after %d attempts: %s", code, len(ids), &errs)
	}
	for range topUpAttempts {
		if id := <-ids; id == "" || !strings.Contains(errs.String(), "--id "+id) {
			t.Errorf("an attempt had the ID %q, but the error is: %s", id, &errs)
		}
	}
}
