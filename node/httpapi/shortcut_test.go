package httpapi_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

const shortcutLimits = `
version: 1
keys: {user: {header: X-User}}
limits:
  - {name: rate, key: user, capacity: 10, refill_rate: 1/h}
  - {name: quota, key: user, capacity: 10, window: lifetime}
  - {name: amount, key: user, capacity: 10, refill_rate: 1/h, counts: tokens}
  - {name: slots, key: user, capacity: 1, in_flight: true}
  - {name: watched, key: user, capacity: 10, refill_rate: 1/h, shadow: true}
`

var reservationID = regexp.MustCompile(`"id":"([^"]+)"`)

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
	file, _, err := config.Parse("", []byte(shortcutLimits))
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, reserve, body, settle string) {
		play := func(t *testing.T, query, customer string) (log []string) {
			c := fixture.Config(t)
			c.Limits = file.Limits
			s := harness.IdleServer(t, c)
			s.Node.Limiter.Begin()
			call := func(method, target, body string) string {
				r, w := httptest.NewRequest(method, "/", strings.NewReader(body)), httptest.NewRecorder()
				r.URL.Path, r.URL.RawQuery, _ = strings.Cut(target, "?")
				r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
				s.ServeHTTP(w, r)
				log = append(log, fmt.Sprint(w.Code, w.Header(), reservationID.ReplaceAllString(w.Body.String(), "")))
				return w.Body.String()
			}
			for _, l := range c.Limits {
				first := call(http.MethodPost, "/v1/reserve/"+l.Name+"/ann"+query+reserve, body)
				call(http.MethodPost, "/v1/reserve/"+l.Name+customer+"cost=5", "")
				if id := reservationID.FindStringSubmatch(first); id != nil {
					call(http.MethodPost, "/v1/settle/"+id[1]+query+settle, "")
					call(http.MethodPost, "/v1/settle/"+id[1]+query+"used=3", "")
				}
				call(http.MethodGet, "/v1/bucket/"+l.Name+"/ann", "")
			}
			return log
		}
		synctest.Test(t, func(t *testing.T) {
			short, general := play(t, "?", "/ann?"), play(t, "?&", "?user=ann&")
			for i := range short {
				if short[i] != general[i] {
					t.Fatalf("response %d is\n%s\nwant\n%s", i, short[i], general[i])
				}
			}
		})
	})
}
