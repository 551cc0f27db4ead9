package core

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/diagnostics/findings"
	"github.com/openclaw/edge/node/internal/plan"
)

// statsCollector makes all series of a scrape at once, so that they agree with each
// other, and so that a limit or a peer that is gone leaves no series behind.
type statsCollector struct{ node *Node }

// statsDescs holds every result of desc.
var statsDescs []*prometheus.Desc

// desc declares a metric of statsCollector. Call it only to initialize a package variable.
func desc(name, help string, labels ...string) *prometheus.Desc {
	d := prometheus.NewDesc("openclaw_"+name, help, labels, nil)
	statsDescs = append(statsDescs, d)
	return d
}

var (
	descRefillRate = desc("token_bucket_refill_rate", "Effective refill rate of the limit on this node, in tokens per second. Not exported for quotas.", "bucket")
	descConfigRate = desc("token_bucket_config_refill_rate", "Configured refill rate of the limit, in tokens per second. Not exported for quotas.", "bucket")
	descTokens     = desc("token_bucket_current_tokens", "Sum of the whole tokens left in all buckets that are not full. Equals the capacity if every bucket is full.", "bucket")
	descRefilled   = desc("token_bucket_refilled_tokens_total", "Tokens produced by refill, including those that did not fit into a full bucket.", "bucket")
	descCapacity   = desc("token_bucket_capacity_tokens", "Configured capacity of one bucket, in tokens.", "bucket")
	descDebt       = desc("token_bucket_debt_tokens", "Tokens admitted beyond the limit that refill has not yet repaid.", "bucket")
	descLive       = desc("token_bucket_live_keys", "Number of buckets in use, meaning not full.", "bucket")
	descDry        = desc("token_bucket_dry_keys", "Number of empty buckets, meaning less than one token is left.", "bucket")
	descLocked     = desc("token_bucket_locked_keys", "Number of keys that are locked out.", "bucket")
	descCounted    = desc("token_bucket_counted_total", "Requests that this node has counted for a limit with count_when. Only such limits have this metric.", "bucket")
	descTakes      = desc("token_bucket_takes_total", "Rate limit decisions, by limit and result.", "bucket", "result")
	descEvicted    = desc("token_bucket_evicted_total", "Buckets evicted from memory, by limit and reason.", "bucket", "reason")
	descDrift      = desc("config_drift", "1 if the limit in this node's config file differs from the one that is active in the cluster.", "bucket")

	descSpendable = desc("token_bucket_spendable_tokens", "Like openclaw_token_bucket_current_tokens, but including the quotas that follow the limit in a spending chain.", "bucket")
	descExhausted = desc("token_bucket_exhausted_keys", "Number of keys that have no token left in the limit, nor in the rest of its spending chain. Not exported for a quota that follows another.", "bucket")

	descMaxBuckets = desc("strict_max_buckets", "The max_buckets of a strict limit or a quota of one token. With so many buckets in use, it denies new keys. Not exported in shadow mode or for concurrency limits.", "bucket")
	descNoRoom     = desc("strict_no_room_total", "Requests that this node denied because a quota of one token, or a strict limit that it leads, had reached max_buckets or was closed by --max-memory.", "bucket")

	descEntries      = desc("customer_entries", "Number of entries in each table of customer data.", "table")
	descEntriesLimit = desc("customer_entries_limit", "Maximum number of entries in each table of customer data.", "table")

	descReady    = desc("ready", "1 if this node is ready for traffic, 0 if /readyz returns 503.")
	descFailover = desc("failover_active", "1 while an operator or Alertmanager has turned on this node's backup buckets.")
	descBackups  = desc("failover_backup_limits", "Number of limits that have a backup. If it is 0, turning on backup buckets has no effect.")
	descDisk     = desc("disk_stalled_seconds", "How long writes to the data directory have been hanging or failing, or 0 if they succeed. The node writes every 2 s.")

	descRejected   = desc("callers_rejected", "1 while this node has the finding callers_rejected for the cause, otherwise 0.", "cause")
	descRejections = desc("callers_rejections_total", "Requests and connections that this node has rejected because the caller's configuration does not match its own, by cause.", "cause")
	descRestart    = desc("config_restart_pending", "1 if the config file has changes that need a restart. The finding restart_pending names them.")

	descMembers  = desc("cluster_members", "Number of cluster members, including this node, by whether this node can reach them. Non-voting and stopped members are not counted.", "state")
	descExpected = desc("cluster_expected_members", "Number of members that have joined the cluster and have not left or been removed. Non-voting members are not counted.")
	descStopped  = desc("cluster_member_stopped", "1 if the peer has shut down cleanly and is still a member, otherwise 0.", "peer")
	descNonVoter = desc("cluster_non_voter", "1 if this node is a non-voting member (gossip.vote: false), otherwise 0.")
	descSpare    = desc("cluster_spare_voters", "How many more voters may fail before the majority is lost. Negative if this node has no majority, or no leader for its strict limits. Not exported by non-voting members.")
	descImpaired = desc("cluster_impaired_voters", "Voters that are unreachable or lacking from gossip.voters, have a failing disk, or do not get the log of strict limits. One of two voters with a broken link counts too. Not exported by non-voting members.")
	descRegion   = desc("cluster_region_unreachable", "1 if this node reaches no voter of the region, not even through other nodes, unless they have all stopped cleanly. A member that has lost its vote counts until it is replaced or removed, or gossip.voters is lowered. Not exported by non-voting members.", "peer_region")
	descSpeed    = desc("cluster_refill_speed", "Refill speed on this node for each on_partition policy, from 0 (stopped) to 1 (the configured rate).", "policy")

	descFrames   = desc("gossip_frames_received_total", "Gossip frames received, by peer.", "peer")
	descDropped  = desc("gossip_frames_dropped_total", "Gossip frames dropped, by reason.", "reason")
	descBytes    = desc("gossip_bytes_total", "Bytes of gossip frames sent and received.", "direction")
	descLag      = desc("replication_lag_seconds", "Age of the oldest change that the peer has not acknowledged. It is 0 while a full sync to the peer advances.", "peer")
	descSkew     = desc("clock_skew_seconds", "Offset of the peer's wall clock from this node's. Positive if the peer is ahead.", "peer")
	descRepaired = desc("replication_repairs_total", "Differences between nodes that anti-entropy found and repaired.")
)

