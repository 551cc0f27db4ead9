package frontends

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestEveryFrontEndLogsADenialOnce(t *testing.T) {
	seeds.SkipSlow(t)
	f := startFrontEnds(t, `
keys: {org: {header: X-Org}, user: {header: X-User-ID}}
limits:
  - {name: plain, key: org, capacity: 1, refill_rate: 1/d}
  - {name: strict, key: org, capacity: 1, refill_rate: 1/d, strict: true}
envoy: {domains: {edge: [{match: [{key: plain}], limit: plain}, {match: [{key: strict}], limit: strict}]}}
`)
	senders := map[string]func(sameTake) outcome{
		"take":     func(k sameTake) outcome { return f.post("take", k) },
		"reserve":  func(k sameTake) outcome { return f.post("reserve", k) },
		"batch":    func(k sameTake) outcome { return f.batch(k, false) },
		"atomic":   func(k sameTake) outcome { return f.batch(k, true) },
		"embedded": func(k sameTake) outcome { return f.middleware(k, true) },
		"client":   func(k sameTake) outcome { return f.middleware(k, false) },
		"check":    f.check, "TAKE": f.redisTake, "DECIDE": f.redisDecide, "envoy": f.askEnvoy, "Node.Take": f.nodeTake, "Node.Decide": f.nodeDecide,
		"Node.Reserve": func(k sameTake) outcome {
			reserved, _ := f.Reserve(k.limit, k.key, 1, time.Minute)
			return reserved.ID
		},
	}
	for name, send := range senders {
		for range 3 {
			send(sameTake{limit: "plain", key: name})
			send(sameTake{limit: "strict", key: name})
		}
	}
	var all api.Denials
	if err := json.Unmarshal([]byte(f.Call(t, "GET", "/v1/denials", "", "Authorization", fixture.OperatorBearer(t, &f.Endpoint.Config)).Text), &all); err != nil || len(all.Denials) != 2*len(senders) {
		t.Fatalf("there are %d rows, want %d (%v)", len(all.Denials), 2*len(senders), err)
	}
	for _, d := range all.Denials {
		if d.Count != 2 {
			t.Errorf("%s has %d denials of %s, want 2", d.Key, d.Count, d.Limit)
		}
	}
}
