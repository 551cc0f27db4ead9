package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/certs"
)

func TestTheFilesOfTLSAreCheckedWithLineAndColumn(t *testing.T) {
	dir, ca := t.TempDir(), certs.New(t, "ours")
	path := func(name string) string { return filepath.Join(dir, name) }
	write := func(name, text string) {
		if err := os.WriteFile(path(name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	cert, key := ca.Issue(1, time.Hour)
	_, otherKey := ca.Issue(2, time.Hour)
	late, lateKey := ca.Issue(3, -time.Minute)
	for name, text := range map[string]string{"cert": cert, "key": key, "other": otherKey, "late": late, "lateKey": lateKey, "ca": ca.PEM, "empty": ""} {
		write(name, text)
	}
	for files, want := range map[string]string{
		"cert: cert, key: key, client_ca: ca":             "",
		"cert: " + path("cert") + ", key: " + path("key"): "",
		"cert: cert, key: other":                          ":3:13: tls.cert: cannot load the certificate with the private key in " + path("other"),
		"cert: late, key: lateKey":                        ":3:13: tls.cert: " + path("late") + " expired on ",
		"cert: cert, key: key, client_ca: empty":          "tls.client_ca: " + path("empty") + " is empty; copy the file again",
		"cert: cert, key: none":                           "tls.key: no such file",
	} {
		write("edge.yaml", "\nlimits: [{name: a, capacity: 1, refill_rate: 1}]\ntls: {"+files+"}\n")
		_, _, err := config.Read(path("edge.yaml"))
		if (err == nil) != (want == "") || err != nil && (!strings.HasPrefix(err.Error(), path("edge.yaml")+":3:") || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v", files, err)
		}
	}
}
