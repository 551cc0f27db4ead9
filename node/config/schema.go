package config

import (
	"time"

	"github.com/openclaw/edge/crdt"
)

// The structs in this file and in envoy.go declare every setting of the config file. The reader, the JSON Schema and the reference page all follow them, so a
// new setting is one field here, and the code that uses it. The tags are described in setting.go. After a change, regenerate the page:
//
//	OPENCLAW_UPDATE=1 go test ./node/config

type fileSchema struct {
	Version at[uint64] `yaml:"version" range:"1..281474976710655" apply:"cluster" doc:"Revision of the limits. The cluster applies the highest version, so increase it with every change. Required with 'gossip.join'."`
	Cluster at[string] `yaml:"cluster" default:"openclaw" apply:"restart" doc:"Name of the cluster: 1 to 64 letters, digits, '.', '_' or '-'. Nodes with different cluster names never join each other. Required with KV or Redis, where clusters of the same name merge their data. A node does not start on a data directory of another name."`
	Node    at[string] `yaml:"node" unset:"the host name" apply:"restart" doc:"Name of this node, in the same format as 'cluster'. It must be unique in the cluster and stable across restarts. '--node' overrides it."`
	Region  at[string] `yaml:"region" default:"default" apply:"restart" doc:"Region of this node, in the same format as 'cluster'. Nodes in the same region gossip more often. '--region' overrides it."`

	Level lenient[at[uint64]] `yaml:"compatibility_level" range:"2..2" apply:"reload" doc:"Has no effect, but keeps the same checks after a [rollback](../operations/upgrade.md#roll-back). The only valid value is '2'."`

	TrustedProxies []at[string] `yaml:"trusted_proxies" default:"[127.0.0.1, \"::1\"]" items:"0..4000" apply:"restart" doc:"IP addresses, CIDR ranges and [lists](#networks) of the proxies whose 'X-Forwarded-For' header is trusted. List every proxy that runs on another host and does not send the API token, or all of its clients share one bucket."`
	LegacyHeaders  at[bool]     `yaml:"legacy_headers" default:"false" apply:"restart" doc:"Also send the 'X-RateLimit-Limit', 'X-RateLimit-Remaining' and 'X-RateLimit-Reset' response headers."`
	LegacyReset    at[string]   `yaml:"legacy_reset" default:"seconds" enum:"seconds,unix" apply:"restart" doc:"Whether 'X-RateLimit-Reset' has the seconds until the reset, or its Unix time. 'unix' requires 'legacy_headers'."`
	LogDenials     at[bool]     `yaml:"log_denials" default:"false" apply:"reload" doc:"Write [who is denied](formats.md#write-denials-to-the-log) to the log: one line for each limit, key and reason, at most every 10 s."`
	FastPath       at[bool]     `yaml:"fast_path" default:"true" apply:"restart" doc:"Serve simple HTTP/1.1 requests, such as takes, checks, reservations and settlements, with the built-in HTTP parser, which needs less CPU. With 'false', Go's standard HTTP server handles every request. The responses are the same. Turn it off to rule out the parser when you debug a client or proxy."`

	Limits []limitSchema         `yaml:"limits" required:"true" items:"1..1000" apply:"cluster" doc:"The limits that the cluster enforces. Each limit needs exactly one of 'refill_rate' (a token bucket), 'window' (a quota or a sliding window) and 'in_flight' (a concurrency limit), but may omit all three if its capacity is 0 or 'unlimited'."`
	Keys   mapping[keySchema]    `yaml:"keys" apply:"cluster" doc:"Named key sources, which say where the bucket key is found in a proxied request. A name has 1 to 32 lowercase letters, digits or '_', and starts with a letter. The names 'ip', 'global', 'key', 'cost', 'cost_header', 'tokens', 'ttl' and 'used' are reserved. Each source needs exactly one of 'header', 'query', 'cookie', 'claim', 'ip', 'path', 'method', 'host' and 'global'."`
	Groups mapping[[]at[string]] `yaml:"groups" items:"1..64" apply:"cluster" doc:"Named lists of 1 to 64 limits that a request must pass together. A group name has the same format as a limit name and must differ from every limit name. There can be up to 1000 groups."`
	Plans  mapping[planSchema]   `yaml:"plans" apply:"cluster" doc:"Named plans, which replace the capacity or refill rate of limits for the customers assigned to them. A number in place of the mapping sets only the capacity. A plan cannot change a limit with 'key: global' or 'sized_by'. The plan name and the limit name can have 63 bytes together. Limits and plan entries can number 1000 together. A plan can be [removed](../guides/customers.md#remove-or-rename-a-plan) once it has no customers."`

	Discard []at[string] `yaml:"discard" apply:"reload" doc:"Limits whose usage, top-ups or accounts this edit may [discard](config-changes.md#discard-data). A name counts only if the previous file lacks it, and 'NAME@VERSION' only in that 'version'."`

	Networks mapping[networkSchema] `yaml:"networks" apply:"cluster" doc:"Named [address lists](../guides/limits.md#name-address-lists). A name has 1 to 64 letters, digits, '_' or '-', and starts with a letter. In a setting that names a list, neighboring ranges are merged before they count toward its maximum."`

	Gossip  gossipSchema   `yaml:"gossip" apply:"restart" doc:"Cluster membership and replication."`
	Persist *persistSchema `yaml:"persist" apply:"restart" doc:"Where and how often snapshots are saved."`
	API     apiSchema      `yaml:"api" apply:"restart" doc:"Authentication of API clients. Each environment variable holds one bearer token, or two separated by a comma during a rotation."`
	Admin   adminSchema    `yaml:"admin" apply:"restart" doc:"Authentication of operators."`
	TLS     *tlsSchema     `yaml:"tls" apply:"restart" doc:"TLS for the HTTP API, gRPC, the Redis protocol and metrics. Relative paths are resolved from the directory of the config file. Changing a path needs a restart, but the node reloads the files when their contents change."`
	JWT     *jwtSchema     `yaml:"jwt" apply:"reload" doc:"Which [JSON Web Tokens](jwt.md) have claims for keys and conditions. 'issuer' and 'audience' are enough for an OpenID provider. For other issuers, add 'jwks_url', 'jwks_file' or 'secret_env', in any combination, or else 'verified_by'. It is not replicated, so use the same settings on all nodes."`
	Ratings *ratingsSchema `yaml:"ratings" apply:"reload" doc:"The Rating API."`
	Envoy   *envoySchema   `yaml:"envoy" apply:"reload" doc:"Rules for Envoy's rate limit service protocol."`
	Webhook *webhookSchema `yaml:"webhook" apply:"reload" doc:"The receiver of [usage events](../guides/webhooks.md). Use the same settings on all nodes."`
}

