package httpapi_test

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// export returns what each key has used, and the last cursor.
func export(o *harness.Operator, query string) (used map[string]float64, cursor string) {
	o.T.Helper()
	used = map[string]float64{}
	for {
		var page api.UsagePage
		if err := json.Unmarshal([]byte(o.Do("GET /-/usage?"+query+"&from="+cursor, "")), &page); err != nil {
			o.T.Fatal(err)
		}
		for _, u := range page.Usage {
			used[u.Key] += u.Used
		}
		if page.Next == "" {
			return used, cursor
		}
		cursor = page.Next
	}
}

func TestUsageExportListsEachKeyOnce(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		const customers = 10_500 // more than a page
		m := harness.StartCluster(t, net, 1, func(c *config.Config) {
			fixture.WithBillingLimits(t, c)
			c.Limits[0].MaxBuckets, c.WallAhead = customers, 24*time.Hour-time.Minute
		})[0]
		o := harness.NewOperator(m)
		for i := range customers {
			m.MustTake("daily", fmt.Sprint("org-", i), int64(2+i%7))
		}
		m.MustTake("daily", "in an overflow bucket", 5)
		m.MustTake("hourly", "of another limit", 5)
		check := func(query string) (cursor string) {
			t.Helper()
			used, cursor := export(o, query+"&partial=true") // one key is in an overflow bucket
			for i := range customers {
				if got := used[fmt.Sprint("org-", i)]; got != float64(2+i%7) || len(used) != customers {
					t.Fatalf("%s: org-%d has used %v, in a list of %d", query, i, got, len(used))
				}
			}
			return cursor
		}
		cursor := check("limit=daily")
		time.Sleep(61 * time.Second) // advance past midnight
		if status, body := o.Try("GET /-/usage?limit=daily&partial=true&from="+cursor, ""); status != 409 {
			t.Errorf("a cursor of yesterday: %d %.200s", status, body)
		}
		check("limit=daily&window=previous")
		if used, _ := export(o, "limit=daily"); len(used) != 0 {
			t.Errorf("%d keys in the new window", len(used))
		}
		m.Stop()
	})
}

func TestBulkRoutesRejectBadRequests(t *testing.T) {
	c := fixture.Config(t)
	fixture.WithBillingLimits(t, &c)
	n := harness.StartNode(t, c)
	for _, c := range []struct {
		call, body string
		status     int
		says       string
	}{
		{"GET /-/usage", "", 400, "the limit parameter is required"},
		{"GET /-/usage?limit=weekly", "", 404, "unknown limit"},
		{"GET /-/usage?limit=api", "", 400, "is a group"},
		{"GET /-/usage?limit=daily&window=last", "", 400, "current or previous"},
		{"GET /-/usage?limit=daily&windw=previous", "", 400, "windw"},
		{"GET /-/usage?limit=hourly&window=previous", "", 400, "does not keep its previous window"},
		{"GET /-/usage?limit=daily&from=7", "", 409, "restart the export"},
		{"POST /-/plans", "org,plan\na,pro\n\nb,por\n", 400, "line 4: unknown plan"},
		{"POST /-/plans", "org,daily\na,5\nb,many\n", 400, "line 3: daily:"},
		{"POST /-/plans", "org,daily.refill_rate\na,5/s\n", 400, "line 2: "},
		{"POST /-/plans?dry_run=true", "org,plan\na,pro\n", 400, "does not accept parameters"},
		{"GET /-/plans", "", 200, `"customers":[]`},
	} {
		method, path, _ := strings.Cut(c.call, " ")
		if a := n.Call(t, method, path, c.body); a.StatusCode != c.status || !strings.Contains(a.Text, c.says) {
			t.Errorf("%s: %d %s\nwant %d %s", c.call, a.StatusCode, a.Text, c.status, c.says)
		}
	}
}

func TestUploadsHaveBounds(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		m := harness.StartCluster(t, net, 1, func(*config.Config) {})[0]
		s := harness.NewOperator(m).Server()
		for path, bound := range map[string]int64{"/-/plans": 256 << 20, "/-/restore": 4 << 30} {
			r, w := httptest.NewRequest("POST", path, nil), httptest.NewRecorder()
			r.ContentLength = bound + 1
			r.Header.Set("Authorization", fixture.OperatorBearer(t, &m.Config))
			s.ServeHTTP(w, r)
			if w.Code != 413 || !strings.Contains(w.Body.String(), fmt.Sprint(bound>>20, " MiB")) {
				t.Errorf("%s: %d %s", path, w.Code, w.Body)
			}
		}
		m.Stop()
	})
}

// A node that has not loaded its stores would export or back up a part of the data.
func TestBulkRoutesWaitForTheNodeToCatchUp(t *testing.T) {
	c := fixture.Config(t)
	s := harness.IdleServer(t, c)
	for _, call := range []string{"GET /-/backup", "GET /-/usage?limit=per-user", "POST /-/restore", "POST /-/plans"} {
		if w := fixture.Serve(s, call, "localhost", "Authorization", fixture.OperatorBearer(t, &c)); w.Code != 503 {
			t.Errorf("%s: %d %s", call, w.Code, w.Body)
		}
	}
}

func TestUsageExportListsUnusedTopUps(t *testing.T) {
	harness.Story(t, 1, fixture.DailyPlans, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("POST /v1/take/quota/busy?cost=5", "POST /v1/topup/quota/busy?tokens=7", "POST /v1/topup/quota/idle?tokens=4", "POST /v1/topup/quota/idle?tokens=5")
		const rows = `"usage":\[{[^}]*"busy"[^}]*"used":5,[^}]*"topped_up":7,[^}]*},{[^}]*"idle"[^}]*"used":0,[^}]*"topped_up":9,[^}]*}\]`
		a.Want("GET /-/usage?limit=quota", rows)
		a.Stop()
		time.Sleep(24 * time.Hour)
		a.Start()
		time.Sleep(5 * time.Second)
		a.Want("GET /-/usage?limit=quota&window=previous", rows)
		a.Want("GET /-/usage?limit=quota", `"usage":\[\]`)
	})
}
