package speed_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/middleware"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

const (
	apiToken   = "the-token-of-the-benchmark-0123456789"
	tokenEnv   = "OPENCLAW_API_TOKEN"
	tokenLines = "api: {token_env: " + tokenEnv + "}\n"
)

// clientCalls has the start of each request in testdata/CLIENT.http: a take, a take that describes
// an HTTP request as middleware does, a reservation and its settlement.
var clientCalls = []string{"POST /v1/take/one/", "POST /v1/take/writes", "POST /v1/reserve/", "POST /v1/settle/"}

// The real clients stay on the fast path, and send the requests that BenchmarkHTTP replays.
func TestClientsUseTheFastPath(t *testing.T) {
	seeds.SkipSlow(t)
	t.Setenv(tokenEnv, apiToken)
	cfg, _, err := config.Parse("", []byte(edgeLimits+tokenLines))
	if err != nil {
		t.Fatal(err)
	}
	_, at, _ := nodetest.Start(t, nodetest.Local(cfg, t.TempDir()), node.New)
	const python = "/usr/bin/python3"
	for _, c := range []struct {
		name           string
		probe, command []string
	}{
		{name: "go"},
		{"js", []string{"node", "--version"}, []string{"node", "testdata/client.mjs"}},
		{"python", []string{python, "-c", "from typing import Self"}, []string{python, "-B", "testdata/client.py", "sync"}},
		{"aiohttp", []string{python, "-c", "import aiohttp; from typing import Self"}, []string{python, "-B", "testdata/client.py", "async"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			call := callFromGo
			if c.command != nil {
				tier.Integration(t)
				if err := exec.Command(c.probe[0], c.probe[1:]...).Run(); err != nil {
					tier.Missing(t, "%s: %v", c.probe[0], err)
				}
				call = func(ctx context.Context, url string) error {
					if out, err := exec.CommandContext(ctx, c.command[0], append(c.command[1:], url)...).CombinedOutput(); err != nil {
						return fmt.Errorf("%w\n%s", err, out)
					}
					return nil
				}
			}
			sent, err := record(t, at.HTTP, call)
			if err != nil {
				t.Fatal(err)
			}
			if c.name == "aiohttp" { // its headers depend on its version
				return
			}
			// The scripts lengthen the default timeout for a busy machine. Setting a timeout
			// instead would change which headers are sent.
			sent = strings.ReplaceAll(sent, "X-RateLimit-Timeout: 60000\r", "X-RateLimit-Timeout: 250\r")
			if os.Getenv("OPENCLAW_UPDATE") != "" {
				writeFile(t, "testdata", c.name+".http", strings.ReplaceAll(sent, "\r\n", "\n"))
			}
			if want := strings.Join(recorded(t, c.name), ""); sent != want {
				t.Errorf("the client sends\n%s\nbut the benchmark sends\n%s\nupdate it with OPENCLAW_UPDATE=1", sent, want)
			}
		})
	}
}

// patientTransport ignores the client's default timeout, which a busy machine can exceed.
type patientTransport struct{ http.Transport }

func (p *patientTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return p.Transport.RoundTrip(r.WithContext(context.WithoutCancel(r.Context())))
}

