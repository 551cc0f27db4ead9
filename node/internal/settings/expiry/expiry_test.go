package expiry

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"
	"time"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// issue returns a certificate that is valid between two days, counted from now. A name always has
// the same key.
func issue(t *testing.T, name, issuer string, from, to time.Duration) string {
	t.Helper()
	key := func(name string) ed25519.PrivateKey {
		seed := sha256.Sum256([]byte(name))
		return ed25519.NewKeyFromSeed(seed[:])
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(from * day), NotAfter: now.Add(to * day)}
	der, err := x509.CreateCertificate(nil, template, &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, key(name).Public(), key(issuer))
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

func TestNoticesFollowTheCertificatesThatCallersNeed(t *testing.T) {
	leaf, middle := issue(t, "edge", "middle", -100, 300), issue(t, "middle", "root", -900, 900)
	for _, c := range []struct {
		name, chain, clientCA, want string
		isUrgent                    bool
	}{
		{"two years, 31 days left", issue(t, "edge", "ca", -699, 31), "", "", false},
		{"two years, 29 days left", issue(t, "edge", "ca", -701, 29), "", "TLS certificate expires on 2030-01-30", false},
		{"two years, 6 days left", issue(t, "edge", "ca", -724, 6), "", "expires", true},
		{"90 days, due for renewal", issue(t, "edge", "ca", -61, 29), "", "", false},
		{"90 days, not renewed", issue(t, "edge", "ca", -76, 14), "", "expires", false},
		{"3 days, due for renewal", issue(t, "edge", "ca", -2, 1), "", "", false},
		{"expired", issue(t, "edge", "ca", -2, -1), "", "expired on", true},
		{"a short-lived issuer", leaf + issue(t, "middle", "root", 0, 1), "", `"middle"`, true},
		{"an issuer that expired long ago", leaf + issue(t, "middle", "root", -900, -200), "", `"middle" in the chain of tls.cert expired`, true},
		{"the root, out of order", leaf + issue(t, "root", "root", -900, 20) + middle, "", `"root"`, false},
		{"an issuer and its renewal", leaf + issue(t, "middle", "root", -900, -1) + middle, "", "", false},
		{"an unrelated certificate", leaf + middle + issue(t, "other", "other", -900, -1), "", "", false},
		{"an old cross-signature", leaf + middle + issue(t, "root", "old", -900, -200), "", "", false},
		{"a cross-signature beside the root", leaf + middle + issue(t, "root", "old", -900, -1) + issue(t, "root", "root", -900, 900), "", "", false},
		{"issuers that sign each other", leaf + middle + issue(t, "root", "middle", -900, 900), "", "", false},
		{"the client CA", leaf, issue(t, "ca", "ca", -900, 20), "client_ca", false},
		{"a client CA and its successor", leaf, issue(t, "ca", "ca", -900, -1) + middle, "", false},
	} {
		var got Notice
		if all := Notices(Of([][]byte{[]byte(c.chain), nil, []byte(c.clientCA)}), now); len(all) > 0 {
			got = all[0]
		}
		if !strings.Contains(got.Problem, c.want) || (got.Problem == "") != (c.want == "") || got.IsUrgent != c.isUrgent {
			t.Errorf("%s: got %+v, want %q, urgent: %v", c.name, got, c.want, c.isUrgent)
		}
	}
}
