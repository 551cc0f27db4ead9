package config

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/openclaw/edge/node/internal/settings/expiry"
)

// TLS names the PEM files of HTTP, gRPC and metrics, which all go by them.
type TLS struct {
	Cert, Key string // chain and private key; "": plain text
	ClientCA  string // who may connect: clients with a certificate that it signed; "": anybody

	where map[string]string // of each file, in the config: FILE:LINE:COLUMN: field
}

// tls reads the section. Paths that are not absolute are as seen from the config file. The
// files themselves are read when a node starts: see TLS.check.
func (r *reader) tls(f *fileSchema, c *Config) {
	if f.TLS == nil {
		return
	}
	c.TLS.where = map[string]string{}
	for _, it := range []struct {
		at       at[string]
		path     string
		required bool
		into     *string
	}{
		{f.TLS.Cert, "tls.cert", true, &c.TLS.Cert},
		{f.TLS.Key, "tls.key", true, &c.TLS.Key},
		{f.TLS.ClientCA, "tls.client_ca", false, &c.TLS.ClientCA},
	} {
		switch {
		case !it.at.set && it.required:
			r.fail(cmp.Or(f.TLS.position, position{1, 1}), "%s: missing; set it to the path of a PEM file, or delete the tls section", it.path)
		case it.at.good && it.at.value == "":
			r.fail(it.at.pos, "%s: empty; set it to the path of a PEM file", it.path)
		case it.at.good:
			if *it.into = it.at.value; !filepath.IsAbs(it.at.value) {
				*it.into = filepath.Join(filepath.Dir(r.file), it.at.value)
			}
			c.TLS.where[*it.into] = r.say(it.at.pos, "%s", it.path)
		}
	}
}

var ALPN = []string{"h2", "http/1.1"}

func (f *TLS) Paths() []string {
	if f.ClientCA == "" {
		return []string{f.Cert, f.Key}
	}
	return []string{f.Cert, f.Key, f.ClientCA}
}

func (f *TLS) Read() (texts [][]byte, err error) {
	for _, path := range f.Paths() {
		text, err := ReadPEM(path)
		if err != nil {
			return nil, f.at(path, reasonOnly(err))
		}
		texts = append(texts, text)
	}
	return texts, nil
}

// ReadPEM reads a file of certificates or a key, also one whose lines were indented, or that was joined from files whose
// last line had no end. Go's decoder passes over such blocks without a word.
func ReadPEM(path string) ([]byte, error) {
	text, err := ReadFile(path)
	lines := bytes.Split(text, []byte("\n"))
	for i := range lines {
		lines[i] = bytes.TrimSpace(lines[i])
	}
	return bytes.ReplaceAll(bytes.Join(lines, []byte("\n")), []byte("----------"), []byte("-----\n-----")), err
}

// checkPEM tells whether each block of a file can be read.
func checkPEM(path string, text []byte) error {
	blocks := bytes.Count(text, []byte("-----BEGIN "))
	switch {
	case len(text) == 0:
		return fmt.Errorf("%s is empty; copy the file again", path)
	case blocks == 0:
		return fmt.Errorf("%s is not a PEM file: it has no -----BEGIN line; convert a DER certificate with `openssl x509 -inform DER -in FILE`, or a DER key with `openssl pkey -inform DER -in FILE`", path)
	}
	for i := range blocks {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			return fmt.Errorf("%s is damaged: only %d of %d PEM blocks can be decoded; copy the file again without changing its lines", path, i, blocks)
		}
	}
	return nil
}

// Authorities are the certificates in the text of the PEM file at path.
func Authorities(path string, text []byte) (*x509.CertPool, error) {
	if err := checkPEM(path, text); err != nil {
		return nil, err
	}
	return certPool(path, text)
}

func certPool(path string, text []byte) (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, errors.New("no PEM certificate in " + path)
	}
	return pool, nil
}

// check tells what is wrong with the files, and where in the config they are named.
func (f *TLS) check(now time.Time) error {
	if f.Cert == "" || f.Key == "" {
		return nil
	}
	texts, err := f.Read()
	if err == nil {
		_, _, err = f.Parse(texts, now)
	}
	return err
}

// expiryWarnings names the certificates that expire soon, and the expired ones that do not prevent a start.
func (f *TLS) expiryWarnings(now time.Time) (warnings []string) {
	if f.Cert == "" {
		return nil
	}
	texts, err := f.Read()
	if err != nil {
		return nil // check reports it
	}
	position, _, _ := strings.Cut(f.where[f.Cert], ": tls.")
	for _, notice := range expiry.Notices(expiry.Of(texts), now) {
		warnings = append(warnings, position+": warning: "+notice.Problem+"; renew it")
	}
	return warnings
}

func (f *TLS) Parse(texts [][]byte, now time.Time) (*tls.Config, *x509.Certificate, error) {
	var damaged []error
	for i, path := range f.Paths() {
		if err := checkPEM(path, texts[i]); err != nil {
			damaged = append(damaged, f.at(path, err))
		}
	}
	if damaged != nil {
		return nil, nil, errors.Join(damaged...)
	}
	pair, err := tls.X509KeyPair(texts[0], texts[1])
	if err != nil {
		return nil, nil, f.at(f.Cert, fmt.Errorf("cannot load the certificate with the private key in %s: %w", f.Key, err))
	}
	switch leaf := pair.Leaf; {
	case now.After(leaf.NotAfter):
		return nil, nil, f.at(f.Cert, fmt.Errorf("%s expired on %s; renew the certificate", f.Cert, leaf.NotAfter.UTC().Format(time.DateTime)))
	case now.Before(leaf.NotBefore):
		return nil, nil, f.at(f.Cert, fmt.Errorf("%s is not valid before %s; check the system clock", f.Cert, leaf.NotBefore.UTC().Format(time.DateTime)))
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: ALPN, Certificates: []tls.Certificate{pair}}
	if f.ClientCA != "" {
		config.ClientAuth = tls.RequireAndVerifyClientCert
		if config.ClientCAs, err = certPool(f.ClientCA, texts[2]); err != nil {
			return nil, nil, f.at(f.ClientCA, err)
		}
	}
	return config, pair.Leaf, nil
}

func (f *TLS) at(path string, err error) error {
	return fmt.Errorf("%s: %w", cmp.Or(f.where[path], "tls"), err)
}
