package lane

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/internal/frontend/httpapi"
)

// echo responds with a description of the request that it has received.
func echo(w http.ResponseWriter, r *http.Request) {
	w.Header()["RateLimit"] = []string{`"a";r=1`}
	if strings.HasPrefix(r.URL.Path, "/v1/check/") {
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}
	w.Header().Set("Content-Type", "text/plain")
	body, err := io.ReadAll(r.Body)
	text := fmt.Appendf(nil, "%s %q %#v host %s, %d %q %v\n", r.Method, r.RequestURI, *r.URL, r.Host, r.ContentLength, body, err)
	for _, name := range slices.Sorted(func(yield func(string) bool) {
		for name := range r.Header {
			if !yield(name) {
				return
			}
		}
	}) {
		text = fmt.Appendf(text, "%s: %q\n", name, r.Header[name])
	}
	fmt.Fprintf(w, "%.400s%x", text, sha256.Sum256(text)) // net/http sends a long response in chunks
}

// served starts a server on loopback, with or without the fast path. in counts the connections that
// reach net/http.
func served(t testing.TB, withLane bool, timeout time.Duration) (address string, in *atomic.Int64, srv *http.Server) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address, in = l.Addr().String(), new(atomic.Int64)
	srv = &http.Server{Handler: http.HandlerFunc(echo), ReadHeaderTimeout: timeout, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
		ConnState: func(_ net.Conn, s http.ConnState) {
			if s == http.StateNew {
				in.Add(1)
			}
		}}
	if withLane {
		l = Listen(Config{Listener: l, Handler: srv.Handler, Paths: httpapi.FastPaths(), State: func(net.Conn, http.ConnState) {},
			Timeout: timeout, Idle: time.Minute, Log: slog.New(slog.DiscardHandler)})
	}
	ended := make(chan error, 1)
	go func() { ended <- srv.Serve(l) }()
	t.Cleanup(func() {
		srv.Close()
		if err := <-ended; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	})
	return address, in, srv
}

var dates = regexp.MustCompile(`(?m)^Date: .*\r\n`)

// said sends stream to a server, and returns all that the server responds, without Date headers.
func said(t testing.TB, address, stream string) string {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(10 * time.Second))
	io.WriteString(c, stream)
	c.(*net.TCPConn).CloseWrite()
	out, _ := io.ReadAll(c) // net/http may close a connection without reading all of it, which causes an error here
	return dates.ReplaceAllString(string(out), "")
}

const (
	take  = "POST /v1/take/per-user/alice?cost=2 HTTP/1.1\r\nHost: localhost:8080\r\nUser-Agent: x\r\n\r\n"
	check = "GET /v1/check/per-ip HTTP/1.1\r\nhost: a\r\nX-Forwarded-For: 203.0.113.7\r\n\r\n"
)

// post returns a take with further header lines and a body.
func post(key, lines, body string) string {
	return "POST /v1/take/a/" + key + " HTTP/1.1\r\nHost: a\r\n" + lines + "\r\n" + body
}

// staying lists request streams that the fast path serves completely, without handing the
// connection to net/http.
var staying = []string{
	post("u1%40example.com", "", "") + post("2001%3Adb8%3A%3A%2F64?cost=1", "", "") + post("b?user=a%20b+c&x=%zz?", "", "") + take,
	post("Zo%C3%AB%20%25%3F%00", "", "") + post("%c3", "", "") + post("%3f", "", "") + post("it's(me)!*", "", "") + post("a|b#c\xff%20", "", "") + post("b?", "", "") + post("b??", "", ""),
	post("b", "X: 1\r\nX: 2\r\n", "") + post("b", "X: 3\r\nX: 4\r\n", "") + post("b", "X: 3\r\n", "") + post("b", "X: 3\r\nX: Zoë\t\xff\r\n", ""),
	post("b", "Content-Length: 6\r\n", "cost=5") + post("b", "Content-Length: 7\r\n", "cost=50") + post("b", "Content-Length: 0\r\n", "") + take,
	"GET /v1/check/a HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}" + take,
	take + post("b?k="+strings.Repeat("%41", 5000), "X: "+strings.Repeat("x", 8000)+"\r\n", "") + post(strings.Repeat("%2F", 255), "", ""),
	withBody("/v1/ratings/tea", `{"vote":1}`) + get("/v1/ratings/a%2Fb") + get("/v1/ratings?top=3") + get("/v1/ranking?prefix=t") + get("/readyz") + get("/healthz"),
	withBody("/v1/take", `{"takes":[]}`) + withBody("/v1/rating-lookup", strings.Repeat(" ", 3*usualRequest)) + withBody("/v1/observe/a/", "{}") + take,
}

