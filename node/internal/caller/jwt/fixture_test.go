package jwt

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/issuer"
	"github.com/openclaw/edge/testnet/program"
)

// fixture is a running Verifier and its issuer, in virtual time.
type fixture struct {
	*Verifier
	t      *testing.T
	issuer *issuer.Server
	key    issuer.Key // the key that the issuer publishes initially
	file   string
	mu     sync.Mutex                // guards others
	others map[string]*issuer.Server // by URL
	log    program.Output
	stop   func()
}

func urlConfig() *config.JWT {
	return &config.JWT{KeysURL: "https://id.example/keys", Issuers: []string{issuer.Name}, Audiences: []string{issuer.Audience}}
}

func withIssuer(t *testing.T, test func(f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, issuer: new(issuer.Server), key: issuer.NewKey(t, "first"), file: t.TempDir() + "/jwks.json", stop: func() {}}
		f.others = map[string]*issuer.Server{}
		f.issuer.Publish(issuer.KeySet(f.key))
		f.restart(urlConfig())
		defer func() { f.stop() }()
		test(f)
	})
}

// RoundTrip sends a request to the server of its URL, or else to the issuer.
func (f *fixture) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	f.mu.Lock()
	server := cmp.Or(f.others[r.URL.String()], f.issuer)
	f.mu.Unlock()
	server.ServeHTTP(w, r)
	return w.Result(), r.Context().Err()
}

func (f *fixture) restart(cfg *config.JWT) {
	f.stop()
	f.Verifier = New(slog.New(slog.NewTextHandler(&f.log, nil)))
	f.transport = f
	f.Configure(cfg)
	f.Open(f.file)
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { f.Run(ctx) })
	f.stop = func() {
		cancel()
		running.Wait()
	}
	synctest.Wait()
}

func from(address string) func() netip.Addr {
	return func() netip.Addr { return netip.MustParseAddr(address) }
}

var visitor = from("203.0.113.7")

func (f *fixture) expect(what, token string, want Result) {
	f.t.Helper()
	got := f.Verify([]string{"Bearer " + token}, visitor)
	if got.Result != want || (got.Key("jti") != "") != (want == Valid) {
		f.t.Errorf("%s: %v, with the jti %q; want: %v", what, got.Result, got.Key("jti"), want)
	}
	synctest.Wait()
}

// serve makes a URL respond with body, or with 503 if it is nil.
func (f *fixture) serve(url string, body []byte) *issuer.Server {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.others[url] == nil {
		f.others[url] = new(issuer.Server)
	}
	f.others[url].Publish(body)
	return f.others[url]
}

// expectOne checks that there is one message with the text want, or none if want is empty.
func expectOne(t *testing.T, messages []string, want string) {
	t.Helper()
	if len(messages) != min(len(want), 1) || !strings.Contains(strings.Join(messages, ""), want) {
		t.Errorf("got %q, want %q", messages, want)
	}
}