type networkSchema struct {
	Addresses valueList  `yaml:"addresses" shorthand:"true" doc:"IP addresses, CIDR ranges and names of other lists. They can stand in place of the mapping."`
	File      at[string] `yaml:"file" doc:"Instead of 'addresses', a text file of up to 8 MiB, relative to the config file. Each line has one address or range, and '#' or ';' starts a comment. An empty list, '/0' and bits beyond a prefix are errors. Private ranges get a warning."`
}

type limitSchema struct {
	position
	Name        at[string]                          `yaml:"name" required:"true" doc:"Unique name of the limit: 1 to 64 lowercase letters, digits, '.', '_' or '-'."`
	Capacity    at[capacity]                        `yaml:"capacity" required:"true" range:"0..1000000000000" doc:"Tokens in a full bucket: the burst size, the quota per window, or the number of concurrent requests. '0' denies everything that top-ups do not pay for. 'unlimited' counts usage without a cap. With either, the default is 'window: lifetime'."`
	RefillRate  at[crdt.Rate]                       `yaml:"refill_rate" doc:"Rate at which the bucket refills. An empty bucket must fill within 50 years."`
	Window      at[crdt.Interval]                   `yaml:"window" doc:"Period after which the quota resets. A window shorter than a minute deducts any overshoot from the following windows, and allows up to 1000000 tokens per second. A 'week' starts on Monday, and 'lifetime' does not reset. Fixed-duration windows such as '5h' are aligned to 2000-01-01 00:00 UTC. '1h' means 'hour', and '24h' means 'day'."`
	Sliding     at[bool]                            `yaml:"sliding" default:"false" doc:"Makes 'window' a [sliding window](../guides/limits.md#use-a-sliding-window): at most 'capacity' tokens in any period of that length, up to 1000000 tokens per second. The window is 'second' to 'week', or a duration. Not allowed with 'time_zone', 'then', 'warn_below' or 'backup'."`
	Starts      at[uint64]                          `yaml:"starts" default:"1" range:"1..28" doc:"Day of the month on which the quota resets. Requires 'window: month'."`
	TimeZone    at[string]                          `yaml:"time_zone" default:"UTC" doc:"IANA time zone of a calendar window, such as 'Europe/Berlin'. Fixed-duration windows always use UTC."`
	Then        at[string]                          `yaml:"then" unset:"none" doc:"Name of the quota that pays the part of a cost that this one cannot. A chain has up to four quotas with the same 'key' and 'counts', and windows of at least a minute. None can have 'lockout' or 'shadow', and only the first can have 'when', 'unless' or 'exempt'. A group cannot reach a quota twice. Changing 'then' keeps all usage."`
	InFlight    lenient[at[bool]]                   `yaml:"in_flight" default:"false" doc:"Makes this a concurrency limit, which counts open reservations."`
	Key         oneOrMore[keySchema]                `yaml:"key" items:"1..3" doc:"Source of the bucket key: 'ip', 'global', a name from 'keys', or an inline source such as '{header: X-User-ID}'. A list forms a composite key and cannot include 'global'. Without 'key', callers pass the bucket key themselves, and proxy checks return 400."`
	When        lenient[oneOrMore[conditionSchema]] `yaml:"when" items:"1..32" unset:"all requests" doc:"Apply the limit only to requests that match this condition, or any condition of a list. A request must match every field of a condition, and one value of each field. If the caller does not supply an attribute, the limit applies."`
	Unless      lenient[oneOrMore[conditionSchema]] `yaml:"unless" items:"1..32" doc:"Skip the limit for requests that match this condition, or any condition of a list. The fields are those of 'when'."`
	CountWhen   lenient[countWhenSchema]            `yaml:"count_when" unset:"all requests that are allowed" doc:"Count only the requests that match this condition, each as 1, but deny all requests of a key that has no token left: a [ban](../guides/bans.md). It has the fields of 'when', and at most one of the next two. Without those, a request counts when it is allowed. Not allowed with 'then', 'strict', 'in_flight', 'counts', 'sized_by', 'backup' or 'capacity: 0'."`
	Counts      lenient[at[string]]                 `yaml:"counts" unset:"requests" doc:"Name of the unit that the limit counts, such as 'tokens' or 'usd_micros': up to 57 letters, digits, '.', '_' or '-', starting with a letter. It is case-insensitive and cannot be the name of a key or of a request parameter such as 'ttl'. Not allowed with 'in_flight'."`
	WarnAt      oneOrMore[at[percent]]              `yaml:"warn_at" items:"1..5" doc:"Usage thresholds above which responses carry a warning."`
	WarnBelow   at[uint64]                          `yaml:"warn_below" unset:"none" range:"1..1000000000000" doc:"Send the webhook event 'quota.warning' when fewer tokens than this are left. Requires a 'window' of a day or longer, or 'lifetime'. Not allowed with 'warn_at'."`
	Lockout     oneOrMore[at[time.Duration]]        `yaml:"lockout" items:"1..10" unset:"none" range:"1s..365d" doc:"After a request is denied because this limit is exhausted, deny its bucket key for this long. With a list such as '[1m, 10m, 1h]', each further lockout of a key takes the next duration, and the last one repeats, until a reset or a day without a lockout. Later denials do not extend a lockout, and a reset ends it. Not allowed with 'in_flight'."`
	Strict      at[bool]                            `yaml:"strict" default:"false" doc:"Allow no take or reservation beyond the limit, even in a simultaneous burst on several nodes. One node makes the decisions, so each request waits for a network round trip, and is denied if no majority is reachable. Not allowed with 'on_partition' or 'backup'."`
	Shadow      at[bool]                            `yaml:"shadow" default:"false" doc:"Track usage without enforcing the limit. Blocked customers are still denied."`
	Exempt      oneOrMore[at[string]]               `yaml:"exempt" items:"0..4000" doc:"IP addresses, CIDR ranges and [lists](#networks) that pass without being counted, unless they are blocked. An IPv6 address exempts its whole 'ipv6_prefix', by default a /64; 'unless' is exact. Requires a 'key' that includes the IP address. Not allowed with 'in_flight'."`
	SizedBy     at[string]                          `yaml:"sized_by" enum:"caller" doc:"Each request supplies its own capacity and refill rate, up to the values of this limit. Not allowed with 'window', 'in_flight' or 'backup'."`
	OnPartition at[crdt.Policy]                     `yaml:"on_partition" default:"quorum" enum:"quorum,share,open" doc:"Behavior in a network partition. With 'quorum', only the majority refills. With 'share', each side refills in proportion to its number of nodes. With 'open', each side refills at the full rate."`
	MaxBuckets  at[uint64]                          `yaml:"max_buckets" default:"1000000" range:"1..16000000" doc:"Maximum number of buckets in memory. Beyond it, buckets with at most one token used are evicted, also after a lower setting, and then new bucket keys share overflow buckets. Strict limits and quotas of one token deny new keys instead."`
	TTL         at[time.Duration]                   `yaml:"ttl" unset:"twice the time to fill the bucket, and at least 10 minutes" range:"1s..8760h" doc:"Idle time after which a full bucket is evicted. A quota that is in use is kept at least until its window ends."`
	Backup      *backupSchema                       `yaml:"backup" doc:"The backup bucket: a local allowance, used while a partition has stopped refilling on this node, or after 'openclaw-edge failover on'. Requests that it admits are in addition to the limit. Not allowed with 'window'."`

	inFlight bool // InFlight is true; set by reader.inFlight
}