func get(target string) string { return "GET " + target + " HTTP/1.1\r\nHost: a\r\n\r\n" }

func withBody(target, body string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", target, len(body), body)
}

var streams = append([]string{
	post("%", "", ""), post("%4", "", ""), post("%4?0", "", ""), post("%g0", "", ""), post("b?\x7f", "", ""), post("b c", "", ""), post("b", "X: \x7f\r\n", ""),
	post("b", "Content-Length: 6\r\n", "cost"), post("b", "Content-Length: +1\r\n", "x"), post("b", "Content-Length: 1\r\nContent-Length: 2\r\n", "xy"),
	post("b", "Content-Length: 1\r\n", "x\r\n") + take, post("b", strings.Repeat("X: 1\r\n", maxLines), ""), post(strings.Repeat("b", maxRequest), "", ""),
	withBody("/v1/take", strings.Repeat(" ", maxRequest)) + take,
	take, check, take + take + check + take,
	take + "POST /v1/take/a/b HTTP/1.1\r\nHost: a\r\nContent-Length: 6\r\n\r\ncost=5" + take,
	take + "GET / HTTP/1.1\r\nHost: a\r\n\r\n" + take,
	"POST /v1/take/a/b%2Fc HTTP/1.1\r\nHost: a\r\n\r\n", "POST /v1/take/a/b HTTP/1.0\r\n\r\n", "POST /v1/take/a/b HTTP/1.1\r\n\r\n",
	"POST /v1/take/a/b HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n", "POST /v1/take/a/b HTTP/1.1\r\nHost: a\r\nX: 1\r\nX: 2\r\n\r\n",
	"POST /v1/take/a/b HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n" + take, "POST /v1/take/a/b HTTP/1.1\r\nHost: a\r\nConnection: keep-alive\r\n\r\n",
	"POST /v1/take/a/b HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", "POST /v1/take/a/b HTTP/1.1\r\nHost: a\r\nX: 1\r\n folded\r\n\r\n",
	"POST /v1/take/a/b HTTP/1.1\r\nHost: a\r\nX : 1\r\n\r\n", "POST /v1/take/a/b HTTP/1.1\r\nHost: a\r\n: 1\r\n\r\n",
	"GET /v1/check/a HTTP/1.1\r\nHost: a\r\nX-User: 1\r\n\r\nGET /v1/check/a HTTP/1.1\r\nHost: b\r\nX-User: 2\r\n\r\nGET /v1/check/a HTTP/1.1\r\nHost: b\r\nY: 2\r\n\r\n", "POST /v1/take/a/b HTTP/1.1\r\nHost: a\r\nX: \x01\r\n\r\n", "POST /v1/take/a/b? HTTP/1.1\r\nHost: a\r\n\r\n",
	"POST /v1/take/a/b HTTP/1.1\nHost: a\n\n", "POST /v1/take/a/" + strings.Repeat("b", 5000) + " HTTP/1.1\r\nHost: a\r\n\r\n", "\r\n" + take, "POST  /v1/take/a/b HTTP/1.1\r\nHost: a\r\n\r\n",
	"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "POST /v1/take/a/b HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n" + take, "POST /v1/take/a/b HTTP/1.1\r\nHost: a\r\nContent-Length: 00\r\n\r\n",
}, staying...)

// net/http is the reference: the same bytes must get the same response with and without the fast path.
func TestTheLaneAnswersAsNetHTTP(t *testing.T) {
	judge, _, _ := served(t, false, time.Minute)
	lane, _, _ := served(t, true, time.Minute)
	for _, stream := range streams {
		if got, want := said(t, lane, stream), said(t, judge, stream); got != want {
			t.Errorf("%.200q\ngets\n%s\nwant\n%s", stream, got, want)
		}
	}
}

func FuzzLane(f *testing.F) {
	for _, stream := range streams {
		f.Add(stream)
	}
	judge, _, _ := served(f, false, time.Minute)
	lane, _, _ := served(f, true, time.Minute)
	f.Fuzz(func(t *testing.T, stream string) {
		if got, want := said(t, lane, stream), said(t, judge, stream); got != want {
			t.Errorf("%q\ngets\n%s\nwant\n%s", stream, got, want)
		}
	})
}

// Plain requests stay on the fast path. The first unsupported request moves its connection to net/http.
func TestWhoLeavesTheLane(t *testing.T) {
	address, in, _ := served(t, true, time.Minute)
	for _, stream := range append([]string{take + check + take}, staying...) {
		said(t, address, stream)
		if in.Swap(0) != 0 {
			t.Errorf("net/http got %.200q", stream)
		}
	}
	said(t, address, take+"GET / HTTP/1.1\r\nHost: a\r\n\r\n"+take)
	if in.Load() != 1 {
		t.Errorf("net/http got %d connections, want 1", in.Load())
	}
}

