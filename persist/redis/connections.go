package redis

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/openclaw/edge/persist/dial"
)

// connections opens the TCP connections of a Store.
type connections struct {
	dial.Dialer
	opts *goredis.UniversalOptions
	open sync.Map // its keys are of the type *connection
}

type connection struct {
	*net.TCPConn // with this type, go-redis can notice that the server has closed an idle connection
	of           *connections
}

func (c *connection) Close() error {
	c.of.open.Delete(c)
	return c.TCPConn.Close()
}

func (cs *connections) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	raw, err := cs.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	conn := &connection{raw.(*net.TCPConn), cs}
	cs.open.Store(conn, nil)
	if cs.opts.TLSConfig == nil {
		return conn, nil
	}
	secure := tls.Client(conn, cs.tlsFor(addr))
	if err := secure.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secure, nil
}

// interrupt fails the calls that are under way, because go-redis ignores the cancellation of a
// context. It does not harm idle connections, since each call sets a new deadline.
func (cs *connections) interrupt() {
	for conn := range cs.open.Range {
		_ = conn.(*connection).SetDeadline(time.Now()) // it fails only if the connection is closed
	}
}

// tlsFor returns the settings for one server. Some groups of servers have one certificate, for a
// name in the URL, and announce only addresses. In others, each server has a certificate for its
// own address. Both are accepted.
func (cs *connections) tlsFor(addr string) *tls.Config {
	c := cs.opts.TLSConfig.Clone()
	own := hostOf(addr)
	c.ServerName = own
	if net.ParseIP(own) != nil {
		c.ServerName = hostOf(cs.opts.Addrs[0]) // for SNI, which allows no IP address
	}
	if c.InsecureSkipVerify {
		return c
	}
	c.InsecureSkipVerify = true // VerifyConnection checks the certificate instead
	c.VerifyConnection = func(s tls.ConnectionState) error {
		err := verify(s, c.RootCAs, own)
		isShared := func(named string) bool { return verify(s, c.RootCAs, hostOf(named)) == nil }
		if err != nil && slices.ContainsFunc(cs.opts.Addrs, isShared) {
			return nil
		}
		return err
	}
	return c
}

// hostOf never returns "", which verify would take for any name.
func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return cmp.Or(host, "localhost")
}

// verify checks a certificate as crypto/tls does by default.
func verify(s tls.ConnectionState, roots *x509.CertPool, name string) error {
	chain := x509.VerifyOptions{Roots: roots, DNSName: name, Intermediates: x509.NewCertPool()}
	for _, cert := range s.PeerCertificates[1:] {
		chain.Intermediates.AddCert(cert)
	}
	_, err := s.PeerCertificates[0].Verify(chain)
	return err
}
