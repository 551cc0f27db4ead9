package alerts

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// Times are in seconds.
const (
	rolloutPods   = 6
	rolloutBegins = 150
	rolloutEnds   = 720 // when the simulation ends
	podStartup    = 20  // from the start of a process until it has joined and is ready

	podCertificate = 86400 // lifetime of the certificate that each pod gets when it starts
)

// rollout replaces pods one at a time. Each new pod has a new address.
type rollout struct {
	renames bool // each new pod gets a new name, as in a Deployment
	voters  bool // gossip.voters is set, so a stopped pod stays a member until its successor is ready
	every   int  // seconds between two replacements
	gap     int  // from the stop of a pod to the start of its successor; negative if they overlap
	scrape  int  // scrape interval in seconds
	cutAt   int  // when the first pod's zone is cut off from the others; 0: never
}

type pod struct {
	name        string
	slot        int
	start, stop int
}

func (r rollout) pods() (all []pod) {
	for slot := range rolloutPods {
		old := pod{fmt.Sprint("edge-", slot), slot, -3600, rolloutBegins + slot*r.every}
		next := pod{old.name, slot, old.stop + r.gap, rolloutEnds + 1}
		if r.renames {
			next.name += "-new"
		}
		all = append(all, old, next)
	}
	return all
}

// metrics returns a scrape of a running pod. Each key is a series without its closing brace.
func (r rollout) metrics(p pod, now int) map[string]int {
	ready, alive := 0, 1
	if now >= p.start+podStartup {
		ready = 1
		for _, q := range r.pods() {
			cut := r.cutAt > 0 && now >= r.cutAt && (p.slot == 0) != (q.slot == 0)
			if q != p && q.start+podStartup <= now && now < q.stop && !cut {
				alive++
			}
		}
	}
	all := map[string]int{
		`openclaw_build_info{cluster="c",region="eu",node="` + p.name + `",`: 1,

		`openclaw_cluster_members{state="alive",`:           alive,
		`openclaw_cluster_spare_voters{`:                    alive - (rolloutPods/2 + 1),
		`openclaw_cluster_impaired_voters{`:                 max(0, rolloutPods-alive),
		`openclaw_ready{`:                                   ready,
		`openclaw_load_stalled{`:                            0,
		`openclaw_token_bucket_refill_rate{`:                ready,
		`openclaw_token_bucket_config_refill_rate{`:         1,
		`openclaw_token_bucket_live_keys{`:                  ready,
		`openclaw_strict_available{`:                        ready,
		`openclaw_strict_waiting_for_data{`:                 1 - ready,
		`openclaw_strict_max_buckets{`:                      1000,
		`openclaw_strict_no_room_total{`:                    0,
		`openclaw_denials_spread_total{cause="limit",`:      0,
		`openclaw_callers_rejections_total{cause="tls",`:    0,
		`openclaw_journal_healthy{`:                         1,
		`openclaw_snapshot_interval_seconds{`:               10,
		`openclaw_snapshot_last_success_timestamp_seconds{`: ready * now,
		`process_start_time_seconds{`:                       p.start,

		`openclaw_strict_request_duration_seconds_count{result="decided",`:   max(0, now-p.start-podStartup),
		`openclaw_strict_request_duration_seconds_count{result="undecided",`: min(now-p.start, podStartup),

		`openclaw_tls_certificate_expiry_timestamp_seconds{`: p.start + podCertificate,
		`openclaw_tls_certificate_lifetime_seconds{`:         podCertificate,
	}
	if r.voters {
		r.addPeers(all, p, now)
	}
	return all
}

// addPeers adds what a pod with gossip.voters exports about the other members. Until it is ready,
// it reaches none of them.
func (r rollout) addPeers(metrics map[string]int, p pod, now int) {
	const unreachable = `openclaw_cluster_members{state="unreachable",`
	if now < p.start+podStartup {
		metrics[unreachable] = rolloutPods - 1
		return
	}
	metrics[unreachable] = 0
	members := map[int]pod{} // by slot
	for _, q := range r.pods() {
		if q.slot != p.slot && q.start+podStartup <= now {
			members[q.slot] = q
		}
	}
	for _, q := range members {
		peer := `{peer="` + q.name + `",`
		if now >= q.stop {
			metrics["openclaw_cluster_member_stopped"+peer] = 1
			continue
		}
		metrics["openclaw_cluster_member_stopped"+peer] = 0
		metrics["openclaw_replication_lag_seconds"+peer] = 0
		metrics["openclaw_clock_skew_seconds"+peer] = 0
		metrics["openclaw_gossip_frames_received_total"+peer] = now - max(p.start, q.start)
	}
}

