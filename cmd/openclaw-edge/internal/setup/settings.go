package setup

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/config"
)

// The variables with the stores' secrets, both for init and for the nodes.
const (
	kvTokenEnv       = "CF_API_TOKEN"
	redisPasswordEnv = "REDIS_PASSWORD"
)

// Settings are chosen in the first run. In later runs, each must be zero or the same.
type Settings struct {
	Cluster     string `json:"cluster"` // default: see defaults
	MetricsPort int    `json:"metrics_port"`
	NoTLS       bool   `json:"no_tls"`
	KVAccount   string `json:"kv_account"`
	KVNamespace string `json:"kv_namespace"`
	RedisURL    string `json:"redis_url"` // without a password
}

// maxNamePrefix leaves room for the random suffix in a cluster's name.
const maxNamePrefix = 55

// defaults returns the settings of a new cluster in a directory of this name. The cluster's name gets
// a random suffix, because two clusters of the same name would merge their data in a shared store.
func defaults(dir string) Settings {
	cluster := fmt.Sprintf("%.*s-%.4x", maxNamePrefix, dir, random())
	return Settings{Cluster: cluster, MetricsPort: config.Default().MetricsPort}
}

// or fills the zero fields from other.
func (s Settings) or(other Settings) Settings {
	return Settings{
		Cluster:     cmp.Or(s.Cluster, other.Cluster),
		MetricsPort: cmp.Or(s.MetricsPort, other.MetricsPort),
		NoTLS:       s.NoTLS || other.NoTLS,
		KVAccount:   cmp.Or(s.KVAccount, other.KVAccount),
		KVNamespace: cmp.Or(s.KVNamespace, other.KVNamespace),
		RedisURL:    cmp.Or(s.RedisURL, other.RedisURL),
	}
}

func (s Settings) check() error {
	hasKV := s.KVAccount != "" || s.KVNamespace != ""
	switch {
	case !plainName.MatchString(s.Cluster):
		return fmt.Errorf("cluster name %q: pass --cluster, and %s", s.Cluster, plainNameRule)
	case s.MetricsPort < 1024 || s.MetricsPort > 65535 || slices.Contains([]int{httpPort, grpcPort, gossipPort}, s.MetricsPort):
		return fmt.Errorf("--metrics-port: use a port from 1024 to 65535 other than %d, %d and %d", httpPort, grpcPort, gossipPort)
	case hasKV && (!plainName.MatchString(s.KVAccount) || !plainName.MatchString(s.KVNamespace)):
		return errors.New("--kv-account and --kv-namespace each need an ID from the Workers KV page of the Cloudflare dashboard")
	}
	return nil
}

func (s Settings) url(n node) string {
	if s.NoTLS {
		return "http://" + n.address(httpPort)
	}
	return "https://" + n.address(httpPort)
}

// persist returns the config's section for the stores, if there are any.
func (s Settings) persist() (string, error) {
	text := "\npersist:\n"
	switch {
	case s.KVAccount == "" && s.RedisURL == "":
		return "", nil
	case s.KVAccount == "":
		text += "  kv: {backend: none}      # Redis is the primary store\n"
	case os.Getenv(kvTokenEnv) == "":
		return "", fmt.Errorf("--kv-account: export %s, a Cloudflare API token with the permission \"Workers KV Storage: Edit\"", kvTokenEnv)
	default:
		text += fmt.Sprintf("  kv:\n    backend: cloudflare\n    account_id: %q\n    namespace_id: %q\n    token_env: %s\n",
			s.KVAccount, s.KVNamespace, kvTokenEnv)
	}
	if s.RedisURL != "" {
		address, err := withPasswordReference(s.RedisURL)
		if err != nil {
			return "", err
		}
		text += fmt.Sprintf("  redis:\n    url: %q\n", address)
	}
	if _, _, err := config.Parse(configFile, []byte(fmt.Sprintf(configHead, s.Cluster)+exampleLimits+text)); err != nil {
		return "", fmt.Errorf("a node would reject these stores: %w", err)
	}
	return text, nil
}

// withPasswordReference makes a Redis URL refer to the password's variable, if that is set. Its
// errors do not repeat the URL.
func withPasswordReference(address string) (string, error) {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || strings.ContainsAny(address, "?#$") {
		return "", errors.New("--redis-url: expected redis://[USER@]HOST[:PORT][/DB], or rediss:// for TLS")
	}
	_, inURL := u.User.Password()
	inEnvironment := os.Getenv(redisPasswordEnv) != ""
	if inURL || u.User != nil && !inEnvironment {
		return "", fmt.Errorf("--redis-url: export the password as %s, and leave it out of the URL", redisPasswordEnv)
	}
	if !inEnvironment {
		return address, nil
	}
	return fmt.Sprintf("%s://%s:${%s}@%s%s", u.Scheme, u.User, redisPasswordEnv, u.Host, u.EscapedPath()), nil
}
