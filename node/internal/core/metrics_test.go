package core

import (
	"regexp"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
)

// The first rejection would be invisible to rate() if its series began with it.
func TestSeriesStartAtZero(t *testing.T) {
	c := fixture.Config(t)
	c.Persist.SnapshotEvery, c.Persist.ReconcileEvery = time.Hour, 2*time.Hour
	c.Persist.RedisURL = "redis://127.0.0.1:1"
	page := startNode(t, c).Scrape(t,
		`http_requests_total{method="POST",route="/v1/take/{limit}/{key}",status="200"} 0`,
		`http_requests_total{method="POST",route="/v1/take/{limit}/{key}",status="429"} 0`,
		`http_requests_total{method="POST",route="/v1/settle/{id}",status="200"} 0`,
		`http_requests_total{method="GET",route="/readyz",status="200"} 0`,
		`token_bucket_takes_total{bucket="per-user",result="rejected"} 0`,
		`token_bucket_takes_total{bucket="per-user",result="backup"} 0`,
		`token_bucket_takes_total{bucket="per-user",result="overflow"} 0`,
		`token_bucket_evicted_total{bucket="per-ip",reason="full"} 0`,
		`token_bucket_evicted_total{bucket="per-ip",reason="memory"} 0`,
		`token_bucket_debt_tokens{bucket="per-user"} 0`,
		`token_bucket_refill_rate{bucket="per-user"} `, // alerts divide it by the next one: both have the same labels
		`token_bucket_config_refill_rate{bucket="per-user"} 10`,
		`token_bucket_capacity_tokens{bucket="per-user"} 100`,
		`token_bucket_current_tokens{bucket="per-user"} 100`,
		`cluster_members{state="unreachable"} 0`,
		`config_last_reload_successful 1`,
		`config_drift{bucket="per-user"} 0`,
		`replication_repairs_total 0`,
		`reservations_held{state="open"} 0`,
		`reservations_total{result="full"} 0`,
		`reservations_refused_total{reason="clock"} 0`,
		`store_operations_total{op="put",result="ok",store="kv"} `,
		`store_operations_total{op="put",result="throttled",store="kv"} 0`,
		`store_operations_total{op="delete",result="partial",store="redis"} 0`,
		`store_operation_duration_seconds_count{op="get",store="redis"} `,
		`store_written_bytes_total{store="redis"} 0`,
		`store_written_values_total{store="redis"} 0`,
		`store_deleted_values_total{store="redis"} 0`,
		`store_fallback_active 0`,
		`store_pending_segments{store="redis"} 0`,
		`store_set_aside_total{reason="damaged"} 0`,
		`snapshot_last_success_timestamp_seconds `,
		`snapshot_interval_seconds 3600`,
		`reconcile_last_success_timestamp_seconds `,
		`reconcile_interval_seconds 7200`,
		`reconcile_runs_total{result="ok"} `,
		`reconcile_runs_total{result="failed"} `,
	)
	if !regexp.MustCompile(`\nopenclaw_build_info{cluster="openclaw",node="edge-1",region="default",version="[^"]+"} 1\n`).MatchString(page) {
		t.Error("no openclaw_build_info")
	}
}
