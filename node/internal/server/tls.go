package server

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/diagnostics/handshake"
	"github.com/openclaw/edge/node/internal/settings/expiry"
)

// certificates is the TLS of a node's listeners, read again by the reloader (reload.go) when
// the files change, and on SIGHUP. What cannot be used leaves what was in force in force, is
// logged and sets the metric to 0. Connections that are open keep what they began with.
//
// A nil *certificates is plain text.
type certificates struct {
	files    config.TLS
	log      *slog.Logger
	ok       prometheus.Gauge
	expiry   prometheus.Gauge
	lifetime prometheus.Gauge
	texts    [][]byte                   // of the files, as last read, good or bad; one reload at a time: see reloader
	fault    string                     // why the last reload failed; empty if it succeeded
	config   atomic.Pointer[tls.Config] // in force
	report   *report
	failures tlsFailures

	reloaded chan struct{} // holds an item after a reload, until awaitReload takes it
}

// newCertificates reads the files. Their metrics are there only if there is TLS.
func newCertificates(cfg *Config, report *report, registry prometheus.Registerer) (*certificates, error) {
	files := cfg.Settings.TLS
	if files.Cert == "" {
		return nil, nil
	}
	c := &certificates{files: files, log: cfg.Log, report: report, reloaded: make(chan struct{}, 1),
		failures: tlsFailures{monitor: cfg.Rejections, log: cfg.Log, loggedAt: map[handshake.Cause]time.Time{}},
		ok: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "openclaw_tls_last_reload_successful",
			Help: "1 if the last reload of the certificate, private key and client CA succeeded, 0 if the previous ones remain active.",
		}),
		expiry: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "openclaw_tls_certificate_expiry_timestamp_seconds",
			Help: "Unix time at which the active TLS certificate expires, or an issuer in its chain if that is earlier.",
		}),
		lifetime: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "openclaw_tls_certificate_lifetime_seconds",
			Help: "Total validity period of the certificate in the active chain that expires first.",
		}),
	}
	texts, err := files.Read()
	if err == nil {
		err = c.use(texts)
	}
	if err != nil {
		return nil, fmt.Errorf("tls: %w", err)
	}
	registry.MustRegister(c.ok, c.expiry, c.lifetime)
	return c, nil
}

// reload reads the files again. If the cause is that files have changed, it may have been others.
func (c *certificates) reload(cause string) {
	if c == nil {
		return
	}
	texts, err := c.files.Read()
	unchanged := slices.EqualFunc(texts, c.texts, bytes.Equal) && (err == nil || err.Error() == c.fault)
	if unchanged && cause == fileChanged {
		return // also for a missing file: a log in the same directory would wake the watcher again
	}
	if err == nil {
		err = c.use(texts)
	}
	c.report.tlsRejected.Store(err != nil)
	if err != nil {
		c.texts, c.fault = texts, err.Error()
		c.ok.Set(0)
		c.log.Error("tls: reload failed; keeping the current certificate", "cause", cause, "err", err)
		return
	}
	c.log.Info("tls: reloaded", "cause", cause, "cert", c.files.Cert)
	select {
	case c.reloaded <- struct{}{}:
	default:
	}
}

// awaitReload returns true after a successful reload, and false when ctx is done.
func (c *certificates) awaitReload(ctx context.Context) bool {
	var reloaded chan struct{}
	if c != nil {
		reloaded = c.reloaded
	}
	select {
	case <-reloaded:
		return true
	case <-ctx.Done():
		return false
	}
}

// tlsIdentity is the part of addresses.json by which commands on this machine verify the node. The
// fingerprint is that of the active certificate, so that they also work while the files are invalid.
type tlsIdentity struct {
	Fingerprint string `json:"tls_sha256,omitempty"`
	Cert        string `json:"tls_cert,omitempty"`
	Key         string `json:"tls_key,omitempty"`
}

func (c *certificates) identity() (id tlsIdentity) {
	if c != nil {
		id.Fingerprint = fmt.Sprintf("%x", sha256.Sum256(c.config.Load().Certificates[0].Leaf.Raw))
		id.Cert, _ = filepath.Abs(c.files.Cert) // commands can do without the paths
		id.Key, _ = filepath.Abs(c.files.Key)
	}
	return id
}

// use puts what the files say in force, if it is good.
func (c *certificates) use(texts [][]byte) error {
	config, _, err := c.files.Parse(texts, time.Now())
	if err != nil {
		return err
	}
	dates := expiry.Of(texts)
	c.report.expiries.Store(&dates)
	c.config.Store(config)
	c.texts, c.fault = texts, ""
	c.ok.Set(1)
	c.expiry.Set(float64(dates[0].Cert.NotAfter.Unix()))
	c.lifetime.Set(expiry.Lifetime(dates[0].Cert).Seconds())
	return nil
}

// server is for listeners: each handshake gets what is in force then.
func (c *certificates) server() *tls.Config {
	if c == nil {
		return nil
	}
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		NextProtos:         config.ALPN,
		GetConfigForClient: c.configFor,
	}
}

func (c *certificates) configFor(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	active := c.config.Load()
	handshake.Of(hello.Conn).Hello(hello, active.Certificates[0].Leaf)
	if active.ClientCAs == nil || !slices.Contains(hello.SupportedProtos, handshake.Command) {
		return active, nil
	}
	first := slices.MinFunc(*c.report.expiries.Load(), func(a, b expiry.Date) int { return a.Cert.NotAfter.Compare(b.Cert.NotAfter) })
	if time.Now().After(first.Cert.NotAfter) {
		return acceptOwnCertificate(active, first.Cert.NotAfter), nil
	}
	return active, nil
}

// acceptOwnCertificate returns a config for mutual TLS that verifies the node's own certificate as
// of the last moment when it was valid. Commands on this machine present it, and must be able to
// report that it has expired. It takes the node's private key, and other certificates are verified
// as usual.
func acceptOwnCertificate(active *tls.Config, validUntil time.Time) *tls.Config {
	c := active.Clone()
	c.ClientAuth = tls.RequireAnyClientCert // VerifyConnection does the rest
	c.SessionTicketsDisabled = true
	c.VerifyConnection = func(state tls.ConnectionState) error {
		chain := state.PeerCertificates
		options := x509.VerifyOptions{Roots: c.ClientCAs, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
		for _, cert := range chain[1:] {
			options.Intermediates.AddCert(cert)
		}
		if chain[0].Equal(c.Certificates[0].Leaf) {
			options.CurrentTime = validUntil
		}
		_, err := chain[0].Verify(options)
		return err
	}
	return c
}

// listener adds TLS to a listener, if there is any.
func (c *certificates) listener(l net.Listener) net.Listener {
	if c == nil {
		return l
	}
	return tls.NewListener(l, c.server())
}
