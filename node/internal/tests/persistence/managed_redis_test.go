package persistence

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/persist"
	store "github.com/openclaw/edge/persist/redis"
	"github.com/openclaw/edge/testnet/certs"
	"github.com/openclaw/edge/testnet/redis"
)

// secrets is a directory with a config file, and the files that it names.
type secrets struct {
	*testing.T
	dir string
}

func (s secrets) write(name, text string) string {
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.Fatal(err)
	}
	return path
}

// newSecrets writes a CA, a certificate for a server or a client, and a password.
func newSecrets(t *testing.T) secrets {
	s, authority := secrets{t, t.TempDir()}, certs.New(t, "redis")
	cert, key := authority.Issue(1, time.Hour)
	for name, text := range map[string]string{"ca.pem": authority.PEM, "cert.pem": cert, "key.pem": key, "password": "\ufefffirst\r\n", "empty": ""} {
		s.write(name, text)
	}
	return s
}

func (s secrets) read(section string) (config.Config, error) {
	c, _, err := config.Read(s.write("edge.yaml", "version: 1\nlimits: [{name: api, capacity: 1, refill_rate: 1}]\npersist:\n  redis: "+section+"\ncluster: managed\n"))
	return c, err
}

func (s secrets) open(section string) *store.Store {
	s.Helper()
	c, err := s.read(section)
	if err != nil {
		s.Fatal(err)
	}
	cfg, err := c.Persist.RedisConfig()
	if err != nil {
		s.Fatal(err)
	}
	r, err := store.New(cfg)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { _ = r.Close() })
	return r
}

// want writes a value, and checks that the error says a text, or that there is none.
func (s secrets) want(r *store.Store, says string) {
	s.Helper()
	err := r.Put(s.Context(), []persist.Value{{Key: "rating_test", Version: 1, Data: []byte("x")}})
	if (err == nil) != (says == "") || err != nil && !strings.Contains(err.Error(), says) {
		s.Errorf("the error is %v, want %q", err, says)
	}
}

func TestRedisWithAClientCertificateAndAPasswordThatChanges(t *testing.T) {
	s := newSecrets(t)
	server := redis.Start(t, redis.Options{TLS: true, Password: "first"})
	for _, args := range [][]any{
		{"CONFIG", "SET", "tls-cert-file", s.dir + "/cert.pem", "tls-key-file", s.dir + "/key.pem", "tls-ca-cert-file", s.dir + "/ca.pem"},
		{"CONFIG", "SET", "tls-auth-clients", "yes"}, // the server's own client keeps its connection
	} {
		if err := server.Do(args...); err != nil {
			t.Fatal(err)
		}
	}
	url := "{url: 'rediss://" + server.Addr + "', password_file: password"
	s.want(s.open(url+"}"), "set persist.redis.tls.ca")
	s.want(s.open(url+", tls: {ca: ca.pem}}"), "client certificate")
	r := s.open(url + ", tls: {ca: ca.pem, cert: cert.pem, key: key.pem}}")
	s.want(r, "")

	for _, args := range [][]any{{"CONFIG", "SET", "requirepass", "second"}, {"CLIENT", "KILL", "TYPE", "normal"}} {
		if err := server.Do(args...); err != nil {
			t.Fatal(err)
		}
	}
	s.want(r, "persist.redis.password_file")
	s.write("password", "")
	s.want(r, "is empty")
	s.write("password", "second\n")
	s.want(r, "")
}

func TestSentinelUsesThePasswordFile(t *testing.T) {
	s := newSecrets(t)
	sentinel := redis.StartSentinel(t, redis.Start(t, redis.Options{Password: "first"}))
	s.want(s.open("{url: 'redis://"+sentinel.Addr+"?master_name=openclaw', password_file: password}"), "")
}

func TestMistakesInRedisCredentialsNameTheirSetting(t *testing.T) {
	s := newSecrets(t)
	for section, says := range map[string]string{
		"{url: 'redis://a', password_file: missing}":               "persist.redis.password_file: ",
		"{url: 'redis://a', password_file: empty}":                 "is empty",
		"{url: 'redis://a', password_file: ca.pem}":                "several lines",
		"{url: 'redis://:secret@a', password_file: password}":      "remove one of them",
		"{url: 'redis://a', tls: {ca: ca.pem}}":                    "begin it with rediss://",
		"{url: 'rediss://a', tls: {ca: password}}":                 "persist.redis.tls.ca: ",
		"{url: 'rediss://a', tls: {ca: ''}}":                       "persist.redis.tls.ca: empty",
		"{url: 'rediss://a', tls: {cert: cert.pem}}":               "both cert and key",
		"{url: 'rediss://a', tls: {cert: ca.pem, key: key.pem}}":   "not a certificate and its key",
		"{url: 'rediss://a', tls: {cert: cert.pem, key: missing}}": "persist.redis.tls.key: ",
	} {
		if _, err := s.read(section); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: the error is %v, want %q", section, err, says)
		}
	}
}
