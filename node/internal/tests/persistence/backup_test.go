package persistence

import (
	"bytes"
	"encoding/json"
	"io"
	"math"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/durable/backup"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// billing returns the API's responses for all the data that a backup has to preserve.
func billing(o *harness.Operator) string {
	o.T.Helper()
	return o.Do("GET /v1/usage?org=acme", "") + o.Do("GET /v1/usage?org=acme&window=previous", "") + o.Do("GET /-/plans/org=late", "") + o.Do("GET /v1/ratings/latte", "")
}

func usedOf(o *harness.Operator, query string) float64 {
	o.T.Helper()
	var usage api.Usage
	if err := json.Unmarshal([]byte(o.Do("GET /v1/usage?"+query, "")), &usage); err != nil || len(usage.Limits) != 1 {
		o.T.Fatal(usage, err)
	}
	return usage.Limits[0].Used
}

func TestRestoreIntoAnotherCluster(t *testing.T) {
	seeds.SkipSlow(t)
	for name, targetAge := range map[string]time.Duration{"younger than the backup": 0, "older than the source": 200 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
				source := harness.StartCluster(t, net, 1, func(c *config.Config) { fixture.WithBillingLimits(t, c) })[0]
				o := harness.NewOperator(source)
				o.Do("PUT /-/plans/org=acme", `{"plan":"pro","overrides":{"daily":7000}}`)
				o.Do("PUT /-/plans/org=late", `{"blocked":"unpaid"}`)
				o.Do("POST /v1/charge/daily/acme?cost=6500", "")
				harness.RestartAfter(24*time.Hour, source)
				o = harness.NewOperator(source)
				o.Do("POST /v1/charge/daily/acme?cost=30", "")
				o.Do("POST /v1/topup/daily/acme?tokens=500", "")
				o.Do("POST /v1/take/hourly/ann?cost=600", "")
				o.Do("POST /v1/ratings/latte", `{"rater":"bob","vote":1}`)
				want, file := billing(o), o.Do("GET /-/backup", "")
				if !strings.Contains(want, `"used":6500`) || !strings.Contains(want, `"topped_up":500`) {
					t.Fatal(want)
				}
				source.Stop()

				// The target's wall clock is two hours after the backup.
				ms := harness.StartCluster(t, net, 2, func(c *config.Config) {
					fixture.WithBillingLimits(t, c)
					c.Cluster, c.WallAhead = "other", 26*time.Hour-targetAge
				})
				harness.RestartAfter(targetAge, ms...)
				check := func(when string, m *harness.Machine) {
					t.Helper()
					o := harness.NewOperator(m)
					if got := billing(o); got != want {
						t.Errorf("%s:\n%swant:\n%s", when, got, want)
					}
					if used := usedOf(o, "user=ann"); math.Abs(used-400) > 3 {
						t.Errorf("%s: %v used of the hourly limit, want 600 less two hours of refill", when, used)
					}
				}
				before := ms[0].Node.Refill().Reading(0)
				harness.NewOperator(ms[0]).Do("POST /-/restore?merge=true", file)
				check("after the restore", ms[0])
				harness.NewOperator(ms[0]).Do("POST /-/restore?merge=true", file)
				check("after a second restore", ms[0])
				time.Sleep(3 * time.Second)
				check("on a peer", ms[1])
				if passed := time.Duration(ms[0].Node.Refill().Reading(0) - before); passed > time.Minute {
					t.Errorf("the refill clock jumped by %v", passed)
				}
				harness.StopAll(ms...)
			})
		})
	}
}

func TestRestoreIsStoredBeforeItIsAcknowledged(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		source := harness.StartCluster(t, net, 1, func(c *config.Config) { fixture.WithBillingLimits(t, c) })[0]
		harness.NewOperator(source).Do("POST /v1/charge/daily/acme?cost=30", "")
		file := harness.NewOperator(source).Do("GET /-/backup", "")
		source.Stop()
		m := harness.StartCluster(t, net, 1, func(c *config.Config) { fixture.WithBillingLimits(t, c) })[0]
		harness.NewOperator(m).Do("POST /-/restore?merge=true", file)
		harness.Kill(m)
		m.Start()
		if used := usedOf(harness.NewOperator(m), "org=acme"); used != 30 {
			t.Errorf("%v used after a crash, want 30", used)
		}
		m.Stop()
	})
}