// Describe sends all descriptors. A pedantic registry fails the whole scrape if Node.Metrics collects a metric that it has not described.
func (c statsCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range statsDescs {
		out <- d
	}
	describe := func(d *prometheus.Desc, _ float64, _ ...string) { out <- d }
	c.node.Ratings.Collect(describe, describe) // these two always collect all their metrics
	c.node.Reservations.Collect(describe, describe)
}

func (c statsCollector) Collect(out chan<- prometheus.Metric) {
	s := c.node.Stats()
	send := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels []string) {
		m, err := prometheus.NewConstMetric(d, kind, v, labels...)
		if err != nil { // a label that is no UTF-8: this series is lost, and no other
			m = prometheus.NewInvalidMetric(d, err)
		}
		out <- m
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) { send(d, prometheus.GaugeValue, v, labels) }
	counter := func(d *prometheus.Desc, v float64, labels ...string) { send(d, prometheus.CounterValue, v, labels) }
	follows := map[string]bool{}
	for _, l := range c.node.Limiter.InForce().All {
		follows[l.Then] = true
	}
	for i := range s.Limits {
		l := &s.Limits[i]
		if !l.Quota { // otherwise it would look like refill that has stopped
			gauge(descRefillRate, l.OfferedRate, l.Name)
			gauge(descConfigRate, l.ConfiguredRate, l.Name)
		}
		gauge(descTokens, float64(l.CurrentTokens), l.Name)
		counter(descRefilled, l.Refilled, l.Name)
		gauge(descCapacity, l.Capacity.Tokens(), l.Name)
		gauge(descDebt, l.Debt.Tokens(), l.Name)
		gauge(descLive, float64(l.Live), l.Name)
		gauge(descDry, float64(l.Dry), l.Name)
		gauge(descSpendable, float64(l.SpendableTokens), l.Name)
		if !follows[l.Name] {
			gauge(descExhausted, float64(l.ChainDry), l.Name)
		}
		gauge(descLocked, float64(l.Locked), l.Name)
		counter(descTakes, float64(l.Allowed), l.Name, "allowed")
		counter(descTakes, float64(l.Rejected), l.Name, "rejected")
		counter(descTakes, float64(l.Backup), l.Name, "backup")
		counter(descTakes, float64(l.Overflow), l.Name, "overflow")
		counter(descTakes, float64(l.Shadow), l.Name, "shadow")
		counter(descEvicted, float64(l.EvictedFull), l.Name, "full")
		counter(descEvicted, float64(l.EvictedMemory), l.Name, "memory")
		gauge(descDrift, truthValue(l.Drift), l.Name)
		if d := c.node.Find(l.Name); d != nil && d.CountWhen != nil {
			counter(descCounted, float64(l.Counted), l.Name)
		}
		if d := c.node.Find(l.Name); d != nil && deniesWhenFull(d) {
			gauge(descMaxBuckets, float64(d.MaxBuckets), l.Name)
			counter(descNoRoom, float64(l.NoRoom), l.Name)
		}
	}
	entries := c.node.customers.Len()
	for table, n := range map[string][2]int{"customers": {entries.Customers, plan.Most}, "grants": {entries.Grants, plan.MostGrants}, "tombstones": {entries.Tombstones, plan.MostTombstones}} {
		gauge(descEntries, float64(n[0]), table)
		gauge(descEntriesLimit, float64(n[1]), table)
	}
	gauge(descMembers, float64(s.AliveMembers), "alive")
	gauge(descMembers, float64(s.UnreachableMembers), "unreachable")
	gauge(descExpected, float64(s.ExpectedMembers))
	gauge(descNonVoter, truthValue(c.node.cfg.NoVote))
	facts := c.node.facts()
	gauge(descRejected, truthValue(facts.Rejected.Token), "token")
	gauge(descRejected, truthValue(facts.Rejected.UnknownLimit), "unknown_limit")
	gauge(descRejected, truthValue(facts.Rejected.TLS.Cause != ""), "tls")
	rejections := c.node.Limiter.Rejections().Totals()
	counter(descRejections, float64(rejections.Token), "token")
	counter(descRejections, float64(rejections.UnknownLimit), "unknown_limit")
	counter(descRejections, float64(rejections.TLS), "tls")
	gauge(descRestart, truthValue(len(facts.NeedRestart) > 0))
	c.node.collectMemory(facts.Shortage, gauge)
	if impaired, spare, ok := findings.Voters(facts); ok {
		gauge(descSpare, float64(spare))
		gauge(descImpaired, float64(impaired))
		for region, isUnreachable := range findings.UnreachableRegions(facts) {
			gauge(descRegion, truthValue(isUnreachable), region)
		}
	}
	for p, speed := range s.Speed {
		gauge(descSpeed, speed, crdt.Policy(p).String())
	}
	for peer, n := range s.FramesReceived {
		counter(descFrames, float64(n), peer)
	}
	for reason, n := range s.FramesDropped {
		counter(descDropped, float64(n), reason)
	}
	counter(descBytes, float64(s.BytesSent), "sent")
	counter(descBytes, float64(s.BytesReceived), "received")
	for _, p := range s.Peers {
		gauge(descStopped, truthValue(p.Stopped), p.Peer)
		if !p.Stopped {
			gauge(descLag, p.Lag.Seconds(), p.Peer)
			gauge(descSkew, p.Skew.Seconds(), p.Peer)
		}
	}
	counter(descRepaired, float64(s.Repairs))
	ready, _ := c.node.Ready()
	gauge(descReady, truthValue(ready))
	gauge(descFailover, truthValue(c.node.Failover()))
	gauge(descBackups, float64(c.node.backupLimits()))
	gauge(descDisk, c.node.files.Stalled().Seconds())
	s.Store.collect(gauge, counter)
	c.node.Ratings.Collect(gauge, counter)
	c.node.Reservations.Collect(gauge, counter)
}

func truthValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
