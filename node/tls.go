package node

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/config"
)

// certificates is the TLS of a node's listeners, read again by the reloader (watch.go) when
// the files change, and on SIGHUP. What cannot be used leaves what was in force in force, is
// logged and sets the metric to 0. Connections that are open keep what they began with.
//
// A nil *certificates is plain text.
type certificates struct {
	files  config.TLS
	log    *slog.Logger
	ok     prometheus.Gauge
	expiry prometheus.Gauge
	texts  [][]byte                   // of the files, as last read, good or bad; one reload at a time: see reloader
	fault  string                     // why the last reload failed; empty if it succeeded
	config atomic.Pointer[tls.Config] // in force

	reloaded chan struct{} // holds an item after a reload, until awaitReload takes it
}

// newCertificates reads the files. Their metrics are there only if there is TLS.
func newCertificates(files config.TLS, log *slog.Logger, registry prometheus.Registerer) (*certificates, error) {
	if files.Cert == "" {
		return nil, nil
	}
	c := &certificates{files: files, log: log, reloaded: make(chan struct{}, 1),
		ok: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "openclaw_tls_last_reload_successful",
			Help: "1 if the last reload of the certificate, private key and client CA succeeded, 0 if the previous ones remain active.",
		}),
		expiry: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "openclaw_tls_certificate_expiry_timestamp_seconds",
			Help: "Unix time at which the active TLS certificate expires.",
		}),
	}
	texts, err := files.Read()
	if err == nil {
		err = c.use(texts)
	}
	if err != nil {
		return nil, fmt.Errorf("tls: %w", err)
	}
	registry.MustRegister(c.ok, c.expiry)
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

// tlsIdentity is the part of addresses.json by which commands on this machine verify the node. The fingerprint is that of the active certificate,
// so that they also work while the files are invalid.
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
	config, leaf, err := c.files.Parse(texts, time.Now())
	if err != nil {
		return err
	}
	c.config.Store(config)
	c.texts, c.fault = texts, ""
	c.ok.Set(1)
	c.expiry.Set(float64(leaf.NotAfter.Unix()))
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
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.config.Load(), nil },
	}
}

// listener adds TLS to a listener, if there is any.
func (c *certificates) listener(l net.Listener) net.Listener {
	if c == nil {
		return l
	}
	return tls.NewListener(l, c.server())
}
