package redis

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	crand "crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/big"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/redis"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// distance stands between a store and its servers. It delays all bytes, and can end TLS.
type distance struct {
	rtt time.Duration
	tls *tls.Config

	mu    sync.Mutex
	conns []net.Conn
}

func (d *distance) connect(ctx context.Context, network, address string) (net.Conn, error) {
	time.Sleep(d.rtt)
	server, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return nil, err
	}
	near, err := l.Accept()
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	d.conns = append(d.conns, near, server)
	d.mu.Unlock()
	near = lateWriter{near, d.rtt}
	if d.tls != nil {
		near = tls.Server(near, d.tls)
	}
	for _, ends := range [][2]net.Conn{{near, server}, {server, near}} {
		go func() {
			io.Copy(ends[0], ends[1])
			ends[0].Close()
		}()
	}
	return client, nil
}

type lateWriter struct {
	net.Conn
	delay time.Duration
}

func (w lateWriter) Write(b []byte) (int, error) {
	time.Sleep(w.delay)
	return w.Conn.Write(b)
}

func (d *distance) closeIdle() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.conns {
		c.Close()
	}
}

func certificateFor(t *testing.T, name string) (*tls.Config, *x509.CertPool) {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), crand.Reader)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(crand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	cert, _ := x509.ParseCertificate(der)
	roots := x509.NewCertPool()
	roots.AddCert(cert)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, SessionTicketsDisabled: true}, roots
}

func TestDefaultSettingsReachEachKindOfRedis(t *testing.T) {
	tier.Integration(t)
	seeds.Run(t, 60, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 0))
		kind, usesTLS := seed%3, seed%2 == 1
		far := &distance{rtt: time.Duration(400-r.IntN(3)*r.IntN(200)) * time.Millisecond}
		dnsDelay := []time.Duration{0, 300 * time.Millisecond, 5 * time.Second}[r.IntN(3)]
		t.Logf("kind %d, TLS %v, %v away, DNS takes %v", kind, usesTLS, far.rtt, dnsDelay)

		options := redis.Options{Password: password}
		cfg := Config{Cluster: kind == 2}
		switch kind {
		case 0:
			cfg.URL = redis.Start(t, options).URL() + "/1"
		case 1:
			cfg.URL = redis.StartSentinel(t, redis.Start(t, options)).URL()
		case 2:
			cfg.URL = redis.StartCluster(t, 3, options).URL()
		}
		cfg.URL = strings.Replace(cfg.URL, "127.0.0.1", "redis.example", 1)
		if usesTLS {
			cfg.URL, cfg.Credentials = strings.Replace(cfg.URL, "redis:", "rediss:", 1), new(Credentials)
			far.tls, cfg.Credentials.RootCAs = certificateFor(t, "redis.example")
		}
		s, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer far.closeIdle()
		defer s.Close()
		s.conns.Connect = far.connect
		s.conns.Resolve = func(context.Context, string, string) ([]netip.Addr, error) {
			time.Sleep(dnsDelay)
			return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
		}

		values := []persist.Value{value("a", 1, strings.Repeat("x", 1<<20)), value("b", 1, "y"), value("c", 1, "z")}
		err = s.Put(t.Context(), values)
		if err != nil && dnsDelay > time.Second { // the first lookup may outlast the first call
			err = s.Put(t.Context(), values)
		}
		if err != nil {
			t.Fatal(err)
		}
		far.closeIdle()
		if err := s.Put(t.Context(), []persist.Value{value("b", 2, "new")}); err != nil {
			t.Fatal("after an idle time:", err)
		}
		if found, err := s.List(t.Context(), "b"); err != nil || fmt.Sprint(found) != fmt.Sprint([]persist.Entry{{Key: "b", Version: 2, Size: 3}}) {
			t.Errorf("the listing is %v, %v", found, err)
		}
	})
}

func TestACancellationEndsACallToAServerThatHangs(t *testing.T) {
	server := startRedis(t, redis.Options{})
	s := openRedis(t, server.URL()+"?read_timeout=24h", false)
	values := []persist.Value{value("k", 1, "x")}
	if err := errors.Join(s.Put(t.Context(), values), server.Stop()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(time.Second, cancel)
	if err := s.Put(ctx, values); persist.KindOf(err) != persist.Unknown {
		t.Errorf("the call returned %v", err)
	}
	server.Cont()
	if err := s.Put(t.Context(), values); err != nil {
		t.Error(err)
	}
}