type backupSchema struct {
	position
	Capacity   at[uint64]    `yaml:"capacity" required:"true" range:"1..1000000000000" doc:"Tokens in a full backup bucket."`
	RefillRate at[crdt.Rate] `yaml:"refill_rate" required:"true" doc:"Rate at which the backup bucket refills."`
}

// keySchema is the source of one part of a bucket key.
type keySchema struct {
	position
	Name      at[string] // ip, global, or a name under keys, instead of the fields below
	Header    at[string] `yaml:"header" doc:"One bucket per value of this request header. For the host, use 'host' instead."`
	Query     at[string] `yaml:"query" doc:"One bucket per value of this query parameter. A request that repeats it is rejected."`
	Cookie    at[string] `yaml:"cookie" doc:"One bucket per value of this cookie. A request that repeats it counts for each value, and is rejected if it has more than four."`
	Claim     at[string] `yaml:"claim" doc:"One bucket per value of this claim of the request's token. A name that starts with '/' is a JSON Pointer. Requires 'jwt'."`
	Lowercase at[bool]   `yaml:"lowercase" default:"false" doc:"Convert the value to lower case, before any hashing, so that all spellings share a bucket."`
	Hash      at[bool]   `yaml:"hash" default:"false" doc:"Keep only a hash of the value. Use it for credentials, because bucket keys are replicated, stored and displayed. It must be stated if the name [looks like a credential](request-matching.md#credentials). Requires 'header', 'query', 'cookie' or 'claim'."`
	IP        at[bool]   `yaml:"ip" default:"false" doc:"One bucket per client IP address."`
	Prefix    at[uint64] `yaml:"ipv6_prefix" default:"64" range:"16..128" doc:"Length of the IPv6 prefix that counts as one client. Requires 'ip'."`
	Prefix4   at[uint64] `yaml:"ipv4_prefix" default:"32" range:"8..32" doc:"Length of the IPv4 prefix that counts as one client. Requires 'ip', and a name under 'keys'."`
	Path      at[uint64] `yaml:"path" range:"1..16" doc:"One bucket per URL path prefix of this many segments."`
	Method    at[bool]   `yaml:"method" default:"false" doc:"One bucket per HTTP method."`
	Host      at[bool]   `yaml:"host" default:"false" doc:"One bucket per host, ignoring case, the port and a trailing dot. A request without a valid host is rejected."`
	Global    at[bool]   `yaml:"global" default:"false" doc:"One bucket for all requests."`
}

