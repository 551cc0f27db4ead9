package config

import (
	"time"

	"github.com/openclaw/edge/crdt"
)

// The schema of the configuration file. cmd/openclaw-edge/README.md is its reference.
type fileSchema struct {
	Version at[uint64]    `yaml:"version"`
	Cluster at[string]    `yaml:"cluster"`
	Node    at[string]    `yaml:"node"`
	Region  at[string]    `yaml:"region"`
	Limits  []limitSchema `yaml:"limits"`

	Keys   mapping[keySchema]    `yaml:"keys"`
	Groups mapping[[]at[string]] `yaml:"groups"`
	Plans  mapping[planSchema]   `yaml:"plans"`

	Gossip struct {
		Join             []at[string]      `yaml:"join"`
		Keys             []at[string]      `yaml:"keys"`       // base64, or ${NAME} for what that variable holds
		KeysFile         at[string]        `yaml:"keys_file"`  // one key a line; as seen from the config; read again with it
		Encryption       at[string]        `yaml:"encryption"` // accept, send or require; see gossip.Encryption
		MaxExtrapolation at[time.Duration] `yaml:"max_extrapolation"`
		Lease            at[time.Duration] `yaml:"lease"`
		ForgetAfter      at[time.Duration] `yaml:"forget_after"`
		Round            struct {
			Region at[time.Duration] `yaml:"region"`
			WAN    at[time.Duration] `yaml:"wan"`
		} `yaml:"round"`
	} `yaml:"gossip"`
	Persist *struct {
		SnapshotEvery  at[time.Duration] `yaml:"snapshot_every"`
		ReconcileEvery at[time.Duration] `yaml:"reconcile_every"`
		KV             *kvSchema         `yaml:"kv"`
		Redis          *redisSchema      `yaml:"redis"`
	} `yaml:"persist"`
	TrustedProxies []at[string] `yaml:"trusted_proxies"`
	LegacyHeaders  at[bool]     `yaml:"legacy_headers"`
	Admin          struct {
		TokenEnv at[string] `yaml:"token_env"`
	} `yaml:"admin"`
	API struct {
		TokenEnv     at[string] `yaml:"token_env"`
		ReadTokenEnv at[string] `yaml:"read_token_env"`
		RequireToken at[bool]   `yaml:"require_token"`
	} `yaml:"api"`
	TLS     *tlsSchema `yaml:"tls"`
	Ratings *struct {
		position
		Limit at[string] `yaml:"limit"`
	} `yaml:"ratings"`
	Envoy *envoySchema `yaml:"envoy"`
}

type kvSchema struct {
	position
	Backend     at[string] `yaml:"backend"`
	AccountID   at[string] `yaml:"account_id"`
	NamespaceID at[string] `yaml:"namespace_id"`
	TokenEnv    at[string] `yaml:"token_env"`
	BaseURL     at[string] `yaml:"base_url"`
}

type redisSchema struct {
	position
	URL     at[string] `yaml:"url"`
	Cluster at[bool]   `yaml:"cluster"`
}

type limitSchema struct {
	position
	Name        at[string]             `yaml:"name"`
	Capacity    at[uint64]             `yaml:"capacity"`
	RefillRate  at[crdt.Rate]          `yaml:"refill_rate"`
	Key         oneOrMore[keySchema]   `yaml:"key"`
	OnPartition at[crdt.Policy]        `yaml:"on_partition"`
	Backup      *backupSchema          `yaml:"backup"`
	MaxBuckets  at[uint64]             `yaml:"max_buckets"`
	TTL         at[time.Duration]      `yaml:"ttl"`
	Shadow      at[bool]               `yaml:"shadow"`
	WarnAt      oneOrMore[at[percent]] `yaml:"warn_at"`
	Window      at[crdt.Window]        `yaml:"window"`
	Starts      at[uint64]             `yaml:"starts"`
	TimeZone    at[string]             `yaml:"time_zone"`
	InFlight    lenient[at[bool]]      `yaml:"in_flight"`
	Counts      lenient[at[string]]    `yaml:"counts"`
	SizedBy     at[string]             `yaml:"sized_by"`
	Exempt      oneOrMore[at[string]]  `yaml:"exempt"`

	inFlight bool // InFlight is true; set by reader.inFlight
}

type backupSchema struct {
	position
	Capacity   at[uint64]    `yaml:"capacity"`
	RefillRate at[crdt.Rate] `yaml:"refill_rate"`
}

func (p *position) stands(at position) { *p = at }