func callFromGo(ctx context.Context, url string) error {
	const user = "u123@example.com"
	transport := new(patientTransport)
	defer transport.CloseIdleConnections()
	c, err := client.New(client.Config{Nodes: []string{url}, OnFailure: client.FailClosed, Transport: transport, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.Take(ctx, "one", user, 1); err != nil {
		return err
	}
	r, w := httptest.NewRequest(http.MethodPost, "/api/orders", nil), httptest.NewRecorder()
	r.RemoteAddr, r.Header["X-User"] = "203.0.113.7:1", []string{user}
	c.MiddlewareFor(middleware.Config{Limit: "writes", ConfiguredKeys: true, Count: middleware.Successful})(http.NotFoundHandler()).ServeHTTP(w, r)
	if w.Code != http.StatusNotFound { // the middleware refunds a 404
		return fmt.Errorf("middleware: %d %s", w.Code, w.Body)
	}
	c.MiddlewareFor(middleware.Config{Limit: "writes", ConfiguredKeys: true})(http.NotFoundHandler()).ServeHTTP(w, r) // the benchmark replays this take
	reservation, err := c.Reserve(ctx, "one", user, 5, 0)
	if err != nil {
		return err
	}
	renewed, err := c.Renew(ctx, reservation.ID, map[string]int64{"used": 1}, time.Minute)
	if err != nil {
		return err
	}
	_, settleErr := c.Settle(ctx, renewed.ID, 3)
	_, chargeErr := c.Charge(ctx, "one", "2001:db8::/64", 1)
	_, usageErr := c.Usage(ctx, client.Request{Limit: "one", Key: "Zoë (it's me!)"})
	return errors.Join(settleErr, chargeErr, usageErr, c.Reset(ctx, "one", user))
}

// recorded returns a client's requests, in the order of clientCalls.
func recorded(t testing.TB, name string) []string {
	text, err := os.ReadFile("testdata/" + name + ".http")
	if err != nil {
		t.Fatal(err)
	}
	return postRequest.FindAllString(strings.ReplaceAll(string(text), "\n", "\r\n"), -1)
}

var (
	postRequest  = regexp.MustCompile(`(?s)POST /.*?\r\n\r\n(idempotency_key=openclaw-generated-#+)?`)
	generatedKey = regexp.MustCompile(`openclaw-generated-([0-9a-f-]{32,36}|[A-Z2-7]{26})`)
)

// maskKey replaces each random character of a generated idempotency key by #, which settleScript
// fills in.
func maskKey(key string) string {
	const prefix = "openclaw-generated-"
	return prefix + strings.Repeat("#", len(key)-len(prefix))
}

var reservationID = regexp.MustCompile(`/v1/settle/[^? ]+`)

// record lets a client call a node through a fast path that has no net/http behind it. It returns
// the last request of each of clientCalls.
func record(t *testing.T, nodeAddr string, call func(ctx context.Context, url string) error) (string, error) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	tap := &tap{Listener: tcp}
	fast := inside.ListenFast(tap, forwardTo(nodeAddr))
	var left sync.WaitGroup
	hasLeft := false
	left.Go(func() {
		for c, err := fast.Accept(); err == nil; c, err = fast.Accept() {
			hasLeft = true
			c.Close()
		}
	})
	err = call(t.Context(), "http://"+tcp.Addr().String())
	fast.Close()
	left.Wait()
	if hasLeft {
		t.Fatalf("a request has left the fast path:\n%s", tap.streams)
	}
	last := make([]string, len(clientCalls))
	for _, stream := range tap.streams {
		for _, request := range postRequest.FindAllString(generatedKey.ReplaceAllStringFunc(stream.String(), maskKey), -1) {
			for i, start := range clientCalls {
				if strings.HasPrefix(request, start) {
					last[i] = strings.ReplaceAll(reservationID.ReplaceAllString(request, "/v1/settle/ID"), tcp.Addr().String(), "127.0.0.1:8080")
				}
			}
		}
	}
	if err == nil && last[len(last)-1] == "" { // the clients do not report a failed settlement, so check that one was sent
		err = errors.New("the reservation was not settled")
	}
	return strings.Join(last, ""), err
}

func forwardTo(addr string) http.HandlerFunc {
	transport := &http.Transport{DisableKeepAlives: true}
	return func(w http.ResponseWriter, r *http.Request) {
		out := r.Clone(r.Context())
		out.URL.Scheme, out.URL.Host, out.RequestURI = "http", addr, ""
		response, err := transport.RoundTrip(out)
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer response.Body.Close()
		maps.Copy(w.Header(), response.Header)
		w.Header().Del("Content-Length")
		w.Header().Del("Date")
		w.WriteHeader(response.StatusCode)
		_, _ = io.Copy(w, response.Body) // the client reports a short body
	}
}

// tap keeps what each connection has received.
type tap struct {
	net.Listener
	mu      sync.Mutex // guards streams until Close
	closed  bool
	streams []*bytes.Buffer
}

func (l *tap) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	stream := new(bytes.Buffer)
	if !l.closed {
		l.streams = append(l.streams, stream)
	}
	return &tapped{c, io.TeeReader(c, stream)}, nil
}

func (l *tap) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	return l.Listener.Close()
}

type tapped struct {
	net.Conn
	in io.Reader
}

func (c *tapped) Read(b []byte) (int, error) { return c.in.Read(b) }