func TestRestoreKeepsWhatHappenedSinceTheBackup(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		m := harness.StartCluster(t, net, 1, func(c *config.Config) { fixture.WithBillingLimits(t, c) })[0]
		o := harness.NewOperator(m)
		var reserved api.Reserved
		json.Unmarshal([]byte(o.Do("POST /v1/reserve/daily/acme?cost=500&ttl=1m", "")), &reserved)
		o.Do("PUT /-/plans/org=acme", `{"blocked":"unpaid"}`)
		o.Do("PUT /-/plans/org=gone", `{"plan":"pro"}`)
		o.Do("POST /v1/charge/daily/gone?cost=9", "")
		file := o.Do("GET /-/backup", "")

		o.Do("POST /v1/settle/"+reserved.ID+"?used=600", "")
		o.Do("PUT /-/plans/org=acme", `{"blocked":""}`)
		o.Do("POST /-/erase/org=gone", "")
		harness.RestartAfter(3*time.Hour, m) // long enough for the node to delete its record of the reservation
		o = harness.NewOperator(m)
		state := func() string { return o.Do("GET /v1/usage?org=acme", "") + o.Do("GET /v1/usage?org=gone", "") }
		want := state()
		o.Do("POST /-/restore?merge=true", file)
		time.Sleep(5 * time.Second)
		if got := state(); got != want || usedOf(o, "org=acme") != 600 || usedOf(o, "org=gone") != 0 {
			t.Errorf("got:\n%swant:\n%s", got, want)
		}
		m.Stop()
	})
}

func TestRefundsWaitForOverlappingHolds(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		m := harness.StartCluster(t, net, 1, func(c *config.Config) { fixture.WithBillingLimits(t, c) })[0]
		o := harness.NewOperator(m)
		var reserved api.Reserved
		json.Unmarshal([]byte(o.Do("POST /v1/reserve/daily/acme?cost=500", "")), &reserved)
		m.Hold(true)
		m.Hold(true)
		o.Do("POST /v1/settle/"+reserved.ID+"?used=100", "")
		for _, want := range []float64{500, 100} {
			m.Hold(false)
			time.Sleep(time.Second)
			if used := usedOf(o, "org=acme"); used != want {
				t.Errorf("%v used, want %v", used, want)
			}
		}
		m.Stop()
	})
}

func TestErasureAlsoHoldsInAYoungerCluster(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		source := harness.StartCluster(t, net, 1, func(c *config.Config) { fixture.WithBillingLimits(t, c) })[0]
		o := harness.NewOperator(source)
		o.Do("POST /v1/charge/daily/gone?cost=9", "")
		o.Do("POST /v1/charge/daily/back?cost=9", "")
		old := o.Do("GET /-/backup", "")
		time.Sleep(10 * time.Minute) // so that the erasures have refill-clock times that the restoring cluster has not reached
		o.Do("POST /-/erase/org=gone", "")
		o.Do("POST /-/erase/org=back", "")
		time.Sleep(time.Minute)
		o.Do("POST /v1/charge/daily/back?cost=4", "")
		recent := o.Do("GET /-/backup", "")
		source.Stop()
		m := harness.StartCluster(t, net, 1, func(c *config.Config) {
			fixture.WithBillingLimits(t, c)
			c.Cluster, c.WallAhead = "other", time.Hour
		})[0]
		o = harness.NewOperator(m)
		o.Do("POST /-/restore?merge=true", recent)
		o.Do("POST /-/restore?merge=true", old)
		time.Sleep(time.Minute)
		if gone, back := usedOf(o, "org=gone"), usedOf(o, "org=back"); gone != 0 || back != 4 {
			t.Errorf("used: %v and %v, want 0 and the 4 since the erasure", gone, back)
		}
		o.Do("POST /v1/charge/daily/gone?cost=2", "")
		harness.RestartAfter(0, m)
		if used := usedOf(harness.NewOperator(m), "org=gone"); used != 2 {
			t.Errorf("%v used since the restore, want 2", used)
		}
		m.Stop()
	})
}

