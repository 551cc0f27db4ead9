package billing

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/seeds"
)

func (c *cluster) startNonVoter() *harness.Operator {
	t := c.leader.T
	m := harness.NewMachine(t, c.net, len(c.all), nodetest.Disk(t))
	m.Config = fixture.WithFile(t, m.Config, harness.AccountsFile(1, quotas))
	m.Config.NoVote = true
	m.Config.Join = []string{c.leader.Addr}
	m.Start()
	return harness.NewOperator(m)
}

// The voters cannot tell a non-voter that is cut off from one that is dead, so they keep no record
// for it. See L23 in the manual.
func TestANonVotersUsageCountsOnceOrIsReportedAfterALongPartition(t *testing.T) {
	seeds.SkipSlow(t)
	withCluster(t, quotas, func(c *cluster) {
		sidecar := c.startNonVoter()
		defer func() { sidecar.Stop() }()
		settle := func(key, ttl string) string {
			id := strings.Split(sidecar.Do("POST /v1/reserve/meter/"+key+"?cost=1&ttl="+ttl, ""), `"`)[3]
			return "POST /v1/settle/" + id + "?used=7"
		}
		const elsewhere = "POST /v1/charge/meter/repeated-elsewhere?cost=7&idempotency_key=a"
		const later = "POST /v1/charge/meter/repeated-later?cost=7&idempotency_key=b"
		expired := settle("expired", "20s")
		requests := []string{
			elsewhere, later, expired, settle("long-reservation", "1h"),
			"POST /v1/charge/meter/long-key?cost=7&idempotency_key=c&ttl=1h", "POST /v1/charge/meter/no-key?cost=7",
		}
		c.isolate(sidecar, true)
		time.Sleep(5 * time.Second)
		for _, request := range requests {
			sidecar.Want(request, `^200 .*"applied":false`)
		}
		c.leader.Want(elsewhere, `"applied":true`)
		remembersKey := func() bool {
			return !strings.Contains(c.leader.Server().Page(), `openclaw_idempotency_keys_held{table="requests"} 0`)
		}
		if !remembersKey() {
			t.Error("the leader does not report the key that it has just recorded")
		}

		time.Sleep(7 * time.Minute)
		if remembersKey() {
			t.Error("the leader keeps an expired key for a non-voter that may be dead")
		}
		sidecar.Crash()
		c.isolate(sidecar, false)
		sidecar.Start()
		time.Sleep(70 * time.Second) // longer than the horizon stands still after an outage

		sidecar.Want(later, `"applied":true`)
		sidecar.Want(expired, "^410 ")
		if !strings.Contains(sidecar.Log.String(), "limit=meter key=expired used=7") {
			t.Errorf("the dropped settlement is not logged:\n%s", sidecar.Log)
		}
		time.Sleep(time.Second) // a read on another node can lag
		for _, o := range []*harness.Operator{c.leader, sidecar} {
			o.Want("GET /v1/buckets/meter/expired", `"used":0,`)
			for _, key := range []string{"repeated-elsewhere", "repeated-later", "long-reservation", "long-key", "no-key"} {
				o.Want("GET /v1/buckets/meter/"+key, `"used":7,`)
			}
		}
	})
}
