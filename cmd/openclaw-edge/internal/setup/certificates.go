package setup

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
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
		if g.renew {
			return fmt.Errorf("--renew: %s was created with --no-tls, and has no CA", g.dir.root)
		}
		return nil
	}
	if _, exists := g.dir.read(caFile); !exists && g.isNew() {
		if err := g.createCA(); err != nil {
			return err
		}
	}
	ca, err := g.certificate(caFile)
	if err != nil {
		return err
	}
	g.expires = ca.NotAfter
	caText, _ := g.dir.read(caFile)
	for _, n := range g.Nodes {
		g.dir.create(n.file(caFile), caText, public) // for curl and proxies on that machine
		if err := g.certify(n, ca); err != nil {
			return err
		}
		cert, err := g.certificate(n.file(certFile))
		if err != nil {
			return err
		}
		if cert.NotAfter.Before(g.expires) {
			g.expires = cert.NotAfter
		}
	}
	if ca.NotAfter.Sub(g.now) < certLifetime {
		g.warn("the CA expires on %s, and no certificate outlasts it; move to another CA before then", date(ca.NotAfter))
	} else if g.expires.Sub(g.now) < renewWithin {
		g.warn("a certificate is valid only until %s; pass --renew", date(g.expires))
	}
	return nil
}

func date(t time.Time) string { return t.UTC().Format(time.DateOnly) }

func (g *generator) createCA() error {
	key, err := g.key(caKeyFile)
	if err != nil {
		return err
	}
	ca := &x509.Certificate{
		// The random part lets a client trust two clusters with the same name.
		Subject:               pkix.Name{Organization: []string{g.Settings.Cluster}, CommonName: fmt.Sprintf("OpenClaw Edge CA %.4x", random())},
		NotBefore:             g.now.Add(-clockSkew),
		NotAfter:              g.now.Add(caLifetime),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	der, err := x509.CreateCertificate(rand.Reader, ca, ca, key.Public(), key)
	if err != nil {
		return err
	}
	g.dir.write(caFile, encodePEM("CERTIFICATE", der), public)
	return nil
}

// certify issues a node's certificate if it is missing, lacks its key, or is to be renewed. It keeps one from another CA.
func (g *generator) certify(n node, ca *x509.Certificate) error {
	if _, exists := g.dir.read(n.file(certFile)); !exists {
		return g.issue(n, namesOf(n))
	}
	if _, err := g.pair(n.file(certFile), n.file(keyFile)); err == nil && !g.renew {
		return nil
	}
	old, err := g.certificate(n.file(certFile))
	if err != nil {
		return err
	}
	if old.CheckSignatureFrom(ca) == nil {
		return g.issue(n, old)
	}
	g.warn("%s is from another CA, so init does not renew it", g.dir.path(n.file(certFile)))
	return nil
}

// namesOf includes loopback, for proxies and health checks on the node's machine.
func namesOf(n node) *x509.Certificate {
	names := &x509.Certificate{}
	for i, host := range []string{n.Host, "localhost", "127.0.0.1", "::1"} {
		switch ip := net.ParseIP(host); {
		case i > 0 && host == n.Host:
		case ip != nil:
			names.IPAddresses = append(names.IPAddresses, ip)
		default:
			names.DNSNames = append(names.DNSNames, host)
		}
	}
	return names
}

// issue keeps the node's key. A renewal then replaces one file, and a running node never sees a mismatched pair.
func (g *generator) issue(n node, names *x509.Certificate) error {
	ca, err := g.pair(caFile, caKeyFile)
	if err != nil {
		return fmt.Errorf("a certificate for %s needs the key of %s in %s; restore it from a backup: %w", n.Host, caFile, g.dir.path(caKeyFile), err)
	}
	if g.now.After(ca.Leaf.NotAfter) {
		return fmt.Errorf("%s expired on %s, and cannot issue certificates", g.dir.path(caFile), date(ca.Leaf.NotAfter))
	}
	key, err := g.key(n.file(keyFile))
	if err != nil {
		return err
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		Subject:               pkix.Name{CommonName: n.name()},
		DNSNames:              names.DNSNames,
		IPAddresses:           names.IPAddresses,
		NotBefore:             g.now.Add(-clockSkew),
		NotAfter:              slices.MinFunc([]time.Time{g.now.Add(certLifetime), ca.Leaf.NotAfter}, time.Time.Compare),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}, // commands present it under tls.client_ca
		BasicConstraintsValid: true,
	}, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		return err
	}
	g.dir.write(n.file(certFile), encodePEM("CERTIFICATE", der), public)
	return nil
}

// key returns the private key in a file, which it creates if necessary.
func (g *generator) key(name string) (crypto.Signer, error) {
	if text, exists := g.dir.read(name); exists {
		parsed, err := x509.ParsePKCS8PrivateKey(decodePEM(text))
		if key, ok := parsed.(crypto.Signer); err == nil && ok {
			return key, nil
		}
		return nil, fmt.Errorf("%s is not a PKCS #8 private key; delete it to get a new one", g.dir.path(name))
	}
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
	text, _ := g.dir.read(name)
	cert, err := x509.ParseCertificate(decodePEM(text))
	if err != nil {
		return nil, fmt.Errorf("%s is missing or is not a certificate; restore it from a backup", g.dir.path(name))
	}
	return cert, nil
}

func (g *generator) pair(certName, keyName string) (tls.Certificate, error) {
	cert, _ := g.dir.read(certName)
	key, _ := g.dir.read(keyName)
	return tls.X509KeyPair([]byte(cert), []byte(key))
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
