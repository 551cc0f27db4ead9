package reservations

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestReplayFindsAReservationAndMakesNone(t *testing.T) {
	const call = "reserve/quota/acme?cost=100&idempotency_key=k"
	for _, strict := range []bool{false, true} {
		harness.Story(t, 3, fmt.Sprintf(keyedLimits, strict), func(net *memnet.Network, nodes []*harness.Operator) {
			a, b := nodes[0], nodes[1]
			post := func(o *harness.Operator, path, replay string, status int) (id string, _ http.Header) {
				r, w, server := httptest.NewRequestWithContext(o.T.Context(), http.MethodPost, "/v1/"+path, nil), httptest.NewRecorder(), o.Server()
				r.Header.Set("Authorization", fixture.OperatorBearer(o.T, &o.Config))
				r.Header.Set(api.HeaderWait, "5s")
				if replay != "" {
					r.Header.Set("X-RateLimit-Replay", replay)
				}
				server.ServeHTTP(w, r)
				if w.Code != status {
					o.T.Fatalf("strict=%v: %s: %d %s, want %d", strict, path, w.Code, w.Body, status)
				}
				if m := regexp.MustCompile(`"id":"(.*?)"`).FindStringSubmatch(w.Body.String()); m != nil {
					id = m[1]
				}
				return id, w.Header()
			}
			post(a, call, "only", 404)
			post(a, call, "yes", 400)
			post(a, "wait/"+call, "only", 400)
			post(a, "reserve/quota/acme", "only", 400)
			a.WantUsage("org=acme", 0, 0)

			id, header := post(a, "wait/"+call, "", 200)
			if _, marked := map[string][]string(header)[api.HeaderTimeout]; marked != strict {
				a.T.Errorf("strict=%v: the grant has the headers %v", strict, header)
			}
			time.Sleep(time.Second)
			for _, o := range nodes {
				if found, _ := post(o, call, "only", 200); found != id {
					o.T.Errorf("found %s, want %s", found, id)
				}
			}
			b.OK("POST /v1/settle/" + id + "?used=0")
			time.Sleep(time.Second)
			post(b, call, "only", 409)
			a.WantUsage("org=acme", 0, 0)

			harness.Partition(net, true, a.Machine, b.Machine, nodes[2].Machine)
			time.Sleep(20 * time.Second)
			post(a, call+"2", "only", map[bool]int{false: 404, true: 503}[strict])
		})
	}
}