// series returns the time series for promtool to test the rules on. They have no staleness markers
// (the samples that end a series), because Prometheus writes those late for a removed target.
func (r rollout) series() (all []map[string]string) {
	for i, p := range r.pods() {
		values := map[string][]string{}
		for now := 0; now <= rolloutEnds; now += 5 {
			if (now+5*i)%r.scrape != 0 || now < p.start || now >= p.stop {
				continue
			}
			for name, value := range r.metrics(p, now) {
				if values[name] == nil {
					values[name] = slices.Repeat([]string{"_"}, rolloutEnds/5+1)
				}
				values[name][now/5] = fmt.Sprint(value)
			}
		}
		for name, samples := range values {
			all = append(all, map[string]string{"series": fmt.Sprintf(`%sjob="edge",instance="10.0.0.%d"}`, name, i), "values": strings.Join(samples, " ")})
		}
	}
	return all
}

// expect checks the value of a query at a time.
func (r rollout) expect(t *testing.T, query string, at, want int) {
	t.Helper()
	text, err := json.Marshal(map[string]any{"interval": "5s", "input_series": r.series(), "promql_expr_test": []any{
		map[string]any{"expr": query + " or vector(0)", "eval_time": fmt.Sprint(at, "s"), "exp_samples": []any{map[string]any{"labels": "{}", "value": want}}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	if c := (testCase{every: "15s", text: string(text)}); !c.holds(t, tier.Tool(t, "promtool"), c.needs(rules(t))) {
		t.Errorf("after %d s, %s is not %d", at, query, want)
	}
}

var rollouts = map[string]rollout{
	"StatefulSet":                 {every: 30, gap: 5, scrape: 15},
	"StatefulSet with slow pulls": {every: 60, gap: 35, scrape: 30},
	"Deployment":                  {renames: true, every: 30, gap: -25, scrape: 15},
	"Deployment without a surge":  {renames: true, every: 30, gap: 5, scrape: 30},
}

func TestRolloutFiresNoCriticalAlert(t *testing.T) {
	var critical []string
	simulated := fmt.Sprint(rollout{}.metrics(pod{}, 0))
	for _, r := range slices.DeleteFunc(alerting(t), func(r rule) bool { return r.Labels["severity"] != "critical" }) {
		critical = append(critical, r.Alert)
		for _, name := range regexp.MustCompile(`\b(openclaw|process)_\w+`).FindAllString(r.Expr, -1) {
			if !strings.Contains(simulated, name+"{") && !strings.HasPrefix(name, "openclaw_exporter_") {
				t.Errorf("%s reads %s; add it to rollout.metrics", r.Alert, name)
			}
		}
	}
	for name, r := range rollouts {
		t.Run(name, func(t *testing.T) {
			r.expect(t, `count(last_over_time(ALERTS{alertstate="firing",alertname=~"`+strings.Join(critical, "|")+`"}[1h]))`, rolloutEnds, 0)
		})
	}
}

func TestRolloutWithVotersFiresNoAlert(t *testing.T) {
	for name, r := range rollouts {
		t.Run(name, func(t *testing.T) {
			r.voters = true
			r.expect(t, `count(last_over_time(ALERTS{alertstate="firing",alertname!="OpenClawWatchdog"}[1h]))`, rolloutEnds, 0)
		})
	}
}

func TestPartitionFiresDespiteARollout(t *testing.T) {
	const split = `ALERTS{alertname="OpenClawClusterSplit",alertstate="firing"`
	for name, r := range rollouts {
		t.Run(name, func(t *testing.T) {
			r.cutAt = rolloutBegins + r.every
			r.expect(t, `count(`+split+`,instance="10.0.0.1"})`, r.cutAt+135, 1)
			r.expect(t, `count(`+split+`})`, rolloutEnds, rolloutPods)
		})
	}
}