func (k *keySchema) word() *at[string] { return &k.Name }

// planSchema has the entries of a plan, by the name of the limit.
type planSchema = mapping[lenient[planNumbers]]

// planNumbers is one entry of a plan: {capacity: 600, refill_rate: 600/m}, or the capacity alone.
type planNumbers struct {
	position
	Capacity   at[capacity]  `yaml:"capacity" shorthand:"true" unset:"that of the limit" range:"0..1000000000000" doc:"Capacity for customers on this plan."`
	RefillRate at[crdt.Rate] `yaml:"refill_rate" unset:"that of the limit" doc:"Refill rate for customers on this plan. The limit must have a 'refill_rate'."`
}

type gossipSchema struct {
	Join             []at[string]      `yaml:"join" apply:"reload" doc:"Gossip addresses of other nodes, as 'HOST:PORT'. List every node: one is enough to join, but strict limits rely on the full list."`
	Voters           at[uint64]        `yaml:"voters" apply:"reload" unset:"the length of a join list of 3 or more" range:"1..100" doc:"Number of voting nodes that the cluster is meant to have, in all regions together. From 3 on, a node that stops keeps its vote unless that many others keep running. New nodes start no cluster until more than half of that number have met. Lower it before you remove nodes. A voter whose join list has one or two addresses requires it."`
	Keys             []at[string]      `yaml:"keys" apply:"reload" doc:"Gossip encryption keys from 'openclaw-edge keygen', each in base64 or as '${NAME}' to read an environment variable. The first key encrypts, and all keys decrypt. Adding the first key or removing the last one needs a restart."`
	KeysFile         at[string]        `yaml:"keys_file" apply:"reload" doc:"File with one gossip key per line, relative to the config file. Its keys follow those in 'gossip.keys'."`
	Encryption       at[string]        `yaml:"encryption" default:"require" enum:"accept,send,require" doc:"Stage of enabling encryption in a running cluster. 'accept' sends plaintext and 'send' sends encrypted messages, while both accept either. 'require' accepts only encrypted messages. Applies only if there is a gossip key."`
	Lease            at[time.Duration] `yaml:"lease" default:"3s" range:"100ms..5m" doc:"Failure-detection timeout: a peer that is silent for this long is unreachable. It must be at least 'max_extrapolation' and twice the longer gossip interval."`
	MaxExtrapolation at[time.Duration] `yaml:"max_extrapolation" default:"600ms" range:"10ms..10s" doc:"How long a peer can be silent before refilling slows down. A higher value tolerates more jitter but admits more requests at the start of a partition."`
	ForgetAfter      at[time.Duration] `yaml:"forget_after" unset:"never" range:"10s..8760h" doc:"Time after which the majority removes an unreachable node from the cluster. If the node returns within 35 days, it rejoins with its data. With 'gossip.voters', only a node that has lost its vote is removed."`
	Vote             at[bool]          `yaml:"vote" default:"true" doc:"Whether this node counts for the majority. Set it to 'false' on short-lived nodes in a cluster of permanent ones. Such a node is never the leader of strict limits, and is removed automatically after it dies."`
	Round            struct {
		Region at[time.Duration] `yaml:"region" default:"50ms" range:"1ms..10s" doc:"Gossip interval for peers in the same region."`
		WAN    at[time.Duration] `yaml:"wan" default:"200ms" range:"1ms..10s" doc:"Gossip interval for peers in other regions."`
	} `yaml:"round" doc:"Gossip intervals. Shorter intervals replicate usage sooner and send more packets."`
}

