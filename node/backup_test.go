package node

import (
	"bytes"
	"encoding/json"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/backup"
	"github.com/openclaw/edge/testnet/memnet"
)

const billingLimits = `
version: 1
keys: {org: {header: X-Org}, user: {header: X-User}}
limits:
  - {name: daily, key: org, capacity: 1000, window: day}
  - {name: hourly, key: user, capacity: 1000, refill_rate: 100/h}
groups: {api: [daily, hourly]}
plans:
  pro: {daily: 5000}
`

func withBillingLimits(t *testing.T, c *config.Config) {
	t.Helper()
	file, _, err := config.Parse("", []byte(billingLimits))
	if err != nil {
		t.Fatal(err)
	}
	c.Limits, c.RatingsLimit = file.Limits, "hourly"
}

// operatorAPI is the HTTP API of a node in virtual time.
type operatorAPI struct {
	*life
	server *server
}

func operatorAPIOf(m *life) operatorAPI {
	m.t.Helper()
	s, err := newServer(m.Node)
	if err != nil {
		m.t.Fatal(err)
	}
	return operatorAPI{m, s}
}

func (o operatorAPI) try(call, body string) (status int, response string) {
	method, path, _ := strings.Cut(call, " ")
	r, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Authorization", operatorsBearer(o.t, &o.cfg))
	if strings.Contains(path, "/topup/") {
		r.Header.Set("Idempotency-Key", "invoice-1")
	}
	o.server.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

func (o operatorAPI) do(call, body string) string {
	o.t.Helper()
	status, response := o.try(call, body)
	if status != http.StatusOK {
		o.t.Fatalf("%s: %d %s", call, status, response)
	}
	return response
}

// billing returns all that a backup has to keep of the customer acme.
func (o operatorAPI) billing() string {
	o.t.Helper()
	return o.do("GET /v1/usage?org=acme", "") + o.do("GET /v1/usage?org=acme&window=previous", "") + o.do("GET /-/plans/org=late", "") + o.do("GET /v1/ratings/latte", "")
}

func (o operatorAPI) used(query string) float64 {
	o.t.Helper()
	var usage api.Usage
	if err := json.Unmarshal([]byte(o.do("GET /v1/usage?"+query, "")), &usage); err != nil || len(usage.Limits) != 1 {
		o.t.Fatal(usage, err)
	}
	return usage.Limits[0].Used
}

// restartAfter restarts nodes after their wall clock has advanced. The refill clock counts that time.
func restartAfter(d time.Duration, ms ...*life) {
	stopAll(ms...)
	for _, m := range ms {
		m.cfg.WallAhead += d
	}
	startAll(ms...)
	time.Sleep(10 * time.Second)
}

func TestRestoreIntoAnotherCluster(t *testing.T) {
	for name, targetAge := range map[string]time.Duration{"younger than the backup": 0, "older than the source": 200 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, net *memnet.Network) {
				source := newLives(t, net, 1, func(c *config.Config) { withBillingLimits(t, c) })[0]
				o := operatorAPIOf(source)
				o.do("PUT /-/plans/org=acme", `{"plan":"pro","overrides":{"daily":7000}}`)
				o.do("PUT /-/plans/org=late", `{"blocked":"unpaid"}`)
				o.do("POST /v1/charge/daily/acme?cost=6500", "")
				restartAfter(24*time.Hour, source)
				o = operatorAPIOf(source)
				o.do("POST /v1/charge/daily/acme?cost=30", "")
				o.do("POST /v1/topup/daily/acme?tokens=500", "")
				o.do("POST /v1/take/hourly/ann?cost=600", "")
				o.do("POST /v1/ratings/latte", `{"rater":"bob","vote":1}`)
				want, file := o.billing(), o.do("GET /-/backup", "")
				if !strings.Contains(want, `"used":6500`) || !strings.Contains(want, `"topped_up":500`) {
					t.Fatal(want)
				}
				source.stop()

				// The target's wall clock is two hours after the backup.
				ms := newLives(t, net, 2, func(c *config.Config) {
					withBillingLimits(t, c)
					c.Cluster, c.WallAhead = "other", 26*time.Hour-targetAge
				})
				restartAfter(targetAge, ms...)
				check := func(when string, m *life) {
					t.Helper()
					o := operatorAPIOf(m)
					if got := o.billing(); got != want {
						t.Errorf("%s:\n%swant:\n%s", when, got, want)
					}
					if used := o.used("user=ann"); math.Abs(used-400) > 3 {
						t.Errorf("%s: %v used of the hourly limit, want 600 less two hours of refill", when, used)
					}
				}
				before := ms[0].refill.Reading(0)
				operatorAPIOf(ms[0]).do("POST /-/restore", file)
				check("after the restore", ms[0])
				operatorAPIOf(ms[0]).do("POST /-/restore", file)
				check("after a second restore", ms[0])
				time.Sleep(3 * time.Second)
				check("on a peer", ms[1])
				if passed := time.Duration(ms[0].refill.Reading(0) - before); passed > time.Minute {
					t.Errorf("the refill clock jumped by %v", passed)
				}
				stopAll(ms...)
			})
		})
	}
}

