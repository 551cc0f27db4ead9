package reservations

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestAnEstimateInABackupIsRefundedOnce(t *testing.T) {
	const limits = `limits:
  - {name: quota, key: org, capacity: 9000, window: lifetime, counts: tokens}
  - {name: strict, key: org, capacity: 9000, window: lifetime, counts: tokens, strict: true}
  - {name: slow, key: org, capacity: 9000, refill_rate: 1/d, counts: tokens}
groups: {chat: [quota, strict, slow]}`
	for _, age := range []time.Duration{0, 3 * time.Hour} {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			start := func(ahead time.Duration) *harness.Machine {
				m := harness.StartCluster(t, net, 1, func(c *config.Config) { *c = fixture.WithFile(t, *c, harness.AccountsFile(1, limits)); c.WallAhead = ahead })[0]
				time.Sleep(5 * time.Second)
				return m
			}
			restore := func(m *harness.Machine, file string, used float64) {
				t.Helper()
				harness.NewOperator(m).Do("POST /-/restore", file)
				time.Sleep(12 * time.Second)
				for _, name := range []string{"quota", "strict", "slow"} {
					m.ExpectLevel(name+" after "+age.String(), name, "ann", 9000-used, 1)
				}
			}
			source := start(0)
			o := harness.NewOperator(source)
			o.OK("POST /v1/take/chat/ann?tokens=3000")
			id := newID(o, "POST /v1/reserve/chat/ann?tokens=1500&ttl=10s")
			file := o.Do("GET /-/backup", "")
			o.OK("POST /v1/settle/" + id + "?tokens=20")
			harness.RestartAfter(age, source)
			restore(source, file, 3020)
			source.Stop()

			empty := start(age)
			restore(empty, file, 3000)
			restore(empty, file, 3000)
			harness.RestartAfter(time.Hour, empty)
			restore(empty, file, 3000)
			empty.Stop()
		})
	}
}
