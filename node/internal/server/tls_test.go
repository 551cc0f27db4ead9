package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/credentials"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/frontend/lane"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/certs"
	"github.com/openclaw/edge/testnet/seeds"
)

// tlsNode serves with certificates of ca's in dir, and takes clients of clients'.
func tlsNode(t *testing.T, ca, clients *certs.Authority) (n running, dir string) {
	c := fixture.EnvoyConfig(t)
	dir = t.TempDir()
	c.TLS = config.TLS{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), ClientCA: filepath.Join(dir, "clients.pem")}
	fixture.RenewCertificate(t, dir, ca, 1)
	fixture.WriteFile(t, c.TLS.ClientCA, clients.PEM)
	return startNode(t, c), dir
}

func TestOnlyClientsOfTheAuthorityAreServed(t *testing.T) {
	ca, other := certs.New(t, "ours"), certs.New(t, "another")
	n, _ := tlsNode(t, ca, ca)
	for name, c := range map[string]struct {
		tls  *tls.Config
		good bool
	}{
		"ours":                     {ca.Client(ca), true},
		"no certificate":           {ca.Client(nil), false},
		"another's":                {ca.Client(other), false},
		"who does not trust us":    {other.Client(ca), false},
		"ours, two protocols late": {&tls.Config{RootCAs: ca.Client(ca).RootCAs, Certificates: ca.Client(ca).Certificates, MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11}, false},
	} {
		for _, url := range []string{"https://" + n.HTTPAddr + "/healthz", "https://" + n.MetricsAddr + "/metrics"} {
			if _, _, err := fixture.CallTLS(c.tls, "GET", url); (err == nil) != c.good {
				t.Errorf("%s, %s: %v", name, url, err)
			}
		}
		if _, err := fixture.NewEnvoyClient(t, n.GRPCAddr, credentials.NewTLS(c.tls)).Try(userAlice()); (err == nil) != c.good {
			t.Errorf("%s, gRPC: %v", name, err)
		}
	}
	for _, addr := range []string{n.HTTPAddr, n.MetricsAddr} {
		if a, err := http.Get("http://" + addr + "/healthz"); err == nil {
			a.Body.Close()
			if a.StatusCode != 400 { // net/http's way to say that it speaks TLS
				t.Errorf("plain text: %s", a.Status)
			}
		}
	}
	if _, err := fixture.NewEnvoyClient(t, n.GRPCAddr).Try(userAlice()); err == nil {
		t.Error("plain gRPC was answered")
	}
}

