package persistence

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestARepeatedInvoiceDoesNotUndoTheResetInABackup(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	move(t, "capacity: 1000, window: lifetime", func(old *harness.Operator, nodes []*harness.Operator) {
		a, b := nodes[0], nodes[1]
		invoice := func(o *harness.Operator, key, cleared string) {
			o.T.Helper()
			if got := o.Do("POST /v1/reset/api/"+key+"?idempotency_key=inv-1", ""); !strings.Contains(got, `"cleared":`+cleared) {
				o.T.Errorf("invoice of %s: %s, want %s cleared", key, got, cleared)
			}
		}
		old.OK("POST /v1/take/api/replayed?cost=120")
		restore(old.Do("GET /-/backup", ""), a)
		old.OK("POST /v1/take/api/replayed?cost=80", "POST /v1/take/api/idle?cost=200", "POST /v1/take/api/busy?cost=200")
		for _, key := range []string{"replayed", "idle", "busy"} {
			invoice(old, key, "200")
		}
		old.OK("POST /v1/take/api/busy?cost=40")
		billed := old.Do("GET /-/backup", "")
		time.Sleep(time.Minute)

		b.OK("POST /v1/take/api/busy?cost=5")
		invoice(b, "replayed", "120")
		invoice(b, "idle", "0")
		invoice(b, "busy", "5")
		for range 2 {
			restore(billed, a)
			b.OK("POST /v1/take/api/replayed?cost=1", "POST /v1/take/api/idle?cost=1")
			time.Sleep(30 * time.Second)
		}
		for _, o := range nodes {
			o.WantUsage("org=replayed", 2, 0)
			o.WantUsage("org=idle", 2, 0)
			o.WantUsage("org=busy", 40, 0)
		}
	})
}

func TestAResetInABackupAndItsRetryClearTheSameUsageOnce(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	const limits = "limits: [{name: api, key: org, capacity: 1000, window: lifetime}]"
	harness.Story(t, 3, limits, func(net *memnet.Network, nodes []*harness.Operator) {
		const invoice = "POST /v1/reset/api/ann?idempotency_key=inv-1"
		a, lost := nodes[0], nodes[2]
		a.OK("POST /v1/take/api/ann?cost=200")
		time.Sleep(time.Second)
		for _, o := range nodes[:2] {
			net.Cut(o.Addr, lost.Addr)
		}
		lost.OK(invoice + "&confirm=none")
		file := lost.Do("GET /-/backup?partial=true", "")
		time.Sleep(time.Minute)
		a.OK(invoice, "POST /v1/take/api/ann?cost=30")
		restore(file, a)
		time.Sleep(30 * time.Second)
		a.WantUsage("org=ann", 30, 0)
	})
}
