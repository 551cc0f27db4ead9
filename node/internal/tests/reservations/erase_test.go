package reservations

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestErasingAUserKeepsTheReservationOfTheOrganization(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.Story(t, 3, `limits:
  - {name: per-org, key: org, capacity: 1000, window: month, counts: tokens}
  - {name: per-minute, key: org, capacity: 1000, window: minute, counts: tokens}
  - {name: per-user, key: user, capacity: 1000, window: month, counts: tokens}
  - {name: calls, key: user, capacity: 1, in_flight: true}
groups: {chat: [per-org, per-minute, per-user, calls]}`, func(_ *memnet.Network, nodes []*harness.Operator) {
		time.Sleep(5 * time.Second) // for a reservation made at its start, a node would not wait for the erased part in any case
		id := fixture.IDOf(nodes[0].Do("POST /v1/reserve/chat?org=acme&user=ann&tokens=100&ttl=5m", ""))
		nodes[1].OK("POST /-/erase/user=ann")
		for _, o := range nodes { // renew once a minute, so that the renewals fall into different windows of per-minute
			id = fixture.IDOf(o.Do("POST /v1/renew/"+id+"?tokens=10&ttl=5m", ""))
			time.Sleep(time.Minute)
		}
		nodes[0].Want("POST /v1/settle/"+id+"?tokens=5", `"limit":"per-org"`)
		wantUsed(nodes, "per-org/acme", 35)
		nodes[2].Want("GET /v1/buckets/per-user/ann", `"used":0,`)
		time.Sleep(20 * time.Minute)
		if unmatched(nodes[0].Machine) != 0 {
			t.Error("the settlement of the erased part is reported as dropped")
		}
	})
}
