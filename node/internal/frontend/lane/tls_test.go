package lane

import (
	"bufio"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/certs"
	"github.com/openclaw/edge/testnet/seeds"
)

type tlsServer struct {
	*http.Server
	address    string
	client     *tls.Config
	handedOver atomic.Int64 // connections that net/http got
}

func serveTLS(t *testing.T, withLane bool, timeout time.Duration) *tlsServer {
	t.Helper()
	authority := certs.New(t, "lane")
	cert, key := authority.Issue(1, time.Hour)
	pair, err := tls.X509KeyPair([]byte(cert), []byte(key))
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2", "http/1.1"}}
	s := &tlsServer{address: l.Addr().String(), client: authority.Client(nil)}
	s.client.ServerName = "127.0.0.1"
	s.Server = &http.Server{Handler: http.HandlerFunc(echo), TLSConfig: config.Clone(), ReadHeaderTimeout: timeout,
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug), ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				s.handedOver.Add(1)
			}
		}}
	if withLane {
		l = Listen(Config{Listener: l, Handler: s.Handler, Paths: []string{"/v1/take/", "/v1/check/"}, State: func(net.Conn, http.ConnState) {},
			Timeout: timeout, Idle: time.Minute, Log: slog.New(slog.DiscardHandler), TLS: config})
	} else {
		l = tls.NewListener(l, config)
	}
	go s.Serve(l)
	t.Cleanup(func() { s.Close() })
	return s
}

// split sends each write in pieces, so that the server reads parts of TLS records.
type split struct {
	net.Conn
	size int // bytes per piece; 0 disables splitting
}

func (c *split) Write(b []byte) (n int, err error) {
	for c.size > 0 && len(b)-n > c.size {
		if _, err := c.Conn.Write(b[n : n+c.size]); err != nil {
			return n, err
		}
		n += c.size
		time.Sleep(200 * time.Microsecond)
	}
	more, err := c.Conn.Write(b[n:])
	return n + more, err
}

func (s *tlsServer) dial(t *testing.T, pieces int) *tls.Conn {
	t.Helper()
	raw, err := net.Dial("tcp", s.address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { raw.Close() })
	raw.SetDeadline(time.Now().Add(20 * time.Second))
	under := &split{Conn: raw}
	c := tls.Client(under, s.client)
	if err := c.Handshake(); err != nil {
		t.Fatal(err)
	}
	under.size = pieces
	return c
}

func (s *tlsServer) said(t *testing.T, stream string, pieces int) string {
	t.Helper()
	c := s.dial(t, pieces)
	io.WriteString(c, stream)
	c.CloseWrite()
	out, _ := io.ReadAll(c)
	return dates.ReplaceAllString(string(out), "")
}

func TestTLSResponsesEqualThoseOfNetHTTP(t *testing.T) {
	seeds.SkipSlow(t)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		judge, lane := serveTLS(t, false, 10*time.Second), serveTLS(t, true, 10*time.Second)
		judge.client.MaxVersion, lane.client.MaxVersion = version, version
		for _, stream := range append(streams[:len(streams):len(streams)], strings.Repeat(take+check, 100)) {
			if got, want := lane.said(t, stream, 0), judge.said(t, stream, 0); got != want {
				t.Errorf("%s: %.200q\ngets\n%s\nwant\n%s", tls.VersionName(version), stream, got, want)
			}
		}
	}
}

func TestTLSRequestsStayInTheLane(t *testing.T) {
	s := serveTLS(t, true, 10*time.Second)
	for _, pieces := range []int{0, 3} {
		c := s.dial(t, pieces)
		responses := bufio.NewReader(c)
		// The pipelined requests exceed the lane's buffer, so TLS holds some of them when the
		// socket is already empty.
		for _, requests := range []int{1, 1, 60 / (1 + 9*pieces), 1} {
			io.WriteString(c, strings.Repeat(take, requests))
			for range requests {
				response, err := http.ReadResponse(responses, nil)
				if err != nil {
					t.Fatal(err)
				}
				if body, _ := io.ReadAll(response.Body); !strings.Contains(string(body), "alice") {
					t.Fatalf("got %q", body)
				}
			}
		}
	}
	if n := s.handedOver.Load(); n != 0 {
		t.Errorf("net/http got %d connections, want 0", n)
	}
}

func TestHTTP2IsServed(t *testing.T) {
	s := serveTLS(t, true, 10*time.Second)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: s.client, ForceAttemptHTTP2: true}}
	defer client.CloseIdleConnections()
	response, err := client.Get("https://" + s.address + "/v1/check/a")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.ProtoMajor != 2 || response.StatusCode != http.StatusTooManyRequests {
		t.Errorf("got %s %s, want HTTP/2.0 429", response.Proto, response.Status)
	}
}

func TestPlainHTTPOnATLSPortIsExplained(t *testing.T) {
	if got := said(t, serveTLS(t, true, 10*time.Second).address, check); !strings.Contains(got, "HTTP request to an HTTPS server") {
		t.Errorf("got %q", got)
	}
}

func TestAStalledHandshakeIsClosed(t *testing.T) {
	for name, timeout := range map[string]time.Duration{"by the timeout": 100 * time.Millisecond, "by a shutdown": time.Hour} {
		s := serveTLS(t, true, timeout)
		c, err := net.Dial("tcp", s.address)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(20 * time.Second))
		if timeout == time.Hour {
			s.said(t, take, 0) // connections are accepted in order, so after this response c has been accepted too
			if err := s.Shutdown(t.Context()); err != nil {
				t.Error(err)
			}
		}
		if _, err := io.ReadAll(c); err != nil {
			t.Errorf("not closed %s: %v", name, err)
		}
	}
}
