package reload

import (
	"reflect"
	"slices"

	"github.com/openclaw/edge/node/config"
)

// NeedRestart returns the names of the settings in a file that differ from those that the node runs
// with.
func (a *Applier) NeedRestart(c *config.Config) (names []string) {
	active := startupSettings(&a.Applied)
	for name, value := range startupSettings(c) {
		if !reflect.DeepEqual(value, active[name]) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// startupSettings returns the settings that only a start applies. A reload can rotate gossip keys,
// but cannot add the first or remove the last.
func startupSettings(c *config.Config) map[string]any {
	p := &c.Persist
	return map[string]any{
		"cluster": c.Cluster, "node": c.Node, "region": c.Region,
		"trusted_proxies": c.TrustedProxies, "legacy_headers": c.LegacyHeaders, "legacy_reset": c.UnixReset, "fast_path": c.NoFastPath,

		"gossip.keys": c.GossipKeys, "gossip.encryption": c.GossipEncryption, "gossip.vote": c.NoVote,
		"gossip.lease": c.Lease, "gossip.max_extrapolation": c.MaxExtrapolation, "gossip.forget_after": c.ForgetAfter,
		"gossip.round.region": c.RoundRegion, "gossip.round.wan": c.RoundWAN,

		"persist.snapshot_every": p.SnapshotEvery, "persist.reconcile_every": p.ReconcileEvery,
		"persist.kv.backend": p.Backend, "persist.kv.account_id": p.AccountID, "persist.kv.namespace_id": p.NamespaceID,
		"persist.kv.token_env": p.TokenEnv, "persist.kv.base_url": p.BaseURL,
		"persist.redis.url": p.RedisURL, "persist.redis.cluster": p.RedisCluster, "persist.redis.password_file": p.RedisPasswordFile,
		"persist.redis.tls.ca": p.RedisCA, "persist.redis.tls.cert": p.RedisCert, "persist.redis.tls.key": p.RedisKey,

		"api.token_env": c.APITokenEnv, "api.read_token_env": c.APIReadTokenEnv, "api.require_token": c.APIRequireToken, "admin.token_env": c.AdminTokenEnv,
		"tls.cert": c.TLS.Cert, "tls.key": c.TLS.Key, "tls.client_ca": c.TLS.ClientCA,
	}
}