func TestABadBackupChangesNothing(t *testing.T) {
	c := fixture.Config(t)
	fixture.WithBillingLimits(t, &c)
	source := harness.StartNode(t, c)
	source.Call(t, "PUT", "/-/plans/org=acme", `{"plan":"pro"}`)
	source.Call(t, "POST", "/v1/charge/daily/acme?cost=30", "")
	file := source.Call(t, "GET", "/-/backup", "").Text
	withBatch := func(extra backup.Batch) string {
		h, batches, err := backup.Decode([]byte(file))
		if err != nil {
			t.Fatal(err)
		}
		var b bytes.Buffer
		w, _ := backup.NewWriter(&b, h)
		for _, batch := range append(batches, extra) {
			w.Add(batch)
		}
		w.Finish()
		return b.String()
	}
	c.DataDir = t.TempDir()
	n := harness.StartNode(t, c)
	before := n.Call(t, "GET", "/v1/usage?org=acme", "").Text
	for want, body := range map[string]string{
		"truncated":               file[:len(file)-1],
		"checksum does not match": strings.Replace(file, "acme", "acne", 1),
		"kind 9":                  withBatch(backup.Batch{Kind: 9, Data: []byte("new")}),
		"cannot read the buckets": withBatch(backup.Batch{Kind: account.BucketsKind, Data: []byte("new")}),
	} {
		if a := n.Call(t, "POST", "/-/restore?merge=true", body); a.StatusCode != 400 || !regexp.MustCompile(want+".*nothing was changed").MatchString(a.Text) {
			t.Errorf("got %d %s, want %q", a.StatusCode, a.Text, want)
		}
	}
	if after := n.Call(t, "GET", "/v1/usage?org=acme", "").Text; after != before {
		t.Errorf("%s became %s", before, after)
	}
}

func TestRestoreReportsWhatItCannotUse(t *testing.T) {
	c := fixture.Config(t)
	fixture.WithBillingLimits(t, &c)
	c.WallAhead = 400 * 24 * time.Hour // the reservation is then dated far in the future, so the restoring node drops it
	source := harness.StartNode(t, c)
	source.Call(t, "POST", "/v1/charge/hourly/ann?cost=30", "")
	source.Call(t, "POST", "/v1/reserve/daily/acme?cost=30", "")
	c.DataDir, c.WallAhead, c.RatingsLimit, c.Limits = t.TempDir(), 0, "daily", c.Limits[:1]
	a := harness.StartNode(t, c).Call(t, "POST", "/-/restore", source.Call(t, "GET", "/-/backup", "").Text)
	if want := `"buckets":2,"stored":true,"dropped":1,"unknown_limits":["hourly"]`; !strings.Contains(a.Text, want) {
		t.Errorf("got %s, want %s", a.Text, want)
	}
}

// An upload may outlast the server's read timeout and exceed its bound for bodies. Only one
// transfer runs at a time.
func TestASlowAndLargeUpload(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	c := fixture.Config(t)
	fixture.WithBillingLimits(t, &c)
	n := harness.StartNode(t, c)
	body, upload := io.Pipe()
	go func() {
		io.WriteString(upload, "org,plan\n"+strings.Repeat(",\n", 1<<20))
		time.Sleep(fixture.CallTimeout + time.Second)
		if a := n.Call(t, "GET", "/-/backup", ""); a.StatusCode != http.StatusConflict {
			t.Errorf("a backup during an import: %d", a.StatusCode)
		}
		io.WriteString(upload, "acme,pro\n")
		upload.Close()
	}()
	r, _ := http.NewRequest("POST", "http://"+n.HTTPAddr+"/-/plans", body)
	r.Header.Set("Authorization", fixture.OperatorBearer(t, &n.Config))
	resp, err := fixture.Client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got, _ := io.ReadAll(resp.Body); !strings.Contains(string(got), `"customers":1,`) {
		t.Errorf("%s: %s", resp.Status, got)
	}
}

func TestABackupWithALargeCreditReturnsToItsOrigin(t *testing.T) {
	const limits = "limits: [{name: quota, key: org, capacity: 1000, window: lifetime}]"
	harness.Story(t, 1, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		others, _ := harness.Operators(t, memnet.New(2), 1, limits)
		origin, other := nodes[0], others[0]
		defer other.Stop()
		origin.OK("POST /v1/charge/quota/ann?cost=5300")
		other.Do("POST /-/restore?merge=true", origin.Do("GET /-/backup", ""))
		other.OK("POST /v1/credit/quota/ann?tokens=5000")
		origin.OK("POST /v1/charge/quota/ann?cost=40")
		time.Sleep(5 * time.Second)
		origin.Do("POST /-/restore?merge=true", other.Do("GET /-/backup", ""))
		origin.WantUsage("org=ann", 340, 0)
	})
}
