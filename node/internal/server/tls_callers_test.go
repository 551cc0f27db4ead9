package server

import (
	"crypto/tls"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/diagnostics/handshake"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/testnet/certs"
)

func tcpPair(t *testing.T) (client *net.TCPConn, server net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	return client, server
}

// tracedConn is a server's connection, as package listen makes it.
type tracedConn struct {
	net.Conn
	trace handshake.Trace
}

func (c *tracedConn) Trace() *handshake.Trace { return &c.trace }

func (c *tracedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.trace.Read(b[:n])
	return n, err
}

// helloOnly is a client's connection that ends after the first message.
type helloOnly struct{ *net.TCPConn }

func (c helloOnly) Read([]byte) (int, error) {
	c.CloseWrite()
	return 0, io.EOF
}

func TestOnlyCallersCountAsFailingAtTLS(t *testing.T) {
	ca, other := certs.New(t, "ours"), certs.New(t, "another")
	cfg, dir := fixture.Config(t), t.TempDir()
	cfg.TLS = config.TLS{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), ClientCA: filepath.Join(dir, "ca.pem")}
	fixture.RenewCertificate(t, dir, ca, 1)
	fixture.WriteFile(t, cfg.TLS.ClientCA, ca.PEM)
	server := newTestServer(t, cfg).certs.server()

	send := func(text string) func(*net.TCPConn) { return func(c *net.TCPConn) { io.WriteString(c, text) } }
	shake := func(client *tls.Config, name string, protocols ...string) func(*net.TCPConn) {
		client.ServerName, client.NextProtos, client.InsecureSkipVerify = name, protocols, name != "127.0.0.1"
		return func(c *net.TCPConn) { tls.Client(c, client).Handshake() }
	}
	hello := func(name string, protocols ...string) func(*net.TCPConn) {
		return func(c *net.TCPConn) {
			tls.Client(helloOnly{c}, &tls.Config{ServerName: name, NextProtos: protocols}).Handshake()
		}
	}
	for name, c := range map[string]struct {
		call func(*net.TCPConn)
		want string
	}{
		"plain HTTP":             {send("POST /v1/take/a/b HTTP/1.1\r\n\r\n"), "do not use TLS"},
		"plain gRPC":             {send("PRI * HTTP/2.0\r\n\r\n"), "do not use TLS"},
		"plain Redis":            {send("*1\r\n$4\r\nPING\r\n"), "do not use TLS"},
		"another CA":             {shake(other.Client(ca), "127.0.0.1"), "reject this node's"},
		"no client certificate":  {shake(ca.Client(nil), "127.0.0.1"), "client certificate"},
		"curl with a wrong name": {shake(ca.Client(ca), "wrong.example", "h2"), "host name"},
		"Node.js":                {hello("127.0.0.1", "http/1.1"), "abandon"},
		"asyncio":                {hello("edge.example"), "abandon"},
		"a TCP check":            {send(""), ""},
		"a TCP check with RST":   {func(c *net.TCPConn) { c.SetLinger(0); c.Close() }, ""},
		"a check of the hello":   {hello("127.0.0.1"), ""},
		"a full TLS check":       {shake(ca.Client(ca), "wrong.example"), ""},
		"a scan for HTTP":        {send("GET / HTTP/1.0\r\n\r\n"), ""},
		"a scan for SSH":         {send("SSH-2.0-scan\r\n"), ""},
		"a command in plain":     {send("GET /v1/status HTTP/1.1\r\nUser-Agent: " + handshake.Command + "\r\n\r\n"), ""},
		"a command without CA":   {shake(other.Client(ca), "127.0.0.1", "h2", handshake.Command), ""},
	} {
		client, accepted := tcpPair(t)
		go func() {
			c.call(client)
			client.CloseWrite()
		}()
		var got string
		conn := &tracedConn{Conn: accepted}
		conn.trace.Start(conn, func(_ net.Conn, cause handshake.Cause, _ error) { got += string(cause) })
		conn.trace.Finished(tls.Server(conn, server).Handshake())
		conn.trace.Closed()
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOnlyTheNodesOwnCertificateOutlivesItsExpiry(t *testing.T) {
	ca := certs.New(t, "ours")
	pair := func(ca *certs.Authority, left time.Duration) []tls.Certificate {
		cert, key := ca.Issue(1, left)
		p, err := tls.X509KeyPair([]byte(cert), []byte(key))
		if err != nil {
			t.Fatal(err)
		}
		return []tls.Certificate{p}
	}
	own := pair(ca, -time.Minute)
	server := acceptOwnCertificate(&tls.Config{Certificates: own, ClientCAs: ca.Client(nil).RootCAs}, own[0].Leaf.NotAfter)
	for name, c := range map[string]struct {
		shown []tls.Certificate
		want  bool
	}{
		"its own":             {own, true},
		"a valid one":         {pair(ca, time.Hour), true},
		"another expired one": {pair(ca, -time.Second), false},
		"another CA's":        {pair(certs.New(t, "ours"), time.Hour), false},
		"none":                {nil, false},
	} {
		a, b := tcpPair(t)
		go tls.Client(a, &tls.Config{InsecureSkipVerify: true, Certificates: c.shown}).Handshake()
		if err := tls.Server(b, server).Handshake(); (err == nil) != c.want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
