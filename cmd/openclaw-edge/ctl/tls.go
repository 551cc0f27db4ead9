package ctl

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/config"
)

// userAgent is also offered as an ALPN protocol. A node does not count a command as a rejected caller, because its user sees the error.
const userAgent = "openclaw-edge-cli"

// identity is our side of TLS.
type identity struct {
	pair  *tls.Certificate // nil: we have none
	asked atomic.Bool      // a node wanted to see one, and has not answered since
}

// tls is what the flags say of it. None of them: what the system trusts, and no certificate.
func (f *flags) tls() (*tls.Config, *identity, error) {
	c, who := &tls.Config{NextProtos: []string{"h2", "http/1.1", userAgent}}, &identity{}
	if f.TLSCA != "" {
		pem, err := config.ReadPEM(f.TLSCA)
		if err == nil {
			c.RootCAs, err = config.Authorities(f.TLSCA, pem)
		}
		if err != nil {
			return nil, nil, usageError{fmt.Errorf("--tls-ca: %w", err)}
		}
	}
	if (f.TLSCert == "") != (f.TLSKey == "") {
		return nil, nil, usageError{errors.New("--tls-cert and --tls-key must be used together")}
	}
	if f.TLSCert != "" {
		pair, err := readPair(f.TLSCert, f.TLSKey)
		if err != nil {
			return nil, nil, usageError{fmt.Errorf("--tls-cert and --tls-key: %w", err)}
		}
		who.pair = pair
	}
	c.GetClientCertificate = who.show
	return c, who, nil
}

func readPair(cert, key string) (*tls.Certificate, error) {
	files := config.TLS{Cert: cert, Key: key}
	texts, err := files.Read()
	if err != nil {
		return nil, err
	}
	own, _, err := files.Parse(texts, time.Now())
	if err != nil {
		return nil, err
	}
	return &own.Certificates[0], nil
}

// readNodePair returns a node's certificate even if it has expired, or nil while its files are invalid.
func readNodePair(cert, key string) *tls.Certificate {
	texts, err := (&config.TLS{Cert: cert, Key: key}).Read()
	if err != nil {
		return nil
	}
	pair, err := tls.X509KeyPair(texts[0], texts[1])
	if err != nil {
		return nil
	}
	return &pair
}

func isExpired(err error) bool {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	return ok && invalid.Reason == x509.Expired
}

// trustOwnCertificate makes c also accept a node that presents our own certificate, whatever names it has: that node holds our private key.
// A command in a node's container uses the node's files, and reaches it as localhost. Any other certificate is verified as usual.
func (who *identity) trustOwnCertificate(c *tls.Config, base string) {
	u, err := url.Parse(base)
	if err != nil {
		return
	}
	c.InsecureSkipVerify = true // VerifyConnection takes its place
	c.VerifyConnection = func(state tls.ConnectionState) error {
		chain := state.PeerCertificates
		if bytes.Equal(chain[0].Raw, who.pair.Certificate[0]) {
			return nil
		}
		return verifyChain(chain, u.Hostname(), c.RootCAs)
	}
}

// verifyChain checks a server's certificates as package tls does. An empty host matches any name.
func verifyChain(chain []*x509.Certificate, host string, roots *x509.CertPool) error {
	intermediates := x509.NewCertPool()
	for _, cert := range chain[1:] {
		intermediates.AddCert(cert)
	}
	if _, err := chain[0].Verify(x509.VerifyOptions{DNSName: host, Roots: roots, Intermediates: intermediates}); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

// show answers a node that asks for a certificate. Why not tls.Config.Certificates: of these none
// is shown that the node would not take, and then its answer is that there was none.
func (who *identity) show(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	who.asked.Store(true)
	if who.pair == nil {
		return &tls.Certificate{}, nil
	}
	return who.pair, nil
}

// refused explains a connection that ended after we were asked who we are. The node's word for it
// may be lost on the way: then all there is is a reset.
func (who *identity) refused(base string, err error) error {
	if who.pair == nil {
		return fmt.Errorf("%s requires a client certificate: %w\nSet --tls-cert and --tls-key, or OPENCLAW_TLS_CERT and OPENCLAW_TLS_KEY", base, err)
	}
	return fmt.Errorf("%s rejected the client certificate: %w\nCheck that it is signed by a CA in the node's tls.client_ca, allows client authentication, and has not expired", base, err)
}

// distrusted explains a node whose certificate we do not take; nil: that was not it.
func distrusted(base string, err error) error {
	var name x509.HostnameError
	var invalid *tls.CertificateVerificationError
	switch {
	case errors.As(err, &name):
		return fmt.Errorf("%s: %w\nSet --addr to a host name that the node's certificate is valid for", base, err)
	case isExpired(err):
		return fmt.Errorf("%s: %w\nCheck this machine's clock, and run \"openclaw-edge status\" on the node's machine", base, err)
	case errors.As(err, &invalid):
		return fmt.Errorf("%s: %w\nSet --tls-ca or OPENCLAW_TLS_CA to the certificate of the CA that signed the node's certificate", base, err)
	}
	return nil
}
