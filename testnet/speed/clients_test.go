package speed_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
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

// clientCalls has the start of the paths that each client must call: a take, a take that describes
// an HTTP request as middleware does, a reservation and its settlement. The clients do not report
// a failed settlement.
var clientCalls = []string{"/v1/take/one/", "/v1/take/writes", "/v1/reserve/", "/v1/settle/"}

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
			callOnFastPath(t, at.HTTP, call)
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
	c.MiddlewareFor(middleware.Config{Limit: "writes", ConfiguredKeys: true})(http.NotFoundHandler()).ServeHTTP(w, r)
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

// callOnFastPath lets a client call a node through a fast path that has no net/http behind it.
func callOnFastPath(t *testing.T, nodeAddr string, call func(ctx context.Context, url string) error) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var served sync.Map // the elements of clientCalls
	forward := forwardTo(nodeAddr)
	fast := inside.ListenFast(tcp, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, start := range clientCalls {
			if strings.HasPrefix(r.URL.Path, start) {
				served.Store(start, true)
			}
		}
		forward(w, r)
	}))
	var left sync.WaitGroup
	left.Go(func() {
		for c, err := fast.Accept(); err == nil; c, err = fast.Accept() {
			request := make([]byte, 4096)
			n, _ := c.Read(request)
			t.Errorf("a request has left the fast path:\n%s", request[:n])
			c.Close()
		}
	})
	err = call(t.Context(), "http://"+tcp.Addr().String())
	fast.Close()
	left.Wait()
	if err != nil {
		t.Fatal(err)
	}
	for _, start := range clientCalls {
		if _, ok := served.Load(start); !ok {
			t.Error("the client has not called", start)
		}
	}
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
