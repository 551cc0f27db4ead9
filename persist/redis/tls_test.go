package redis

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/certs"
)

// Servers of a cluster have a certificate each, for their own address, or all have one for the name
// in the url.
func TestServersOfAClusterMayHaveTheirOwnCertificates(t *testing.T) {
	probe, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Skipf("needs the loopback address 127.0.0.2, which only Linux has by default: %v", err)
	}
	probe.Close()
	authority := certs.New(t, "redis")
	cert, key := authority.Issue(1, time.Hour) // for 127.0.0.1
	pair, err := tls.X509KeyPair([]byte(cert), []byte(key))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		url, listen string
		trusted     *certs.Authority
		good        bool
	}{
		{"rediss://redis.example", "127.0.0.1:0", authority, true},
		{"rediss://127.0.0.1", "127.0.0.2:0", authority, true},
		{"rediss://redis.example", "127.0.0.2:0", authority, false},
		{"rediss://127.0.0.1", "127.0.0.1:0", certs.New(t, "another"), false},
	} {
		server, err := tls.Listen("tcp", c.listen, &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12})
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			if conn, err := server.Accept(); err == nil {
				_ = conn.(*tls.Conn).Handshake()
				conn.Close()
			}
		}()
		o, err := parseURL(Config{URL: c.url, Cluster: true})
		if err != nil {
			t.Fatal(err)
		}
		o.TLSConfig.RootCAs = c.trusted.Client(nil).RootCAs
		conn, err := (&connections{opts: o}).dial(t.Context(), "tcp", server.Addr().String())
		if (err == nil) != c.good || err != nil && !isTLS(err) {
			t.Errorf("%+v: %v", c, err)
		}
		if err == nil {
			conn.Close()
		}
		server.Close()
	}
}
