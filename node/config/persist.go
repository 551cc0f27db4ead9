package config

import (
	"cmp"
	"errors"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/cloudflare"
	"github.com/openclaw/edge/persist/redis"
)

// Persist says where snapshots go.
type Persist struct {
	SnapshotEvery  time.Duration // between rounds; what the loss of all disks loses; less: more writes
	ReconcileEvery time.Duration // between looks at what the stores hold of others, and of each other's

	Backend     string // BackendLocal, BackendCloudflare or BackendNone
	AccountID   string // of Cloudflare
	NamespaceID string
	TokenEnv    string // variable that holds the API token
	Token       Secret // in its place, where there is no variable
	BaseURL     string // "": Cloudflare's

	RedisURL     Secret // "": no Redis
	RedisCluster bool

	// Paths of files; "": none. See RedisConfig.
	RedisPasswordFile, RedisCA, RedisCert, RedisKey string
}

// Backends, the first choice for snapshots. With BackendNone Redis alone is used, if there is one.
const (
	BackendLocal      = "local" // files under the data directory
	BackendCloudflare = "cloudflare"
	BackendNone       = "none"
)

func (p *Persist) APIToken() string {
	if p.Token != "" {
		return string(p.Token)
	}
	return env(p.TokenEnv)
}

func defaultPersist() Persist {
	return Persist{SnapshotEvery: 10 * time.Second, ReconcileEvery: 5 * time.Minute, Backend: BackendLocal}
}

// persist reads the section. Each mistake is named here, where its line is known; what the
// stores check themselves they check again when they are opened.
func (r *reader) persist(f *fileSchema, c *Config) {
	p := f.Persist
	if p == nil {
		return
	}
	c.Persist.SnapshotEvery = p.SnapshotEvery.or(c.Persist.SnapshotEvery)
	c.Persist.ReconcileEvery = p.ReconcileEvery.or(c.Persist.ReconcileEvery)
	if p.KV != nil {
		r.backend(p.KV, &c.Persist)
	}
	if p.Redis != nil {
		r.redis(p.Redis, &c.Persist)
	}
}

func (r *reader) backend(kv *kvSchema, c *Persist) {
	c.Backend = kv.Backend.or(BackendLocal)
	if kv.Backend.set && !kv.Backend.good {
		return
	}
	const dashboard = "copy it from the Workers KV page of the Cloudflare dashboard"
	for _, it := range []struct {
		at   at[string]
		into *string
		name string
		help string // "": it may be missing
	}{
		{kv.AccountID, &c.AccountID, "account_id", dashboard},
		{kv.NamespaceID, &c.NamespaceID, "namespace_id", dashboard},
		{kv.TokenEnv, &c.TokenEnv, "token_env", "set it to the name of the environment variable that holds the Cloudflare API token, such as `token_env: CF_API_TOKEN`"},
		{kv.BaseURL, &c.BaseURL, "base_url", ""},
	} {
		if c.Backend == BackendCloudflare {
			*it.into = it.at.or("")
			if it.help != "" && (!it.at.set || it.at.good && it.at.value == "") {
				r.fail(cmp.Or(it.at.pos, kv.position), "persist.kv.%s: missing; %s", it.name, it.help)
			}
		} else if it.at.set {
			r.fail(it.at.pos, "persist.kv.%s: applies only when persist.kv.backend is cloudflare; change the backend, or remove it", it.name)
		}
	}
	if c.Backend != BackendCloudflare {
		return
	}
	token := env(c.TokenEnv)
	switch {
	case c.TokenEnv == "" || c.AccountID == "" || c.NamespaceID == "":
		return
	case r.noSecrets:
		token = "not-known"
	case token == "":
		r.fail(kv.TokenEnv.pos, "persist.kv.token_env: this environment variable is empty or not set; set it to a Cloudflare API token with the permission \"Workers KV Storage: Edit\", and keep the token itself out of the file")
		token = "not-known"
	}
	_, err := cloudflare.New(cloudflare.Config{AccountID: c.AccountID, NamespaceID: c.NamespaceID, Token: token, BaseURL: c.BaseURL})
	switch {
	case err != nil && persist.KindOf(err) == persist.Denied:
		r.fail(kv.TokenEnv.pos, "persist.kv.token_env: %v", reason(err))
	case err != nil && kv.BaseURL.set:
		r.fail(kv.BaseURL.pos, "persist.kv: %v", reason(err))
	case err != nil:
		r.fail(kv.position, "persist.kv: %v", reason(err))
	}
}

func (r *reader) redis(section *redisSchema, c *Persist) {
	if !r.redisFiles(section, c) {
		return
	}
	switch {
	case !section.URL.set || section.URL.good && section.URL.value == "":
		r.fail(section.position, "persist.redis.url: missing; add the address of the server, such as `url: \"redis://redis.example:6379\"`")
		return
	case !section.URL.good:
		return
	case r.skips(section.URL):
		c.RedisURL = Secret(section.URL.value)
		return
	}
	address, err := expand(section.URL.value)
	if err != nil {
		r.fail(section.URL.pos, "persist.redis.url: %v", reason(err))
		return
	}
	next := *c
	next.RedisURL, next.RedisCluster = Secret(address), section.Cluster.or(false)
	cfg := redis.Config{URL: address, Cluster: next.RedisCluster}
	if !r.noSecrets {
		cfg, _ = next.RedisConfig() // redisFiles has read the files
	}
	store, err := redis.New(cfg)
	if err == nil {
		err = store.Close()
	}
	if err != nil {
		r.fail(section.URL.pos, "persist.redis.url: %v", reason(err))
		return
	}
	*c = next
}

// reason is what a store says is wrong, without the words around it.
func reason(err error) error {
	var e *persist.Error
	if errors.As(err, &e) {
		return e.Err
	}
	return err
}

// Stores are opened by the code that makes the config. Primary may be nil: nothing is persisted.
type Stores struct {
	Primary, Fallback, Disk persist.Store
	Shared                  bool // Primary is: all nodes write into it
}
