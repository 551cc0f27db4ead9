package httpapi_test

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/frontend/httpapi"
	"github.com/openclaw/edge/node/internal/frontend/lane"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// servedBy starts the API of a node whose buckets do not refill. With the fast path, net/http
// responds to whatever reaches it with 418.
func servedBy(t testing.TB, fastPath bool) (address string) {
	s := harness.IdleServer(t, fixture.WithTokens(t))
	s.Node.Limiter.Begin()
	srv := httptest.NewUnstartedServer(s)
	if fastPath {
		srv.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })
		srv.Listener = lane.Listen(lane.Config{
			Listener: srv.Listener, Handler: s, Paths: httpapi.FastPaths(), State: func(net.Conn, http.ConnState) {},
			Timeout: time.Minute, Idle: time.Minute, Log: slog.Default(),
		})
	}
	srv.Start()
	t.Cleanup(srv.Close)
	return srv.Listener.Addr().String()
}

// exchange returns the response to a request, without its date and its framing.
func exchange(t *testing.T, address, request string) string {
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	io.WriteString(c, request)
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	response.Header.Del("Date")
	response.Header.Del("Content-Length")
	return fmt.Sprintln(response.Status, response.Header, string(body), err)
}

// The handlers give the same responses on the fast path as under net/http. FuzzLane covers the
// syntax of HTTP.
func FuzzBothPaths(f *testing.F) {
	const take = `{"limit":"per-user","key":"ann"}`
	routes := []struct{ start, rest, body string }{
		{"POST /v1/ratings/", "tea", `{"vote":1,"rater":"ann"}`},
		{"POST /v1/ratings/", "Zo%C3%AB%2F%22", `{"vote":-1}`},
		{"POST /v1/ratings/", "tea", `{"vote":2}`},
		{"GET /v1/ratings/", "tea", ""},
		{"GET /v1/ratings?", "top=1", ""},
		{"GET /v1/ranking?", "top=1&order=worst", ""},
		{"POST /v1/rating-lookup", "", `{"subjects":[` + strings.Repeat(`"tea",`, 99) + `"mocha"],"rater":"ann"}`},
		{"POST /v1/take", "", `{"takes":[` + strings.Repeat(take+",", 60) + take + `]}`},
		{"POST /v1/take", "", `{"atomic":true,"takes":[` + strings.Repeat(take+",", 60) + take + `]}`},
		{"POST /v1/take/per-user/", "bob", "cost=2"},
		{"POST /v1/observe/per-user/", "bob?status=404", ""},
		{"POST /v1/wait/pause/per-user/", "bob", ""},
		{"GET /healthz", "", ""},
	}
	for i, r := range routes {
		f.Add(uint8(i), r.rest, r.body)
	}
	standard, fast := servedBy(f, false), servedBy(f, true)
	f.Fuzz(func(t *testing.T, route uint8, rest, body string) {
		request := fmt.Sprintf("%s%s HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s",
			routes[int(route)%len(routes)].start, rest, fixture.ClientsToken, len(body), body)
		_, err := http.ReadRequest(bufio.NewReader(strings.NewReader(request)))
		if err != nil || len(request) > 4000 || strings.ContainsAny(rest, "\r\n") {
			t.Skip("the fast path may leave this request to net/http")
		}
		if got, want := exchange(t, fast, request), exchange(t, standard, request); got != want {
			t.Errorf("%q\ngets %s\nwant %s", request, got, want)
		}
	})
}