// A client that sends a request byte by byte is disconnected at the timeout.
func TestASlowRequestIsCutOff(t *testing.T) {
	address, _, _ := served(t, true, 200*time.Millisecond)
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	sent := 0
	for ; sent < len(take); sent++ {
		if _, err := io.WriteString(c, take[sent:sent+1]); err != nil {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	if sent == len(take) {
		t.Error("it was not")
	}
}

// Shutdown closes idle connections on the fast path, and does not wait for their idle timeout.
func TestAStopEndsIdleConnections(t *testing.T) {
	address, _, srv := served(t, true, time.Minute)
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	io.WriteString(c, take)
	if _, err := c.Read(make([]byte, 10)); err != nil {
		t.Fatal(err)
	}
	if err := srv.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := io.ReadAll(c); err != nil {
		t.Error(err)
	}
}

// Close waits for a handler that outlasts closeGrace, as one for a strict limit can. Its response
// is sent, and the next request is not begun.
func TestCloseAnswersAWaitingRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		l := &Listener{closed: make(chan struct{}), open: map[net.Conn]struct{}{}, Config: Config{
			Listener: noListener{}, Paths: []string{"/v1/take/"}, State: func(net.Conn, http.ConnState) {}, Timeout: time.Minute, Idle: time.Minute,
			Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(3 * closeGrace) }),
		}}
		l.serve(server)
		if _, err := io.WriteString(client, take+take); err != nil {
			t.Fatal(err)
		}
		go l.Close()
		if out, err := io.ReadAll(client); err != nil || strings.Count(string(out), "200 OK") != 1 || !strings.Contains(string(out), "Connection: close") {
			t.Errorf("got %q, %v; want one response that ends the connection", out, err)
		}
	})
}

// piped serves one connection on the fast path, and returns its other end.
func piped(t *testing.T, handler http.HandlerFunc) (*Listener, net.Conn) {
	client, server := net.Pipe()
	l := &Listener{accepted: make(chan net.Conn, 1), closed: make(chan struct{}), open: map[net.Conn]struct{}{}, Config: Config{
		Listener: noListener{}, Paths: []string{"/"}, State: func(net.Conn, http.ConnState) {}, Timeout: time.Second, Idle: time.Hour, Handler: handler,
	}}
	l.serve(server)
	t.Cleanup(func() { l.Close() })
	return l, client
}

func TestABodyMayFollowItsHeaderPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, client := piped(t, echo)
		header := strings.TrimSuffix(withBody("/v1/take", "abc"), "abc")
		for range 2 {
			for _, piece := range []string{header, "a", "bc"} {
				time.Sleep(bodyPatience / 3)
				io.WriteString(client, piece)
			}
			response := make([]byte, 1000)
			if n, err := client.Read(response); !strings.Contains(string(response[:n]), `3 "abc"`) {
				t.Fatalf("got %q, %v", response[:n], err)
			}
			time.Sleep(time.Minute)
		}

		io.WriteString(client, header+"a")
		time.Sleep(bodyPatience)
		synctest.Wait()
		if len(l.accepted) == 0 {
			t.Fatal("a request with a late body was not handed over")
		}
		client.Close()
		if got, _ := io.ReadAll(<-l.accepted); string(got) != header+"a" {
			t.Errorf("net/http gets %q", got)
		}
	})
}

func TestALargeResponseMustBeReadWithinTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := piped(t, func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, maxKept)) })
		response := make([]byte, 2*maxKept)
		for _, c := range []struct {
			delay time.Duration
			want  error
		}{{0, nil}, {time.Second / 2, nil}, {2 * time.Second, io.EOF}} {
			io.WriteString(client, take)
			time.Sleep(c.delay)
			if _, err := client.Read(response); !errors.Is(err, c.want) {
				t.Errorf("after %v: got %v, want %v", c.delay, err, c.want)
			}
			time.Sleep(time.Minute)
		}
	})
}

// The time that a client takes to read a response does not count against its next request.
func TestASlowReaderGetsAllResponsesOfItsPipeline(t *testing.T) {
	for cut := range len(take) {
		synctest.Test(t, func(t *testing.T) {
			_, client := piped(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "done") })
			response := make([]byte, maxKept)
			for _, sent := range []string{take + take[:cut], take[cut:] + take[:cut], take[cut:]} {
				io.WriteString(client, sent)
				time.Sleep(10 * time.Second)
				if _, err := client.Read(response); err != nil {
					t.Fatalf("with %d bytes of the next request: %v", cut, err)
				}
			}
		})
	}
}

type noListener struct{ net.Listener }

func (noListener) Close() error { return nil }
