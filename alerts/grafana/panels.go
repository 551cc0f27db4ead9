package main

// panel is one picture: what it shows, and how large.
type panel struct {
	kind, title   string // kind: timeseries, stat or heatmap
	says          string // what to read from it
	unit          string // Grafana's name
	width, height int
	from0         bool     // the axis begins at 0
	bad           *float64 // red from here on
	badBelow      bool     // red below it instead
	queries       []query
}

type query struct {
	expr, legend string
	wanted       bool // drawn as a dashed line: what it should be
}

// onNode keeps the chosen nodes, and names them.
func onNode(expr string) string {
	return "(" + expr + `) * on (job, instance) group_left (node, region) openclaw:node:info_with_namespace{job="$job",region=~"$region",node=~"$node"}`
}

func storeLatency(store string) string {
	return `sum by (le) (` + onNode(`rate(openclaw_store_operation_duration_seconds_bucket{job="$job",store="`+store+`"}[$__rate_interval])`) + `)`
}

func from(v float64) *float64 { return &v }

var panels = []panel{
	{kind: "timeseries", title: "Refill of all limits", unit: "percentunit", width: 12, height: 10, from0: true,
		says:    "Effective refill rate as a share of the configured one, for each limit on the slowest node of each region. A partition shows here first.",
		queries: []query{{expr: `min by (region, bucket) (openclaw:bucket:refill_ratio{job="$job",region=~"$region",node=~"$node"})`, legend: "{{region}} {{bucket}}"}}},
	{kind: "timeseries", title: "Effective and configured refill rate: $bucket", unit: "short", width: 12, height: 10, from0: true,
		says: "Effective refill rate on each node, in tokens per second. The dashed line is the configured rate. A node below it is partitioned, or its refill has stopped.",
		queries: []query{
			{expr: onNode(`openclaw_token_bucket_refill_rate{job="$job",bucket="$bucket"}`), legend: "{{node}}"},
			{expr: `max(openclaw_token_bucket_config_refill_rate{job="$job",bucket="$bucket"})`, legend: "configured", wanted: true},
		}},

	{kind: "stat", title: "Nodes up", unit: "short", width: 4, height: 4, bad: from(1), badBelow: true,
		says:    "Nodes that were scraped successfully in the last minute.",
		queries: []query{{expr: `openclaw:job:nodes_up{job="$job"}`}}},
	{kind: "stat", title: "Unreachable members", unit: "short", width: 4, height: 4, bad: from(1),
		says:    "Highest number of unreachable members that any node reports.",
		queries: []query{{expr: `max(openclaw_cluster_members{job="$job",state="unreachable"})`}}},
	{kind: "stat", title: "Partition groups", unit: "short", width: 4, height: 4, bad: from(2),
		says:    "Number of groups of nodes that can reach each other. More than 1 means a partition. Requires the exporter.",
		queries: []query{{expr: `max(openclaw_exporter_split_groups)`}}},
	{kind: "stat", title: "Denied", unit: "percentunit", width: 4, height: 4, bad: from(0.05),
		says:    "Percentage of requests that were denied in the last three minutes, including waits that got no turn.",
		queries: []query{{expr: `sum(openclaw:node:caller_denial_rate{job="$job"}) / sum(openclaw:node:caller_request_rate{job="$job"})`}}},
	{kind: "stat", title: "Oldest snapshot", unit: "s", width: 4, height: 4, bad: from(60),
		says:    "Age of the last complete snapshot on the node that is furthest behind. If all nodes crash, later changes may be lost.",
		queries: []query{{expr: `time() - min(openclaw_snapshot_last_success_timestamp_seconds{job="$job"} > 0)`}}},
	{kind: "stat", title: "Nodes on Redis fallback", unit: "short", width: 4, height: 4, bad: from(1),
		says:    "Nodes that write snapshots to Redis because writes to KV fail.",
		queries: []query{{expr: `sum(openclaw_store_fallback_active{job="$job"})`}}},

	{kind: "timeseries", title: "Refill speed by policy", unit: "percentunit", width: 12, height: 8, from0: true,
		says:    "Refill speed on each node by on_partition policy. If only quorum is 0, the node is in a minority. If all are 0, refill is paused or the process is stuck.",
		queries: []query{{expr: onNode(`openclaw_cluster_refill_speed{job="$job"}`), legend: "{{node}} {{policy}}"}}},
	{kind: "timeseries", title: "Reachable members", unit: "short", width: 12, height: 8, from0: true,
		says: "Members that each node can reach, including itself. The dashed line is the cluster size.",
		queries: []query{
			{expr: onNode(`openclaw_cluster_members{job="$job",state="alive"}`), legend: "{{node}}"},
			{expr: `max(openclaw_cluster_expected_members{job="$job"})`, legend: "expected", wanted: true},
		}},

	{kind: "timeseries", title: "Decisions: $bucket", unit: "reqps", width: 12, height: 8, from0: true,
		says:    "Rate limit decisions per second on the selected nodes, by result.",
		queries: []query{{expr: `sum by (result) (` + onNode(`rate(openclaw_token_bucket_takes_total{job="$job",bucket="$bucket"}[$__rate_interval])`) + `)`, legend: "{{result}}"}}},
	{kind: "timeseries", title: "Denied requests", unit: "percentunit", width: 12, height: 8, from0: true,
		says: "Percentage of takes, checks, reservations and waits that each node denied, through HTTP, Envoy and Redis. The dashed line is the alert threshold.",
		queries: []query{
			{expr: onNode(`(openclaw:node:caller_denial_rate{job="$job"} / openclaw:node:caller_request_rate{job="$job"})`), legend: "{{node}}"},
			{expr: `vector(0.05)`, legend: "alert threshold", wanted: true},
		}},

	{kind: "timeseries", title: "Denials by limit and reason", unit: "reqps", width: 12, height: 8, from0: true,
		says:    "Requests per second that the selected nodes denied, including waits that got no turn. Run openclaw-edge denials to see whose they are.",
		queries: []query{{expr: `sum by (bucket, reason) (` + onNode(`openclaw:bucket:denial_rate{job="$job"}`) + `) > 0`, legend: "{{bucket}} {{reason}}"}}},
	{kind: "timeseries", title: "Envoy requests that match no rule", unit: "reqps", width: 12, height: 8, from0: true,
		says: "Envoy requests that were allowed because none of their descriptors matches a rule. If they reach the dashed line, nothing is limited.",
		queries: []query{
			{expr: `sum(` + onNode(`rate(openclaw_envoy_unlimited_requests_total{job="$job",reason="no_rule"}[$__rate_interval])`) + `)`, legend: "no rule"},
			{expr: `sum(` + onNode(`rate(openclaw_envoy_requests_total{job="$job"}[$__rate_interval])`) + `)`, legend: "all requests", wanted: true},
		}},

	{kind: "timeseries", title: "Buckets: $bucket", unit: "short", width: 8, height: 8, from0: true,
		says: "Buckets in use (not full) and empty buckets (less than one token) on each node. A strict limit denies new keys at the dashed line.",
		queries: []query{
			{expr: onNode(`openclaw_token_bucket_live_keys{job="$job",bucket="$bucket"}`), legend: "{{node}} in use"},
			{expr: onNode(`openclaw_token_bucket_dry_keys{job="$job",bucket="$bucket"}`), legend: "{{node}} empty"},
			{expr: `max(openclaw_strict_max_buckets{job="$job",bucket="$bucket"})`, legend: "max_buckets", wanted: true},
		}},
	{kind: "timeseries", title: "Tokens left: $bucket", unit: "short", width: 8, height: 8, from0: true,
		says:    "Sum of the whole tokens left in all buckets that are not full. Equals the capacity if every bucket is full. Includes the rest of a spending chain.",
		queries: []query{{expr: onNode(`openclaw_token_bucket_spendable_tokens{job="$job",bucket="$bucket"}`), legend: "{{node}}"}}},
	{kind: "timeseries", title: "Debt: $bucket", unit: "short", width: 8, height: 8, from0: true,
		says:    "Tokens admitted beyond the limit that refill has not yet repaid.",
		queries: []query{{expr: onNode(`openclaw_token_bucket_debt_tokens{job="$job",bucket="$bucket"}`), legend: "{{node}}"}}},

	{kind: "timeseries", title: "Reserved tokens: $bucket", unit: "short", width: 12, height: 8, from0: true,
		says:    "Tokens held by open reservations, as seen by each node. For a concurrency limit, the number of requests in flight.",
		queries: []query{{expr: onNode(`openclaw_reservations_open_tokens{job="$job",bucket="$bucket"}`), legend: "{{node}}"}}},
	{kind: "timeseries", title: "Exhausted quotas", unit: "short", width: 12, height: 8, from0: true,
		says: "Customers who have used up each quota, and the rest of its spending chain. They may be idle; any request of theirs would be denied.",
		queries: []query{{expr: `max by (bucket) (openclaw_token_bucket_exhausted_keys{job="$job"} unless on (job, instance, bucket) openclaw_token_bucket_config_refill_rate)`,
			legend: "{{bucket}}"}}},
	{kind: "timeseries", title: "Shadow denials", unit: "reqps", width: 12, height: 8, from0: true,
		says:    "Requests per second that limits in shadow mode would have denied.",
		queries: []query{{expr: `sum by (bucket) (rate(openclaw_token_bucket_takes_total{job="$job",result="shadow"}[$__rate_interval])) > 0`, legend: "{{bucket}}"}}},

	{kind: "timeseries", title: "Waiters", unit: "short", width: 12, height: 8, from0: true,
		says:    "Callers that are waiting in the queues of each limit.",
		queries: []query{{expr: `sum by (bucket) (` + onNode(`openclaw_waiters{job="$job"}`) + `)`, legend: "{{bucket}}"}}},
	{kind: "timeseries", title: "Wait time: $bucket", unit: "s", width: 12, height: 8, from0: true,
		says: "95th percentile of the time in a queue, by outcome. Empty if nobody waits.",
		queries: []query{{expr: `histogram_quantile(0.95, sum by (le, outcome) (` + onNode(`rate(openclaw_wait_duration_seconds_bucket{job="$job",bucket="$bucket"}[$__rate_interval])`) + `))`,
			legend: "{{outcome}}"}}},

	{kind: "timeseries", title: "Strict limits: operations", unit: "reqps", width: 8, height: 8, from0: true,
		says:    "Operations on strict limits per second, by result. Undecided requests were denied because no leader confirmed them. Empty without strict limits.",
		queries: []query{{expr: `sum by (result) (` + onNode(`rate(openclaw_strict_request_duration_seconds_count{job="$job"}[$__rate_interval])`) + `)`, legend: "{{result}}"}}},
	{kind: "timeseries", title: "Strict limits: latency", unit: "s", width: 8, height: 8, from0: true,
		says: "99th percentile of the time that each node waits for the leader's decision.",
		queries: []query{{expr: onNode(`histogram_quantile(0.99, rate(openclaw_strict_request_duration_seconds_bucket{job="$job",result="decided"}[$__rate_interval]))`),
			legend: "{{node}}"}}},
	{kind: "timeseries", title: "Strict limits: disk syncs", unit: "s", width: 8, height: 8, from0: true,
		says: "99th percentile of the time that each voter needs to sync its log.",
		queries: []query{{expr: onNode(`histogram_quantile(0.99, rate(openclaw_strict_sync_duration_seconds_bucket{job="$job"}[$__rate_interval]))`),
			legend: "{{node}}"}}},

	{kind: "timeseries", title: "Replication lag", unit: "s", width: 12, height: 8, from0: true,
		says:    "Age of the oldest change that a peer has not acknowledged.",
		queries: []query{{expr: onNode(`openclaw_replication_lag_seconds{job="$job"}`), legend: "{{node}} to {{peer}}"}}},
	{kind: "timeseries", title: "Gossip traffic", unit: "Bps", width: 6, height: 8, from0: true,
		says:    "Gossip bytes per second, by node and direction.",
		queries: []query{{expr: onNode(`rate(openclaw_gossip_bytes_total{job="$job"}[$__rate_interval])`), legend: "{{node}} {{direction}}"}}},
	{kind: "timeseries", title: "Dropped gossip frames", unit: "short", width: 6, height: 8, from0: true,
		says:    "Gossip frames dropped per second, by node and reason. A few are normal after a restart.",
		queries: []query{{expr: onNode(`rate(openclaw_gossip_frames_dropped_total{job="$job"}[$__rate_interval]) > 0`), legend: "{{node}} {{reason}}"}}},

	{kind: "heatmap", title: "KV latency", unit: "s", width: 6, height: 8,
		says:    "Latency of KV operations on the selected nodes. The local backend also appears here.",
		queries: []query{{expr: storeLatency("kv"), legend: "{{le}}"}}},
	{kind: "heatmap", title: "Redis latency", unit: "s", width: 6, height: 8,
		says:    "Latency of Redis operations on the selected nodes.",
		queries: []query{{expr: storeLatency("redis"), legend: "{{le}}"}}},
	{kind: "timeseries", title: "Store errors", unit: "short", width: 12, height: 8, from0: true,
		says:    "Failed store operations per second, by store and result.",
		queries: []query{{expr: `sum by (store, result) (` + onNode(`rate(openclaw_store_operations_total{job="$job",result!="ok"}[$__rate_interval])`) + `) > 0`, legend: "{{store}} {{result}}"}}},
	{kind: "timeseries", title: "Bytes written to stores", unit: "Bps", width: 12, height: 8, from0: true,
		says:    "Snapshot bytes per second that the selected nodes write to each store. Uploads to KV are base64-encoded, so they are a third larger.",
		queries: []query{{expr: `sum by (store) (` + onNode(`rate(openclaw_store_written_bytes_total{job="$job"}[$__rate_interval])`) + `)`, legend: "{{store}}"}}},
	{kind: "timeseries", title: "KV writes and deletes per minute", unit: "short", width: 12, height: 8, from0: true,
		says: "Values that the selected nodes write to or delete from KV per minute. Cloudflare bills each one. The local backend also appears here, but costs nothing.",
		queries: []query{{expr: `60 * sum(` + onNode(`rate(openclaw_store_written_values_total{job="$job",store="kv"}[$__rate_interval]) + `+
			`rate(openclaw_store_deleted_values_total{job="$job",store="kv"}[$__rate_interval])`) + `)`, legend: "writes and deletes"}}},

	{kind: "timeseries", title: "Readiness", unit: "short", width: 12, height: 7, from0: true,
		says:    "1 while a node is ready for traffic, 0 while /readyz returns 503.",
		queries: []query{{expr: onNode(`openclaw_ready{job="$job"}`), legend: "{{node}}"}}},
	{kind: "timeseries", title: "Disk stalls", unit: "s", width: 12, height: 7, from0: true,
		says:    "How long writes to each node's data directory have been hanging or failing.",
		queries: []query{{expr: onNode(`openclaw_disk_stalled_seconds{job="$job"}`), legend: "{{node}}"}}},

	{kind: "timeseries", title: "CPU", unit: "short", width: 12, height: 7, from0: true,
		says:    "CPU cores used by each node.",
		queries: []query{{expr: onNode(`rate(process_cpu_seconds_total{job="$job"}[$__rate_interval])`), legend: "{{node}}"}}},
	{kind: "timeseries", title: "Memory", unit: "bytes", width: 12, height: 7, from0: true,
		says:    "Resident memory of each node.",
		queries: []query{{expr: onNode(`process_resident_memory_bytes{job="$job"}`), legend: "{{node}}"}}},
}
