package httpapi_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const shortcutLimits = `
limits:
  - {name: rate, key: user, capacity: 10, refill_rate: 1/h}
  - {name: quota, key: user, capacity: 10, window: lifetime}
  - {name: amount, key: user, capacity: 10, refill_rate: 1/h, counts: tokens}
  - {name: slots, key: user, capacity: 1, in_flight: true}
  - {name: watched, key: user, capacity: 10, refill_rate: 1/h, shadow: true}
`

var (
	reservationID = regexp.MustCompile(`"id":"([^"]+)"`)
	random        = regexp.MustCompile(`"(id|writer|retry_after_ms)":[^,}]+|Retry-After:\[\d+`)
)

// A query that starts with & and a key given by name mean the same, but avoid all shortcuts.
func FuzzShortcutsAgreeWithTheGeneralPath(f *testing.F) {
	for _, reserve := range []string{"cost=0", "cost=11", "cost=-1", "cost=99999999999999999", "=4", "tokens=4", "cost=4&ttl=1ms", "cost=4&ttl=90000ms",
		"cost=4&ttl=90000", "cost=4&ttl=3600001ms", "cost=4&5s", "cost=4&ttl=+5s"} {
		f.Add(reserve, "idempotency_key=a-1", "used=3")
	}
	for _, settle := range []string{"used=0", "used=20", "tokens=3", "=3", "used=", "used=99999999999999999", "used=1&used=2"} {
		f.Add("cost=6", "", settle)
	}
	f.Add("cost=4", "idempotency_key="+strings.Repeat("k", 256), "used=3")
	f.Add("cost=4", "ttl=5s", "used=3")
	f.Fuzz(func(t *testing.T, reserve, body, settle string) {
		play := func(o *harness.Operator, query, customer string) (log []string) {
			time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute))) // a start takes a random time, and expires_at must agree
			s, t := o.Server(), o.T
			call := func(method, target, body string) string {
				r, w := httptest.NewRequest(method, "/", strings.NewReader(body)), httptest.NewRecorder()
				r.URL.Path, r.URL.RawQuery, _ = strings.Cut(target, "?")
				r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
				r.Header.Set("Authorization", fixture.OperatorBearer(t, &o.Config))
				s.ServeHTTP(w, r)
				log = append(log, random.ReplaceAllString(fmt.Sprint(w.Code, w.Header(), w.Body), ""))
				return w.Body.String()
			}
			for _, l := range o.Config.Limits {
				first := call(http.MethodPost, "/v1/reserve/"+l.Name+"/ann"+query+reserve, body)
				call(http.MethodPost, "/v1/reserve/"+l.Name+customer+"cost=5", "")
				if id := reservationID.FindStringSubmatch(first); id != nil {
					call(http.MethodPost, "/v1/settle/"+id[1]+query+settle, "")
					call(http.MethodPost, "/v1/settle/"+id[1]+query+"used=3", "")
				}
				if bucket := call(http.MethodGet, "/v1/buckets/"+l.Name+"/ann", ""); !strings.Contains(bucket, `"capacity"`) {
					t.Fatal(bucket)
				}
			}
			if !reservationID.MatchString(call(http.MethodPost, "/v1/reserve/quota/bob?cost=1", "")) {
				t.Fatal(log[len(log)-1])
			}
			return log
		}
		var short, general []string
		harness.Story(t, 1, shortcutLimits, func(_ *memnet.Network, nodes []*harness.Operator) { short = play(nodes[0], "?", "/ann?") })
		harness.Story(t, 1, shortcutLimits, func(_ *memnet.Network, nodes []*harness.Operator) { general = play(nodes[0], "?&", "?user=ann&") })
		for i := range short {
			if short[i] != general[i] {
				t.Fatalf("response %d is\n%s\nwant\n%s", i, short[i], general[i])
			}
		}
	})
}