type persistSchema struct {
	SnapshotEvery  at[time.Duration] `yaml:"snapshot_every" default:"10s" range:"1s..1h" doc:"Interval between snapshots. If all nodes lose their disks, changes since the last snapshot are lost."`
	ReconcileEvery at[time.Duration] `yaml:"reconcile_every" default:"5m" range:"1s..24h" doc:"Interval at which stored data left by other nodes and earlier runs is merged."`
	KV             *kvSchema         `yaml:"kv" doc:"The primary snapshot store. The settings other than 'backend' are allowed only with 'backend: cloudflare'."`
	Redis          *redisSchema      `yaml:"redis" doc:"Redis as the fallback store when the primary store fails, or as the primary store with 'backend: none'."`
}

type kvSchema struct {
	position
	Backend     at[string] `yaml:"backend" default:"local" enum:"local,cloudflare,none" doc:"'local' uses the data directory, 'cloudflare' uses Workers KV, and 'none' uses Redis if it is set, and otherwise saves no snapshots."`
	AccountID   at[string] `yaml:"account_id" doc:"Cloudflare account ID. Required for Workers KV."`
	NamespaceID at[string] `yaml:"namespace_id" doc:"Workers KV namespace ID. Use one namespace per cluster. Required for Workers KV."`
	TokenEnv    at[string] `yaml:"token_env" doc:"Environment variable that holds a Cloudflare API token with the permission Workers KV Storage: Edit. Required for Workers KV."`
	BaseURL     at[string] `yaml:"base_url" unset:"the Cloudflare API" doc:"Base URL of the Cloudflare API, for access through a proxy. It includes the path, as in https://proxy.example/client/v4."`
}

type redisSchema struct {
	position
	URL     at[string] `yaml:"url" required:"true" doc:"'redis://[[USER]:PASSWORD@]HOST[:PORT][/DB]', 'rediss://' for TLS, or 'unix:///PATH'. Add '?master_name=NAME' for Sentinel. '${NAME}' inserts an environment variable, which is URL-escaped unless it is the whole value."`
	Cluster at[bool]   `yaml:"cluster" default:"false" doc:"Connect to a Redis Cluster."`

	PasswordFile at[string]      `yaml:"password_file" doc:"File with the password or token, relative to the config file. It is read for each new connection. Leave the password out of 'url'."`
	TLS          *redisTLSSchema `yaml:"tls" doc:"Certificates for a 'rediss://' URL."`
}

