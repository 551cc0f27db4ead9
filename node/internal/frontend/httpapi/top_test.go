package httpapi_test

import (
	"encoding/json"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// Requests within the same second share one measurement, and each gets as many keys as it asked for.
func TestTopIsMeasuredOnceASecond(t *testing.T) {
	c := fixture.Config(t)
	s, authorization := harness.IdleServer(t, c), fixture.OperatorBearer(t, &c)
	synctest.Test(t, func(t *testing.T) {
		for i := range 30 {
			s.Node.Take("per-user", fmt.Sprint("user-", i), 100)
		}
		began := time.Now()
		var all sync.WaitGroup
		for i := range 10 {
			all.Go(func() {
				query, want := "", 20
				if i > 4 {
					query, want = "?n=5", 5
				}
				time.Sleep(time.Duration(i) * 90 * time.Millisecond)
				w := fixture.Serve(s, "GET /v1/top"+query, "localhost", "Authorization", authorization)
				var top api.Top
				err := json.Unmarshal(w.Body.Bytes(), &top)
				countsAllKeys := top.Live == 30 && top.Dry == 30
				if err != nil || top.WindowMS != 1000 || !countsAllKeys || len(top.DryKeys) != want {
					t.Errorf("%d %v %s", w.Code, err, w.Body)
				}
			})
		}
		all.Wait()
		if d := time.Since(began); d != limiter.TopWindow {
			t.Errorf("all had their answer after %v", d)
		}
	})
	for _, bad := range []string{"?n=0", "?n=101", "?n=x", "?n=", "?n=%zz"} {
		if w := fixture.Serve(s, "GET /v1/top"+bad, "localhost", "Authorization", authorization); w.Code != 400 {
			t.Errorf("%s: %d", bad, w.Code)
		}
	}
}
