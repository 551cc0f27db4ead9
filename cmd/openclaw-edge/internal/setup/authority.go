package setup

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"slices"
)

const (
	oldCAKeyFile = "ca.key.old"
	caState      = "CA" // its key in state.Files and state.Rings, apart from a config that names ca.pem
)

// trust is the content of caFile. It has two CAs while one replaces the other.
type trust struct {
	shared
	all    []*x509.Certificate
	signer *x509.Certificate // the one whose key is in caKeyFile; nil if there is none
}

// identity returns what a CA and its certificates have in common.
func identity(name, keyID []byte) string  { return string(name) + string(keyID) }
func issuerOf(c *x509.Certificate) string { return identity(c.RawIssuer, c.AuthorityKeyId) }

func (t *trust) ring() ring {
	var identities []string
	for _, ca := range t.all {
		identities = append(identities, identity(ca.RawSubject, ca.SubjectKeyId))
	}
	return ringOf(identities)
}

func (t *trust) hasSigned(c *x509.Certificate) bool {
	return slices.ContainsFunc(t.all, func(ca *x509.Certificate) bool { return c.CheckSignatureFrom(ca) == nil })
}

// caCopies includes those on the nodes, which are for curl and proxies on their machines.
func caCopies(nodes []node) []string {
	return slices.Concat([]string{caFile, monitoringDir + "/" + caFile}, copiesOf(nodes, caFile))
}

// authorities shares caFile, and carries out the first and the last step of a CA's replacement.
func (g *generator) authorities() (*trust, error) {
	s, err := g.share(&sharedFile{
		key: caState, sources: caCopies(g.before.Nodes), targets: caCopies(g.Nodes), mode: public, isSecret: true,
		check: func(name string) error { return g.checkNamed(name, ".ca") },
	})
	if err != nil {
		return nil, err
	}
	t := &trust{shared: s}
	if s.source != "" {
		g.readTrust(t, g.dir.readPEM(s.source))
	}
	if g.before.Rings[caState] == nil {
		g.before.Rings[caState] = t.ring()
	}
	switch {
	case s.source == "" && !g.isNew():
		return nil, fmt.Errorf("%s is missing; copy it back from a node", g.dir.path(caFile))
	case s.source == "":
		err = g.addCA(t)
	case g.options.NewCA && !g.awaitsRenewal(t):
		if key, exists := g.dir.read(caKeyFile); exists {
			g.dir.write(oldCAKeyFile, key, private)
		}
		if _, err = g.newKey(caKeyFile); err == nil {
			err = g.addCA(t)
		}
	case g.options.RetireCA && t.signer == nil:
		err = g.lacksKey()
	case g.options.RetireCA:
		g.setTrust(t, encodePEM("CERTIFICATE", t.signer.Raw))
	}
	if t.isEdited || t.text != s.text && !g.isNew() {
		g.forCallers = append(g.forCallers, caFile)
	}
	g.Rings[caState] = t.ring()
	return t, err
}

func (g *generator) lacksKey() error {
	return fmt.Errorf("%s is missing, or is not the key of %s, so init cannot issue certificates; restore it from a backup, or replace the CA with --new-ca",
		g.dir.path(caKeyFile), caFile)
}

func (g *generator) readTrust(t *trust, text string) {
	t.all, t.signer = nil, nil
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		ca, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			continue // like a caller
		}
		t.all = append(t.all, ca)
		if _, err := g.withKey(ca, caKeyFile); err == nil && t.signer == nil {
			t.signer = ca
		}
	}
}

// setTrust replaces all copies.
func (g *generator) setTrust(t *trust, text string) {
	for _, name := range caCopies(g.Nodes) {
		if old, exists := g.dir.read(name); !exists || old == t.text {
			g.dir.write(name, text, public)
		}
	}
	t.text = text
	if !t.isAmbiguous {
		g.Files[caState] = digest(text)
	}
	g.readTrust(t, text)
}

// awaitsRenewal reports whether a new CA has been added, and has issued nothing yet.
func (g *generator) awaitsRenewal(t *trust) bool {
	return len(t.all) > 1 && t.signer != nil && !slices.ContainsFunc(g.Nodes, func(n node) bool {
		cert, err := g.certificate(n.file(certFile))
		return err == nil && cert.CheckSignatureFrom(t.signer) == nil
	})
}

// addCA puts a CA for caKeyFile first.
func (g *generator) addCA(t *trust) error {
	key, err := g.key(caKeyFile)
	if err != nil {
		return err
	}
	der, err := g.selfSign(key)
	if err != nil {
		return err
	}
	g.setTrust(t, encodePEM("CERTIFICATE", der)+t.text)
	return nil
}

func (g *generator) selfSign(key crypto.Signer) ([]byte, error) {
	ca := &x509.Certificate{
		// The random part lets a client trust two CAs of clusters with the same name.
		Subject:               pkix.Name{Organization: []string{g.Settings.Cluster}, CommonName: fmt.Sprintf("OpenClaw Edge CA %.4x", random())},
		NotBefore:             g.now.Add(-clockSkew),
		NotAfter:              g.now.Add(caLifetime),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	return x509.CreateCertificate(rand.Reader, ca, ca, key.Public(), key)
}

// checkTrust objects if callers with either the previous or the new caFile would reject a node's
// certificate.
func (g *generator) checkTrust(t *trust, n node, cert *x509.Certificate) error {
	wasTrusted, isTrusted := g.before.Rings[caState].has(issuerOf(cert)), t.ring().has(issuerOf(cert))
	isReplaced := len(g.before.History[n.file(certFile)]) > 0 && g.isChanged(n.file(certFile))
	if wasTrusted == isTrusted || isTrusted && !isReplaced {
		return nil
	}
	harm := fmt.Sprintf("callers would reject the certificate of %s; add the new CA with --new-ca, give all callers %s, then pass --renew, "+
		"and then --retire-ca, and deploy each step", n.Host, caFile)
	if !t.isUnanimous {
		return fmt.Errorf("%s\nTo skip those steps, delete %s, and edit %s", harm, g.dir.path("*/"+caFile), g.dir.path(caFile))
	}
	g.warn("%s", harm)
	return nil
}