type redisTLSSchema struct {
	position
	CA   at[string] `yaml:"ca" doc:"PEM file with the CA certificates that sign the server's certificate. Without it, the system's are used."`
	Cert at[string] `yaml:"cert" doc:"PEM file with the client's certificate chain, for a server that requires one. It is read for each new connection."`
	Key  at[string] `yaml:"key" doc:"PEM file with the private key of 'cert'."`
}

type apiSchema struct {
	TokenEnv     at[string] `yaml:"token_env" doc:"Environment variable that holds the API token. It protects the endpoints under '/v1/' other than takes, checks and those that need the operator token."`
	ReadTokenEnv at[string] `yaml:"read_token_env" doc:"Environment variable that holds a read-only token, which is valid for the 'GET' requests that the API token protects."`
	RequireToken at[bool]   `yaml:"require_token" unset:"false on loopback" doc:"Whether takes and checks need the API token too. 'true' requires 'api.token_env'. A node with a listener that is not on loopback starts only with this setting, or with 'tls.client_ca'."`
}

type adminSchema struct {
	TokenEnv at[string] `yaml:"token_env" doc:"Environment variable that holds an operator token. It is valid in addition to the token in the file 'operator.token' in the data directory."`
}

type webhookSchema struct {
	position
	URL       at[string] `yaml:"url" required:"true" doc:"HTTP or HTTPS URL that events are posted to. Redirects are not followed. '${NAME}' inserts an environment variable, which is URL-escaped unless it is the whole value."`
	SecretEnv at[string] `yaml:"secret_env" required:"true" doc:"Environment variable that holds the signing secret: 'whsec_' followed by 24 to 64 bytes in base64. During a rotation, it holds two secrets separated by a comma."`
	MaxRate   at[uint64] `yaml:"max_rate" default:"100" range:"1..5000" doc:"Maximum number of requests per second from each node."`
}

type jwtSchema struct {
	position
	KeysURL     at[string]            `yaml:"jwks_url" doc:"URL of the issuer's JSON Web Key Set. It needs HTTPS, except on loopback, and requires 'issuer'. '${NAME}' inserts an environment variable."`
	KeysFile    at[string]            `yaml:"jwks_file" doc:"File with a JSON Web Key Set, relative to the config file."`
	SecretEnv   at[string]            `yaml:"secret_env" doc:"Environment variable that holds an HMAC secret of at least 32 bytes, or two separated by a comma during a rotation. White space around each is ignored."`
	Issuer      oneOrMore[at[string]] `yaml:"issuer" unset:"any" doc:"Accepted values of the claim 'iss', in which '{tenantid}' stands for the claim 'tid'. Without another source of keys, those of each issuer are found by OpenID discovery."`
	Audience    oneOrMore[at[string]] `yaml:"audience" unset:"any" doc:"Accepted values of the claim 'aud'. With discovery or 'jwks_url', either this or 'any_audience' is required."`
	AnyAudience at[bool]              `yaml:"any_audience" default:"false" doc:"Accept tokens with any 'aud' or none, including those that the issuer signs for other applications. Not allowed with 'audience'."`
	Header      at[string]            `yaml:"header" unset:"'Authorization'" doc:"Request header that has the token."`
	Cookie      at[string]            `yaml:"cookie" doc:"Cookie that has the token, instead of a header."`
	VerifiedBy  at[string]            `yaml:"verified_by" enum:"gateway" doc:"Skip the signature, because a gateway in front has verified it. Not allowed with keys."`
}

type tlsSchema struct {
	position
	Cert     at[string] `yaml:"cert" required:"true" doc:"PEM file with the certificate chain."`
	Key      at[string] `yaml:"key" required:"true" doc:"PEM file with the private key."`
	ClientCA at[string] `yaml:"client_ca" doc:"PEM file with CA certificates. If set, clients must present a certificate signed by one of them (mutual TLS)."`
}

type ratingsSchema struct {
	position
	Limit at[string] `yaml:"limit" required:"true" doc:"Name of the limit or group that each vote consumes a token from. Without the 'ratings' section, votes use the limit 'per-user'."`
}

func (p *position) stands(at position) { *p = at }
