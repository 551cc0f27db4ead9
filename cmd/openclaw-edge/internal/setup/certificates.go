package setup

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net"
	"slices"
	"time"
)

const (
	certFile = "edge.pem"
	keyFile  = "edge.key"

	day          = 24 * time.Hour
	caLifetime   = 3650 * day
	certLifetime = 730 * day
	renewWithin  = 30 * day
	clockSkew    = day // covers a clock that is set in the wrong time zone
)

func (g *generator) certificates() error {
	if g.Settings.NoTLS {
		if g.options.changesCertificates() {
			return fmt.Errorf("%s was created with --no-tls, and has no CA", g.dir.root)
		}
		return nil
	}
	t, err := g.authorities()
	if err != nil {
		return err
	}
	for _, n := range g.Nodes {
		if err := g.certify(n, t); err != nil {
			return err
		}
		cert, err := g.certificate(n.file(certFile))
		if err != nil {
			return err
		}
		if err := g.checkTrust(t, n, cert); err != nil {
			return err
		}
		for _, ca := range t.all {
			if cert.CheckSignatureFrom(ca) == nil {
				text := base64.StdEncoding.EncodeToString(ca.Raw)
				g.issuers[n.Host] = text[len(text)-48:]
			}
		}
		if g.expires.IsZero() || cert.NotAfter.Before(g.expires) {
			g.expires = cert.NotAfter
		}
	}
	switch {
	case t.signer == nil:
		g.warn("%v", g.lacksKey())
	case t.signer.NotAfter.Sub(g.now) < certLifetime:
		g.warn("the CA expires on %s, and no certificate outlasts it; replace it with --new-ca before then", date(t.signer.NotAfter))
	case g.expires.Sub(g.now) < renewWithin:
		g.warn("a certificate is valid only until %s; pass --renew, or replace it if it is from another CA", date(g.expires))
	}
	return nil
}

func date(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// certify issues a node's certificate if it is missing, lacks its key or a name, or is to be
// renewed. It keeps one from another CA.
func (g *generator) certify(n node, t *trust) error {
	if _, exists := g.dir.read(n.file(certFile)); !exists {
		// Loopback is for proxies and health checks on the node's machine.
		return g.issue(n, t, slices.Concat([]string{n.Host, "localhost", "127.0.0.1", "::1"}, g.Names))
	}
	old, err := g.certificate(n.file(certFile))
	if err != nil {
		return err
	}
	_, keyErr := g.withKey(old, n.file(keyFile))
	lacksName := slices.ContainsFunc(g.Names, func(name string) bool { return old.VerifyHostname(name) != nil })
	lacksHost := g.isChanged(n.file(certFile)) && old.VerifyHostname(n.Host) != nil
	switch {
	case lacksHost && t.hasSigned(old):
		return fmt.Errorf("%s is not valid for %s; delete it and %s to get new ones", g.dir.path(n.file(certFile)), n.Host, keyFile)
	case lacksHost:
		g.warn("%s is not valid for %s, so callers must use another name", g.dir.path(n.file(certFile)), n.Host)
	}
	switch {
	case keyErr == nil && !lacksName && !g.options.Renew:
		return nil
	case t.hasSigned(old):
		return g.issue(n, t, slices.Concat(namesIn(old), g.Names))
	case keyErr != nil && g.isChanged(n.file(certFile)):
		return fmt.Errorf("%s does not match %s: %w", g.dir.path(n.file(certFile)), keyFile, keyErr)
	}
	g.warn("%s is from another CA, so init does not renew it", g.dir.path(n.file(certFile)))
	return nil
}

func namesIn(cert *x509.Certificate) []string {
	names := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}

// issue keeps the node's key. A renewal then replaces one file, and a running node never sees a
// mismatched pair.
func (g *generator) issue(n node, t *trust, names []string) error {
	if t.signer == nil {
		return g.lacksKey()
	}
	if g.now.After(t.signer.NotAfter) {
		return fmt.Errorf("the CA expired on %s, and cannot issue certificates; replace it with --new-ca", date(t.signer.NotAfter))
	}
	ca, err := g.withKey(t.signer, caKeyFile)
	if err != nil {
		return err
	}
	key, err := g.key(n.file(keyFile))
	if err != nil {
		return err
	}
	cert := &x509.Certificate{
		Subject:               pkix.Name{CommonName: n.name()},
		NotBefore:             g.now.Add(-clockSkew),
		NotAfter:              slices.MinFunc([]time.Time{g.now.Add(certLifetime), t.signer.NotAfter}, time.Time.Compare),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}, // commands present it under tls.client_ca
		BasicConstraintsValid: true,
	}
	for i, name := range names {
		switch ip := net.ParseIP(name); {
		case slices.Index(names, name) < i:
		case ip != nil:
			cert.IPAddresses = append(cert.IPAddresses, ip)
		default:
			cert.DNSNames = append(cert.DNSNames, name)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, t.signer, key.Public(), ca.PrivateKey)
	if err != nil {
		return err
	}
	g.dir.write(n.file(certFile), encodePEM("CERTIFICATE", der), public)
	return nil
}

// key returns the private key in a file, which it creates if necessary.
func (g *generator) key(name string) (crypto.Signer, error) {
	if _, exists := g.dir.read(name); !exists {
		return g.newKey(name)
	}
	parsed, err := x509.ParsePKCS8PrivateKey(decodePEM(g.dir.readPEM(name)))
	if key, ok := parsed.(crypto.Signer); err == nil && ok {
		return key, nil
	}
	return nil, fmt.Errorf("%s is not a PKCS #8 private key; delete it to get a new one", g.dir.path(name))
}

func (g *generator) newKey(name string) (crypto.Signer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	g.dir.write(name, encodePEM("PRIVATE KEY", der), private)
	return key, nil
}

func (g *generator) certificate(name string) (*x509.Certificate, error) {
	cert, err := x509.ParseCertificate(decodePEM(g.dir.readPEM(name)))
	if err != nil {
		return nil, fmt.Errorf("%s is not a certificate; delete it to get a new one", g.dir.path(name))
	}
	return cert, nil
}

// withKey fails unless a file has the key of a certificate.
func (g *generator) withKey(cert *x509.Certificate, keyName string) (tls.Certificate, error) {
	return tls.X509KeyPair([]byte(encodePEM("CERTIFICATE", cert.Raw)), []byte(g.dir.readPEM(keyName)))
}

func encodePEM(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func decodePEM(text string) []byte {
	if block, _ := pem.Decode([]byte(text)); block != nil {
		return block.Bytes
	}
	return nil
}