func TestRestoreIsStoredBeforeItIsAcknowledged(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		source := newLives(t, net, 1, func(c *config.Config) { withBillingLimits(t, c) })[0]
		operatorAPIOf(source).do("POST /v1/charge/daily/acme?cost=30", "")
		file := operatorAPIOf(source).do("GET /-/backup", "")
		source.stop()
		m := newLives(t, net, 1, func(c *config.Config) { withBillingLimits(t, c) })[0]
		operatorAPIOf(m).do("POST /-/restore", file)
		kill(m)
		m.start()
		if used := operatorAPIOf(m).used("org=acme"); used != 30 {
			t.Errorf("%v used after a crash, want 30", used)
		}
		m.stop()
	})
}

func TestRestoreKeepsWhatHappenedSinceTheBackup(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		m := newLives(t, net, 1, func(c *config.Config) { withBillingLimits(t, c) })[0]
		o := operatorAPIOf(m)
		var reserved api.Reserved
		json.Unmarshal([]byte(o.do("POST /v1/reserve/daily/acme?cost=500&ttl=1m", "")), &reserved)
		o.do("PUT /-/plans/org=acme", `{"blocked":"unpaid"}`)
		o.do("PUT /-/plans/org=gone", `{"plan":"pro"}`)
		o.do("POST /v1/charge/daily/gone?cost=9", "")
		file := o.do("GET /-/backup", "")

		o.do("POST /v1/settle/"+reserved.ID+"?used=600", "")
		o.do("PUT /-/plans/org=acme", `{"blocked":""}`)
		o.do("POST /-/erase/org=gone", "")
		restartAfter(3*time.Hour, m) // the reservation is forgotten
		o = operatorAPIOf(m)
		state := func() string { return o.do("GET /v1/usage?org=acme", "") + o.do("GET /v1/usage?org=gone", "") }
		want := state()
		o.do("POST /-/restore", file)
		time.Sleep(5 * time.Second)
		if got := state(); got != want || o.used("org=acme") != 600 || o.used("org=gone") != 0 {
			t.Errorf("got:\n%swant:\n%s", got, want)
		}
		m.stop()
	})
}

// The end of a snapshot must not release the refunds that a backup is still holding.
func TestRefundsWaitForOverlappingHolds(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		m := newLives(t, net, 1, func(c *config.Config) { withBillingLimits(t, c) })[0]
		o := operatorAPIOf(m)
		var reserved api.Reserved
		json.Unmarshal([]byte(o.do("POST /v1/reserve/daily/acme?cost=500", "")), &reserved)
		m.Hold(true)
		m.Hold(true)
		o.do("POST /v1/settle/"+reserved.ID+"?used=100", "")
		for _, want := range []float64{500, 100} {
			m.Hold(false)
			time.Sleep(time.Second)
			if used := o.used("org=acme"); used != want {
				t.Errorf("%v used, want %v", used, want)
			}
		}
		m.stop()
	})
}