func TestCertificatesAreRotatedUnderLoadWithoutAFailedRequest(t *testing.T) {
	seeds.SkipSlow(t)
	ca := certs.New(t, "ours")
	n, dir := tlsNode(t, ca, ca)
	mine := ca.Client(ca)
	ctx, stop := context.WithCancel(t.Context())
	var g sync.WaitGroup
	kept := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{TLSClientConfig: mine.Clone(), ForceAttemptHTTP2: true}}
	defer kept.CloseIdleConnections()
	envoy := fixture.NewEnvoyClient(t, n.GRPCAddr, credentials.NewTLS(mine))
	for _, call := range []func() error{
		func() error { // a handshake each
			_, _, err := fixture.CallTLS(mine, "POST", "https://"+n.HTTPAddr+"/v1/credit/per-user/alice")
			return err
		},
		func() error { // one connection, of HTTP/2
			a, err := kept.Get("https://" + n.HTTPAddr + "/healthz")
			if err == nil {
				_, err = io.Copy(io.Discard, a.Body)
				a.Body.Close()
				if a.ProtoMajor != 2 || a.StatusCode != 200 {
					err = fmt.Errorf("%s %s", a.Proto, a.Status)
				}
			}
			return err
		},
		func() error { _, err := envoy.Try(userAlice()); return err },
	} {
		g.Go(func() {
			for ctx.Err() == nil {
				if err := call(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for serial := int64(2); serial < 5; serial++ {
		fixture.RenewCertificate(t, dir, ca, serial)
		nodetest.Eventually(t, "the new certificate", func() bool {
			now, _, err := fixture.CallTLS(mine, "GET", "https://"+n.HTTPAddr+"/healthz")
			if err != nil {
				t.Fatal(err)
			}
			return now == serial
		})
	}
	stop()
	g.Wait()
}

func TestABadCertificateLeavesTheOldOneInForce(t *testing.T) {
	seeds.SkipSlow(t)
	ca := certs.New(t, "ours")
	n, dir := tlsNode(t, ca, ca)
	mine := ca.Client(ca)
	see := func(metric string) func() bool {
		return func() bool {
			serial, body, err := fixture.CallTLS(mine, "GET", "https://"+n.MetricsAddr+"/metrics")
			return err == nil && serial == 1 && strings.Contains(body, "\nopenclaw_tls_last_reload_successful "+metric+"\n")
		}
	}
	if !see("1")() {
		t.Fatal("no metric of a good certificate")
	}
	cert, key := ca.Issue(2, -time.Minute)
	for what, spoil := range map[string]func(){
		"no PEM":       func() { fixture.WriteFile(t, filepath.Join(dir, "cert.pem"), "hello") },
		"gone":         func() { os.Remove(filepath.Join(dir, "key.pem")) },
		"no authority": func() { fixture.WriteFile(t, filepath.Join(dir, "clients.pem"), "hello") },
		"run out": func() {
			fixture.WriteFile(t, filepath.Join(dir, "cert.pem"), cert)
			fixture.WriteFile(t, filepath.Join(dir, "key.pem"), key)
		},
	} {
		good := map[string]string{}
		for _, name := range []string{"cert.pem", "key.pem", "clients.pem"} {
			b, err := os.ReadFile(filepath.Join(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			good[name] = string(b)
		}
		spoil()
		nodetest.Eventually(t, what+": the metric falls", see("0"))
		if got := fmt.Sprint(n.API.Cluster().Findings); !strings.Contains(got, "certificate_rejected") {
			t.Errorf("%s: the findings are %s", what, got)
		}
		for name, text := range good {
			fixture.WriteFile(t, filepath.Join(dir, name), text)
		}
		nodetest.Eventually(t, what+": mended", see("1"))
		if strings.Contains(fmt.Sprint(n.API.Cluster().Findings), "certificate_rejected") {
			t.Error(what, "is still reported")
		}
	}
}

func TestHangupReadsTheCertificates(t *testing.T) {
	ca, dir, cfg := certs.New(t, "ours"), t.TempDir(), fixture.Config(t)
	fixture.RenewCertificate(t, dir, ca, 1)
	cfg.TLS = config.TLS{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	s := newTestServer(t, cfg)
	if s.certs.config.Load().ClientCAs != nil {
		t.Error("clients need a certificate, though nobody said of whom")
	}
	hangup := make(chan os.Signal, 1)
	go s.reload.watch(t.Context(), hangup, nil, nil) // no events of files
	fixture.RenewCertificate(t, dir, ca, 2)
	hangup <- syscall.SIGHUP
	nodetest.Eventually(t, "the signal is heard", func() bool {
		return s.certs.config.Load().Certificates[0].Leaf.SerialNumber.Int64() == 2
	})
}

func TestBothHTTPVersionsWorkWithAndWithoutTheFastPath(t *testing.T) {
	ca := certs.New(t, "ours")
	for setting, wantLane := range map[string]bool{"": true, "fast_path: false": false} {
		parsed, _, err := config.Parse("edge.yaml", []byte("limits: [{name: a, capacity: 1, refill_rate: 1}]\n"+setting))
		if err != nil {
			t.Fatal(err)
		}
		c, dir := fixture.EnvoyConfig(t), t.TempDir()
		c.NoFastPath, c.TLS = parsed.NoFastPath, config.TLS{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
		fixture.RenewCertificate(t, dir, ca, 1)
		n := startNode(t, c)
		for _, major := range []int{1, 2} {
			client := http.Client{Transport: &http.Transport{TLSClientConfig: ca.Client(nil), ForceAttemptHTTP2: major == 2}}
			response, err := client.Post(fmt.Sprintf("https://%s/v1/take/per-user/http%d", n.HTTPAddr, major), "", nil)
			if err != nil {
				t.Fatal(err)
			}
			io.Copy(io.Discard, response.Body)
			response.Body.Close()
			client.CloseIdleConnections()
			if got := response.Header.Get("RateLimit"); response.ProtoMajor != major || got != `"per-user";a=99;w=0;r=99;t=0` {
				t.Errorf("%q, HTTP/%d: got %s %s with RateLimit: %s", setting, major, response.Proto, response.Status, got)
			}
		}
		tcp, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		l := n.fastPath(tcp, nil, nil)
		l.Close()
		if _, isLane := l.(*lane.Listener); isLane != wantLane {
			t.Errorf("%q: the listener is a %T", setting, l)
		}
	}
}

func userAlice() *ratelimitv3.RateLimitRequest {
	return &ratelimitv3.RateLimitRequest{Domain: "edge", Descriptors: []*fixture.DescriptorPB{fixture.Descriptor("user", "alice")}}
}
