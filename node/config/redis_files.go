package config

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/openclaw/edge/persist/redis"
)

// redisFiles reads the paths of the password and the certificates into c, and reports whether the
// files are usable.
func (r *reader) redisFiles(section *redisSchema, c *Persist) bool {
	certs := cmp.Or(section.TLS, &redisTLSSchema{})
	if certs.Cert.set != certs.Key.set {
		r.fail(certs.position, "persist.redis.tls: a client certificate needs both cert and key")
		return false
	}
	for _, file := range []struct {
		at    at[string]
		name  string
		into  *string
		check func() error
	}{
		{section.PasswordFile, "password_file", &c.RedisPasswordFile, func() error { _, err := c.readRedisPassword(); return err }},
		{certs.CA, "tls.ca", &c.RedisCA, func() error { _, err := c.readRedisCA(); return err }},
		{certs.Key, "tls.key", &c.RedisKey, func() error { _, err := readCheckedPEM(c.RedisKey); return err }},
		{certs.Cert, "tls.cert", &c.RedisCert, func() error { _, err := c.readRedisCertificate(); return err }},
	} {
		if !file.at.good {
			continue
		}
		if file.at.value == "" {
			r.fail(file.at.pos, "persist.redis.%s: empty; set it to the path of a file", file.name)
			return false
		}
		*file.into = file.at.value
		if !filepath.IsAbs(file.at.value) {
			*file.into = filepath.Join(filepath.Dir(r.file), file.at.value)
		}
		if r.noSecrets {
			continue
		}
		if err := file.check(); err != nil {
			r.fail(file.at.pos, "persist.redis.%s: %v", file.name, err)
			return false
		}
	}
	return true
}

// RedisConfig returns the settings of the Redis store. It reads RedisCA now. The store reads the
// other files for each new connection.
func (p *Persist) RedisConfig() (cfg redis.Config, err error) {
	cfg = redis.Config{URL: string(p.RedisURL), Cluster: p.RedisCluster, Credentials: &redis.Credentials{}}
	if p.RedisPasswordFile != "" {
		cfg.Credentials.Password = p.readRedisPassword
	}
	if p.RedisCert != "" {
		cfg.Credentials.Certificate = p.readRedisCertificate
	}
	if p.RedisCA != "" {
		cfg.Credentials.RootCAs, err = p.readRedisCA()
	}
	return cfg, err
}

func (p *Persist) readRedisPassword() (string, error) {
	text, err := ReadFile(p.RedisPasswordFile)
	password := strings.TrimSpace(string(text))
	switch {
	case err != nil:
		return "", err
	case password == "":
		return "", fmt.Errorf("%s is empty", p.RedisPasswordFile)
	case strings.Contains(password, "\n"):
		return "", fmt.Errorf("%s has several lines; it must hold only the password", p.RedisPasswordFile)
	}
	return password, nil
}

func (p *Persist) readRedisCA() (*x509.CertPool, error) {
	text, err := readCheckedPEM(p.RedisCA)
	if err != nil {
		return nil, err
	}
	return certPool(p.RedisCA, text)
}

func (p *Persist) readRedisCertificate() (*tls.Certificate, error) {
	cert, err := readCheckedPEM(p.RedisCert)
	if err != nil {
		return nil, err
	}
	key, err := readCheckedPEM(p.RedisKey)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("%s and %s are not a certificate and its key: %w", p.RedisCert, p.RedisKey, err)
	}
	return &pair, nil
}

func readCheckedPEM(path string) ([]byte, error) {
	text, err := ReadPEM(path)
	if err != nil {
		return nil, err
	}
	return text, checkPEM(path, text)
}
