package webhook

import (
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
)

func TestTheOfficialLibraryVerifiesRequests(t *testing.T) {
	keys := []config.Secret{"the new key, of 24 bytes", "the old key, of 24 bytes"}
	for key, want := range map[config.Secret]bool{keys[0]: true, keys[1]: true, "another key, of 24 bytes": false} {
		verifier, err := standardwebhooks.NewWebhook("whsec_" + base64.StdEncoding.EncodeToString([]byte(key)))
		if err != nil {
			t.Fatal(err)
		}
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if body, err := io.ReadAll(r.Body); err != nil || verifier.Verify(body, r.Header) != nil {
				w.WriteHeader(http.StatusUnauthorized)
			}
		}))
		_, err = SendTest(t.Context(), &config.Webhook{URL: config.Secret(server.URL), Keys: keys}, nil)
		server.Close()
		if (err == nil) != want {
			t.Errorf("verified with %q: %v", string(key), err)
		}
	}
}

func TestFailuresFollowNoRedirectAndHideTheURL(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if r.URL.Path == "/hunter2/abort" {
			panic(http.ErrAbortHandler)
		}
		http.Redirect(w, r, "/hunter2/moved", http.StatusTemporaryRedirect)
	}))
	defer server.Close()
	for _, path := range []string{"/hunter2", "/hunter2/abort"} {
		_, err := SendTest(t.Context(), &config.Webhook{URL: config.Secret(server.URL + path)}, nil)
		if n := requests.Swap(0); err == nil || strings.Contains(err.Error(), "hunter2") || n != 1 {
			t.Errorf("%s: %d requests, error %v", path, n, err)
		}
	}
}

// Receivers store IDs, and nodes of two releases may send the same event.
func TestIDsAreStable(t *testing.T) {
	const want = "msg_e9a6f001ca9550934605031a6c444df4"
	if got := (event{marker: crdt.MarkWarned, mark: 81, percent: 80}).id("openclaw", bucketID{"monthly", "acme", 64, false}, epoch{1, 2}); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzRetryAfter(f *testing.F) {
	known := map[string]time.Duration{
		"": 0, "-1": 0, "soon": 0, "5": 5 * time.Second, "99999999999999999999": time.Hour,
		"Thu, 01 Jan 1970 00:02:00 GMT": time.Minute, "Thu, 01 Jan 1970 00:00:00 GMT": 0,
	}
	for text := range known {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got := parseRetryAfter(text, time.Unix(60, 0))
		if want, ok := known[text]; ok && got != want || got < 0 || got > maxRetryAfter {
			t.Errorf("%q: %v", text, got)
		}
	})
}