func TestErasureAlsoHoldsInAYoungerCluster(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		source := newLives(t, net, 1, func(c *config.Config) { withBillingLimits(t, c) })[0]
		o := operatorAPIOf(source)
		o.do("POST /v1/charge/daily/gone?cost=9", "")
		o.do("POST /v1/charge/daily/back?cost=9", "")
		old := o.do("GET /-/backup", "")
		time.Sleep(10 * time.Minute) // the erasures' readings are ahead of the target's clock
		o.do("POST /-/erase/org=gone", "")
		o.do("POST /-/erase/org=back", "")
		time.Sleep(time.Minute)
		o.do("POST /v1/charge/daily/back?cost=4", "")
		recent := o.do("GET /-/backup", "")
		source.stop()
		m := newLives(t, net, 1, func(c *config.Config) {
			withBillingLimits(t, c)
			c.Cluster, c.WallAhead = "other", time.Hour
		})[0]
		o = operatorAPIOf(m)
		o.do("POST /-/restore", recent)
		o.do("POST /-/restore", old)
		time.Sleep(time.Minute)
		if gone, back := o.used("org=gone"), o.used("org=back"); gone != 0 || back != 4 {
			t.Errorf("used: %v and %v, want 0 and the 4 since the erasure", gone, back)
		}
		o.do("POST /v1/charge/daily/gone?cost=2", "")
		restartAfter(0, m)
		if used := operatorAPIOf(m).used("org=gone"); used != 2 {
			t.Errorf("%v used since the restore, want 2", used)
		}
		m.stop()
	})
}

func TestABadBackupChangesNothing(t *testing.T) {
	c := testConfig(t)
	withBillingLimits(t, &c)
	source := startNode(t, c)
	source.call(t, "PUT", "/-/plans/org=acme", `{"plan":"pro"}`)
	source.call(t, "POST", "/v1/charge/daily/acme?cost=30", "")
	file := source.call(t, "GET", "/-/backup", "").body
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
	n := startNode(t, c)
	before := n.call(t, "GET", "/v1/usage?org=acme", "").body
	for want, body := range map[string]string{
		"truncated":               file[:len(file)-1],
		"checksum does not match": strings.Replace(file, "acme", "acne", 1),
		"kind 9":                  withBatch(backup.Batch{Kind: 9, Data: []byte("new")}),
		"cannot read the buckets": withBatch(backup.Batch{Kind: bucketsKind, Data: []byte("new")}),
	} {
		if a := n.call(t, "POST", "/-/restore", body); a.StatusCode != 400 || !regexp.MustCompile(want+".*nothing was changed").MatchString(a.body) {
			t.Errorf("got %d %s, want %q", a.StatusCode, a.body, want)
		}
	}
	if after := n.call(t, "GET", "/v1/usage?org=acme", "").body; after != before {
		t.Errorf("%s became %s", before, after)
	}
}

func TestRestoreReportsWhatItCannotUse(t *testing.T) {
	c := testConfig(t)
	withBillingLimits(t, &c)
	c.WallAhead = 400 * 24 * time.Hour // the target drops its reservation
	source := startNode(t, c)
	source.call(t, "POST", "/v1/charge/hourly/ann?cost=30", "")
	source.call(t, "POST", "/v1/reserve/daily/acme?cost=30", "")
	c.DataDir, c.WallAhead, c.RatingsLimit, c.Limits = t.TempDir(), 0, "daily", c.Limits[:1]
	a := startNode(t, c).call(t, "POST", "/-/restore", source.call(t, "GET", "/-/backup", "").body)
	if want := `"buckets":2,"stored":true,"dropped":1,"unknown_limits":["hourly"]`; !strings.Contains(a.body, want) {
		t.Errorf("got %s, want %s", a.body, want)
	}
}

// An upload may outlast the server's read timeout and exceed its bound for bodies. Only one transfer runs at a time.
func TestASlowAndLargeUpload(t *testing.T) {
	long(t)
	t.Parallel()
	c := testConfig(t)
	withBillingLimits(t, &c)
	n := startNode(t, c)
	body, upload := io.Pipe()
	go func() {
		io.WriteString(upload, "org,plan\n"+strings.Repeat(",\n", 1<<20))
		time.Sleep(callTimeout + time.Second)
		if a := n.call(t, "GET", "/-/backup", ""); a.StatusCode != http.StatusConflict {
			t.Errorf("a backup during an import: %d", a.StatusCode)
		}
		io.WriteString(upload, "acme,pro\n")
		upload.Close()
	}()
	r, _ := http.NewRequest("POST", "http://"+n.http+"/-/plans", body)
	r.Header.Set("Authorization", operatorsBearer(t, &n.cfg))
	resp, err := client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got, _ := io.ReadAll(resp.Body); !strings.Contains(string(got), `"customers":1,`) {
		t.Errorf("%s: %s", resp.Status, got)
	}
}
