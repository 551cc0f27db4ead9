package listen

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
)

func boundedOf(most int) *listener {
	l := newListener(nil, API, nil, nil)
	l.most = most
	return l
}

// connect creates a fake connection from address, and passes it to admit.
func (l *listener) connect(address string) (c *conn, reason string) {
	c = &conn{stream: new(net.TCPConn), of: l, address: netip.MustParseAddr(address)}
	return c, l.admit(c)
}

// fill adds connections from address until one is refused, and returns how many were admitted.
func (l *listener) fill(address string) (connections int) {
	for {
		if _, reason := l.connect(address); reason != "" {
			return connections
		}
		connections++
	}
}

func TestAFewAddressesLeaveRoomForOthers(t *testing.T) {
	l, held := boundedOf(1024), 0
	for _, a := range []string{"203.0.113.1", "203.0.113.2", "2001:db8::1", "127.0.0.1"} {
		held += l.fill(a)
	}
	if held != 3*128+256 {
		t.Errorf("four addresses hold %d of 1024 connections", held)
	}
	other, reason := l.connect("203.0.113.4")
	if reason != "" {
		t.Errorf("another address is refused: %s", reason)
	}
	for i := range 8 {
		l.fill(fmt.Sprint("198.51.100.", i))
	}
	if _, reason := l.connect("203.0.113.5"); reason != "total" || len(l.open) != 1024 {
		t.Errorf("%d connections are open, of 1024: %q", len(l.open), reason)
	}
	other.Close()
	other.Close()
	if _, reason := l.connect("203.0.113.4"); reason != "" {
		t.Errorf("nothing was free after a connection had ended: %s", reason)
	}
}

func TestConnectionsCountByAddress(t *testing.T) {
	for remote, want := range map[string]string{
		"[2001:db8:1:2:3:4:5:6]:80": "2001:db8:1:2::", // a subscriber has a /64 at least
		"[::ffff:192.0.2.1]:80":     "192.0.2.1",
		"[fe80::1%eth0]:80":         "fe80::",
		"[::1]:80":                  "::1",
	} {
		if got := sourceOf(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(remote))); got.String() != want {
			t.Errorf("%s counts for %v, want %s", remote, got, want)
		}
	}
}

// When the API listener is full, existing connections are still served, and a new one is closed at once.
func TestAFullAPIClosesConnectionsAtOnce(t *testing.T) {
	var log bytes.Buffer
	refused := NewRefused()
	l, err := On("127.0.0.1:0", Share{"http", 1, leastShare}, refused, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	srv := &http.Server{Handler: http.NotFoundHandler(), ConnState: NoteIdle}
	done := make(chan error, 1)
	go func() { done <- srv.Serve(l) }()
	connect := func() net.Conn {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	answered := func(c net.Conn) bool {
		io.WriteString(c, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
		n, _ := c.Read(make([]byte, 1<<10))
		return n > 0
	}
	var held []net.Conn
	for range leastShare {
		held = append(held, connect())
		if !answered(held[len(held)-1]) {
			t.Fatal("no answer while there was room")
		}
	}
	for range 3 {
		if answered(connect()) {
			t.Error("a connection too many was served")
		}
	}
	if !answered(held[0]) {
		t.Error("a connection that was open is not served any more")
	}
	held[0].Close()
	room := false
	for range 3000 { // 30 s
		if room = answered(connect()); room {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	if !room {
		t.Error("no room again")
	}
	srv.Close()
	<-done
	if n := testutil.ToFloat64(refused.WithLabelValues("http", "address")); n < 3 {
		t.Errorf("%v refused connections counted", n)
	}
	if n := strings.Count(log.String(), "level=WARN"); n != 1 {
		t.Errorf("%d warnings, want one a minute:\n%s", n, log.String())
	}
}

// Idle connections from several addresses fill the listener, as one IPv6 subscriber could do. A new client must still be admitted.
func TestIdleConnectionsGiveWay(t *testing.T) {
	s := &http.Server{Handler: http.NotFoundHandler(), ConnState: NoteIdle}
	defer s.Close()
	t.Run("http", func(t *testing.T) { idleConnectionsGiveWay(t, "http", s.Serve) })
	t.Run("grpc", func(t *testing.T) { // a server that does not report idle connections
		idleConnectionsGiveWay(t, "grpc", func(l net.Listener) error {
			for {
				c, err := l.Accept()
				if err != nil {
					return err
				}
				go func() {
					io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{c})
					c.Close()
				}()
			}
		})
	})
}

func idleConnectionsGiveWay(t *testing.T, name string, serve func(net.Listener) error) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := boundedOf(2 * leastShare)
	l.Listener, l.log, l.refused, l.warned = inner, slog.New(slog.DiscardHandler), NewRefused(), map[string]time.Time{}
	l.name = name
	go serve(l)
	defer inner.Close()
	ask := func(ip string) error {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
		c, err := d.Dial("tcp", inner.Addr().String())
		if err != nil {
			t.Skipf("needs the loopback address %s, which only Linux has by default: %v", ip, err)
		}
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(time.Now().Add(10 * time.Second))
		io.WriteString(c, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
		_, err = c.Read(make([]byte, 1024))
		return err
	}
	for i := range 2 * leastShare {
		if err := ask([]string{"127.0.0.2", "127.0.0.3"}[i%2]); err != nil {
			t.Fatal(err)
		}
	}
	if err := ask("127.0.0.2"); err == nil {
		t.Error("an address with its share of connections got one more")
	}
	if err := ask("127.0.0.4"); err != nil {
		t.Errorf("idle connections keep another address out: %v", err)
	}
	l.mu.Lock()
	if len(l.open) != 2*leastShare {
		t.Errorf("%d connections are open", len(l.open))
	}
	l.mu.Unlock()
}
