// Package expiry says when a node's TLS files stop working, and whether that is soon.
package expiry

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"time"
)

const day = 24 * time.Hour

// Date is the end of a certificate that callers depend on.
type Date struct {
	Cert *x509.Certificate

	what     string        // names Cert in a sentence
	lifetime time.Duration // scales the notice
}

// Of returns the date of the chain, and then that of the client CA, if there is one. texts is from
// config.TLS.Read. The result is empty only if they do not load.
func Of(texts [][]byte) []Date {
	chain := parse(texts[0])
	if len(chain) == 0 {
		return nil
	}
	dates := []Date{ofChain(chain)}
	if len(texts) > 2 {
		// A bundle works until its last CA ends. The earlier ones may be left from a rotation.
		if ca := latest(parse(texts[2])); ca != nil && !ca.Equal(dates[0].Cert) {
			dates = append(dates, Date{ca, "the CA certificate in tls.client_ca", Lifetime(ca)})
		}
	}
	return dates
}

// ofChain follows the issuers from the first certificate, and returns the earliest date. It ignores
// certificates that callers do not need.
func ofChain(certs []*x509.Certificate) Date {
	leaf := certs[0]
	first := Date{leaf, "the TLS certificate", Lifetime(leaf)}
	for cert, rest := leaf, certs[1:]; !isRoot(cert); {
		issuer := latest(slices.DeleteFunc(slices.Clone(rest), func(c *x509.Certificate) bool { return !hasSigned(c, cert) }))
		if issuer == nil {
			break
		}
		if issuer.NotAfter.Before(first.Cert.NotAfter) {
			// Callers may have a newer version of a root or of a cross-signed certificate. They
			// must, if it ended before the leaf began.
			isSuperseded := (cert != leaf || isRoot(issuer)) && issuer.NotAfter.Before(leaf.NotBefore)
			if isSuperseded || hasPublicIssuer(cert) {
				break
			}
			// Nothing renews the file before the leaf is due, however short the issuer's life is.
			what := fmt.Sprintf("the CA certificate %q in the chain of tls.cert", issuer.Subject.CommonName)
			first = Date{issuer, what, max(Lifetime(issuer), Lifetime(leaf))}
		}
		cert, rest = issuer, slices.DeleteFunc(rest, issuer.Equal)
	}
	return first
}

func isRoot(c *x509.Certificate) bool { return hasSigned(c, c) }

func hasSigned(issuer, c *x509.Certificate) bool {
	return bytes.Equal(issuer.RawSubject, c.RawIssuer) && issuer.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
}

// hasPublicIssuer reports whether one of the system's roots has signed c.
func hasPublicIssuer(c *x509.Certificate) bool {
	_, err := c.Verify(x509.VerifyOptions{CurrentTime: c.NotAfter, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return err == nil
}

func latest(certs []*x509.Certificate) *x509.Certificate {
	if len(certs) == 0 {
		return nil
	}
	return slices.MaxFunc(certs, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
}

// parse skips what is not a valid certificate, as package tls does behind the first one.
func parse(text []byte) (certs []*x509.Certificate) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			certs = append(certs, c)
		}
	}
	return certs
}

// Lifetime returns for how long a certificate is valid.
func Lifetime(c *x509.Certificate) time.Duration { return c.NotAfter.Sub(c.NotBefore) }

// Notice is about a date that is near or has passed.
type Notice struct {
	Problem  string
	IsUrgent bool
}

// Notices returns what to say about dates. A certificate that is renewed at two thirds of its life
// never gets a notice.
func Notices(dates []Date, now time.Time) (notices []Notice) {
	for _, d := range dates {
		left := d.Cert.NotAfter.Sub(now)
		if left >= min(30*day, d.lifetime/6) {
			continue
		}
		format := "%s expires on %s UTC, and callers cannot connect after that"
		if left < 0 {
			format = "%s expired on %s UTC, so callers cannot connect"
		}
		notices = append(notices, Notice{fmt.Sprintf(format, d.what, d.Cert.NotAfter.UTC().Format(time.DateTime)), left < min(7*day, d.lifetime/12)})
	}
	return notices
}
