package production_test

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"regexp"
	"time"

	"github.com/openclaw/edge/testnet/internal/production"
)

// shortenCertificate gives one node a certificate of 14 days, with 40 hours left. That is due for a
// warning, and not yet for a page.
func (l *life) shortenCertificate() {
	load := func(name string) tls.Certificate {
		pair, err := tls.LoadX509KeyPair(name+".pem", name+".key")
		must(l.t, err)
		return pair
	}
	name := l.Dir + "/production/edge-3.example/edge"
	ca := load(l.Dir + "/production/ca")
	cert := load(name).Leaf
	cert.NotAfter = time.Now().Add(40 * time.Hour)
	cert.NotBefore = cert.NotAfter.Add(-14 * 24 * time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, cert, ca.Leaf, cert.PublicKey, ca.PrivateKey)
	must(l.t, err)
	write(l.t, name+".pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	l.deploy("openclaw-edge init production")
	l.checkCertificates()
}

// renew waits for that warning, and does what it asks for.
func (l *life) renew() {
	warning := regexp.MustCompile(`firing: [^"]*edge-3[^{}]*#openclawcertificateexpiring`)
	l.Eventually(func() error {
		if !warning.MatchString(l.Messages()) {
			return fmt.Errorf("no warning of the certificate has reached Slack: %s", l.Messages())
		}
		return nil
	})
	l.deploy(l.steps("operations/maintain.md", "Renew the certificates", 1)[0])
	l.checkCertificates()
	l.Run("openssl x509 -in production/edge-3.example/edge.pem -checkend 31536000")
}

func (l *life) replaceCA() {
	const forCallers = "give all callers the new production/ca.pem"
	var steps []string
	for _, m := range regexp.MustCompile("(?m)^\\d\\. `(--[a-z-]+)`").FindAllStringSubmatch(manual(l.t, "operations/maintain.md"), -1) {
		steps = append(steps, "openclaw-edge init production "+m[1])
	}
	l.Run("cp production/ca.pem old-ca.pem")
	l.deploy(steps[0], forCallers)
	l.callers.configure("ca.pem")
	l.deploy(steps[1])
	l.checkCertificates()
	l.deploy(steps[2], forCallers)
	l.callers.configure("ca.pem")

	l.checkDeployed("ca.pem")
	l.Run("ssh monitor.example cat /etc/prometheus/ca.pem | cmp - production/ca.pem")
	l.Run("grep -c BEGIN production/ca.pem | grep -x 1")
	for _, host := range production.Nodes {
		l.Run(fmt.Sprintf("! curl -sS --cacert old-ca.pem https://%s:8080/healthz", host), "(60)") // curl's code for an untrusted certificate
	}
}

// checkCertificates compares the certificate that each node serves with that in the directory.
func (l *life) checkCertificates() {
	l.t.Helper()
	for _, host := range production.Nodes {
		l.Run(fmt.Sprintf("openssl s_client -connect %s:8080 | openssl x509 | cmp - production/%[1]s/edge.pem", host))
	}
}
