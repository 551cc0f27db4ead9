package release_test

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// init finds the lists of nodes in a directory's files by their exact text, so it must still
// recognize what a release has written.
func TestInitUpdatesTheDirectoryOfARelease(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	binary, dir := process.Binary(t), t.TempDir()
	if err := extract(fixture{release: tenthRelease}.path("init.tar.gz"), dir); err != nil {
		t.Fatal(err)
	}
	// The fixture has no keys or certificates, so they come from a new directory.
	keys := t.TempDir()
	run(t, keys, binary, "init", ".", "eu=edge-1.example", "--cluster", "fixture")
	for _, name := range []string{"ca.key", "ca.pem", "edge-1.example/gossip.key"} {
		writeFile(t, filepath.Join(dir, name), readFile(t, filepath.Join(keys, name)))
	}
	run(t, dir, binary, "init", ".")
	for _, name := range []string{"rules/cluster.yml", "rules/data.yml", "templates/openclaw.tmpl", "grafana/openclaw-edge.json"} {
		if readFile(t, filepath.Join(dir, "monitoring", name)) != readFile(t, filepath.Join(keys, "monitoring", name)) {
			t.Errorf("%s is still that of the release", name)
		}
	}

	config := filepath.Join(dir, "edge-2.example/edge.yaml")
	writeFile(t, config, strings.Replace(readFile(t, config), "version: 2 ", "version: 3 ", 1))
	writeFile(t, filepath.Join(dir, "edge-2.example/crawlers.txt"), "198.51.100.0/24\n")
	run(t, dir, binary, "init", ".", "--renew", "sa=edge-4.example")
	run(t, dir, binary, "check", "--strict", "edge-4.example/edge.yaml")
	for _, want := range []struct{ file, text string }{
		{"edge-1.example/edge.yaml", "version: 3 "},
		{"edge-1.example/edge.yaml", "edge-4.example:7946"},
		{"edge-1.example/crawlers.txt", "198.51.100.0/24"},
		{"edge-4.example/crawlers.txt", "198.51.100.0/24"},
		{"edge-4.example/environment", "OPENCLAW_API_TOKEN=api-token-of-the-fixture"},
		{"client.env", "edge-4.example"},
		{"monitoring/prometheus.yml", "edge-4.example"},
		{"monitoring/alertmanager.yml", "edge-4.example"},
	} {
		if !strings.Contains(readFile(t, filepath.Join(dir, want.file)), want.text) {
			t.Errorf("%s lacks %q", want.file, want.text)
		}
	}
}

// A directory of 270fc67 also names a monitoring machine, and a removed node that deploy.sh has yet
// to stop.
func TestInitKeepsTheMachinesOfARelease(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	binary := process.Binary(t)
	dir := filepath.Join(fixture{release: twelfthRelease}.unpack(t, "init-deploying"), "fixture")
	// The fixture has no private keys, so the CA comes from a new directory.
	keys := t.TempDir()
	run(t, keys, binary, "init", ".", "eu=edge-1.example", "--cluster", "fixture")
	for _, name := range []string{"ca.key", "ca.pem"} {
		writeFile(t, filepath.Join(dir, name), readFile(t, filepath.Join(keys, name)))
	}
	run(t, dir, binary, "init", ".", "sa=edge-4.example")
	run(t, dir, binary, "check", "--strict", "edge-4.example/edge.yaml")
	for _, host := range []string{"monitor.example", "retired.example", "edge-4.example"} {
		if !strings.Contains(readFile(t, filepath.Join(dir, "deploy.sh")), host) {
			t.Errorf("deploy.sh lacks %s", host)
		}
	}
}

// init records the step that each rotation has reached, so it must continue from the record of a
// release. That record has digests of private keys, which do not belong in testdata, so the
// release's own program writes the directory.
func TestInitFinishesTheRotationsOfARelease(t *testing.T) {
	before, today := released.Binary(t, released.Last), process.Binary(t)
	t.Parallel()
	dir := t.TempDir()
	read := func(name string) string { return readFile(t, filepath.Join(dir, name)) }
	write := func(name, text string) { writeFile(t, filepath.Join(dir, name), text) }
	const (
		keyFile  = "edge-1.example/gossip.key"
		envFile  = "edge-1.example/environment"
		ruleFile = "monitoring/rules/buckets.yml"
		newKey   = process.GossipKey + "\n"
		newToken = "the-new-api-token-of-the-fixture"
	)
	apiToken := regexp.MustCompile(`(?m)^OPENCLAW_API_TOKEN=.*`)

	run(t, dir, before, "init", ".", "eu=edge-1.example", "us=edge-2.example", "ap=edge-3.example", "--cluster", "fixture", "--cert-name", "limits.example")
	oldKey, oldCA := read(keyFile), read("ca.pem")
	write(keyFile, oldKey+newKey)
	write(envFile, apiToken.ReplaceAllString(read(envFile), "$0,"+newToken))
	write(ruleFile, "# Edited.\n"+read(ruleFile))
	run(t, dir, before, "init", ".", "--new-ca")

	write(keyFile, newKey)
	if out, err := exec.CommandContext(t.Context(), today, "init", dir).CombinedOutput(); err == nil || !strings.Contains(string(out), "gossip.key") {
		t.Errorf("init does not refuse a skipped step: %v\n%s", err, out)
	}
	write(keyFile, newKey+oldKey)
	write(envFile, apiToken.ReplaceAllString(read(envFile), "OPENCLAW_API_TOKEN="+newToken))
	run(t, dir, today, "init", ".", "--renew")
	write(keyFile, newKey)
	run(t, dir, today, "init", ".", "--retire-ca")
	run(t, dir, today, "init", ".", "sa=edge-4.example")

	for _, host := range []string{"edge-1.example", "edge-2.example", "edge-3.example", "edge-4.example"} {
		if read(host+"/gossip.key") != newKey {
			t.Errorf("%s does not have only the new gossip key", host)
		}
		if apiToken.FindString(read(host+"/environment")) != "OPENCLAW_API_TOKEN="+newToken {
			t.Errorf("%s does not have only the new token", host)
		}
		if strings.Contains(read(host+"/ca.pem"), oldCA) {
			t.Errorf("%s still trusts the old CA", host)
		}
		if err := verifyCertificate(read(host+"/edge.pem"), read(host+"/ca.pem"), "limits.example"); err != nil {
			t.Errorf("%s: %v", host, err)
		}
	}
	if !strings.HasPrefix(read(ruleFile), "# Edited.") {
		t.Errorf("%s has lost its edit", ruleFile)
	}
}

// verifyCertificate checks that a certificate is valid for a name, and signed by a CA. Both are in PEM.
func verifyCertificate(certificate, ca, name string) error {
	block, _ := pem.Decode([]byte(certificate))
	if block == nil {
		return errors.New("no certificate")
	}
	parsed, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca))
	_, err = parsed.Verify(x509.VerifyOptions{Roots: roots, DNSName: name})
	return err
}
