package accounts

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

const (
	plainQuota  = "limits: [{name: quota, key: org, capacity: 100, window: 3650d}]"
	strictQuota = "limits: [{name: quota, key: org, capacity: 100, window: 3650d, strict: true}]"
	strictRate  = "limits: [{name: quota, key: org, capacity: 100, refill_rate: 1/d, strict: true}]"
	otherQuota  = "limits: [{name: other, key: org, capacity: 100, window: lifetime}]"
)

// withStrictClockAhead runs a test on four of five nodes, after a minute without a majority. The
// clock of strict limits has kept running in that minute, while the ordinary refill clock has stood
// still, and cannot catch up until the fifth node returns.
func withStrictClockAhead(t *testing.T, yaml string, play func(isolateLast func(bool), nodes []*harness.Operator)) {
	fixture.SkipIfShort(t)
	harness.Story(t, 5, yaml, func(net *memnet.Network, nodes []*harness.Operator) {
		isolate := func(i int, cut bool) {
			for _, o := range nodes[:i] {
				harness.Partition(net, cut, nodes[i].Machine, o.Machine)
			}
		}
		time.Sleep(5 * time.Second)
		isolate(4, true)
		isolate(3, true)
		isolate(2, true)
		time.Sleep(time.Minute)
		isolate(3, false)
		isolate(2, false)
		time.Sleep(15 * time.Second)
		play(func(cut bool) { isolate(3, cut); time.Sleep(15 * time.Second) }, nodes[:4])
	})
}

func useBeforeErasure(o *harness.Operator) {
	o.OK("POST /v1/take/quota/ann?cost=60", "POST /v1/take/quota/bob?cost=60", "POST /v1/take/quota/cat?cost=60")
	time.Sleep(time.Second)
}

func eraseAndUse(o *harness.Operator) {
	o.OK("POST /-/erase/org=ann", "POST /-/erase/org=bob", "POST /v1/take/quota/bob?cost=7")
}

func wantOnlyUnerasedUsage(nodes ...*harness.Operator) {
	nodes[0].T.Helper()
	time.Sleep(15 * time.Second)
	for _, o := range nodes {
		o.WantUsage("org=ann", 0, 0)
		o.WantUsage("org=bob", 7, 0)
		o.WantUsage("org=cat", 60, 0)
	}
}

func TestAnErasureGoesByTheStrictClock(t *testing.T) {
	for name, yaml := range map[string]string{"quota": strictQuota, "rate": strictRate} {
		t.Run(name, func(t *testing.T) {
			var unaware, aware string
			var ended time.Time
			withStrictClockAhead(t, yaml, func(isolateLast func(bool), nodes []*harness.Operator) {
				useBeforeErasure(nodes[0])
				isolateLast(true)
				eraseAndUse(nodes[0])
				time.Sleep(time.Second)
				unaware, aware = nodes[3].Do("GET /-/backup?partial=true", ""), nodes[0].Do("GET /-/backup", "")
				isolateLast(false)
				wantOnlyUnerasedUsage(nodes...)
				nodes[0].Do("POST /-/restore?merge=true", unaware)
				nodes[0].Do("POST /-/restore?merge=true", aware)
				wantOnlyUnerasedUsage(nodes...)
				ended = time.Now()
			})
			for _, order := range [][]string{{aware, unaware}, {unaware, aware}} {
				harness.Story(t, 1, yaml, func(_ *memnet.Network, nodes []*harness.Operator) {
					time.Sleep(time.Until(ended))
					for _, backup := range order {
						nodes[0].Do("POST /-/restore?merge=true", backup)
					}
					wantOnlyUnerasedUsage(nodes...)
				})
			}
		})
	}
}

func TestUsageAfterAnErasureSurvivesAnEditOfStrict(t *testing.T) {
	for _, edit := range [][2]string{{plainQuota, strictQuota}, {strictQuota, plainQuota}} {
		withStrictClockAhead(t, edit[0], func(_ func(bool), nodes []*harness.Operator) {
			nodes[0].OK("POST /v1/charge/quota/cat?cost=60")
			eraseAndUse(nodes[0])
			nodes[0].Reload(2, edit[1])
			wantOnlyUnerasedUsage(nodes...)
		})
	}
}

func TestErasedUsageThatWasSetAsideDoesNotReturnFromADisk(t *testing.T) {
	tier.Full(t)
	for name, yaml := range map[string]string{"plain": plainQuota, "strict": strictQuota} {
		for _, first := range []string{"return", "revert"} {
			t.Run(name+"/"+first, func(t *testing.T) {
				withStrictClockAhead(t, yaml, func(_ func(bool), nodes []*harness.Operator) {
					a, away := nodes[0], nodes[3]
					a.OK("POST /v1/charge/quota/ann?cost=60", "POST /v1/charge/quota/bob?cost=60", "POST /v1/charge/quota/cat?cost=60")
					time.Sleep(time.Second)
					away.Reload(2, otherQuota)
					time.Sleep(time.Second)
					if err := away.Snapshot(away.T.Context()); err != nil {
						t.Fatal(err)
					}
					harness.Kill(away.Machine)
					time.Sleep(8 * time.Second)
					a.OK("POST /-/erase/org=ann", "POST /-/erase/org=bob")
					if first == "return" {
						away.Start()
						time.Sleep(10 * time.Second)
					}
					a.Reload(3, yaml)
					time.Sleep(10 * time.Second)
					a.OK("POST /v1/charge/quota/bob?cost=7")
					if first == "revert" {
						away.Start()
					}
					wantOnlyUnerasedUsage(nodes...)
				})
			})
		}
	}
}

func TestAnErasedSecretDoesNotNameTheNextAccount(t *testing.T) {
	seeds.SkipSlow(t)
	const plain = "limits: [{name: quota, key: {header: X-Key, hash: false}, capacity: 100, window: lifetime}]"
	for i := range 4 {
		writer, secret := i%2*2, []string{"hunter2", hexSecret}[i/2]
		harness.Story(t, 3, plain, func(net *memnet.Network, nodes []*harness.Operator) {
			key := nodes[0].KeyNames()[0]
			nodes[0].OK("PUT /-/plans/" + key + "=" + secret + ` {"blocked":"unpaid"}`)
			nodes[0].Reload(2, strings.Replace(plain, "hash: false", "hash: true", 1))
			time.Sleep(time.Second)
			harness.Partition(net, true, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
			time.Sleep(8 * time.Second)
			nodes[0].OK("POST /-/erase/" + key + "=" + secret)
			nodes[writer].OK("PUT /-/plans/" + key + "=" + secret + `?confirm=none {"overrides":{"quota":300}}`)
			harness.Partition(net, false, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
			time.Sleep(15 * time.Second)
			nodes[0].Reload(3, plain) // without hashing in the config, responses show the customer's name as it is stored
			time.Sleep(time.Second)
			for _, o := range nodes {
				if got := o.Want("GET /-/plans", "300"); strings.Contains(got, secret) || strings.Contains(got, "unpaid") {
					t.Errorf("written on node %d: %s", writer, got)
				}
			}
		})
	}
}

func TestATopUpAfterAnErasureCountsOnANodeThatMissedIt(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, plainQuota, func(net *memnet.Network, nodes []*harness.Operator) {
		topUp := func(want string, orgs ...string) {
			for _, org := range orgs {
				nodes[2].Want("POST /v1/topup/quota/"+org+"?tokens=500&confirm=none", want, "welcome")
			}
		}
		topUp("^200", "ann", "bob", "cat")
		harness.Partition(net, true, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
		time.Sleep(8 * time.Second)
		topUp(`"again":true`, "ann")
		nodes[0].OK("POST /-/erase/org=ann", "POST /-/erase/org=bob")
		topUp(`"again":true`, "bob", "cat")
		harness.Partition(net, false, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
		time.Sleep(15 * time.Second)
		for _, o := range nodes {
			o.WantUsage("org=ann", 0, 0)
			o.WantUsage("org=bob", 0, 500)
			o.WantUsage("org=cat", 0, 500)
		}
	})
}

// Snapshots do not include the clock of strict limits, so after a recovery that clock can be behind
// the time of a stored erasure. New usage must still count, although it seems to precede the erasure.
func TestStrictUsageCountsAfterATombstoneFromAClockThatIsAhead(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, plainQuota, func(net *memnet.Network, nodes []*harness.Operator) {
		nodes[2].Node.Refill().SetSteady(crdt.Instant(time.Hour))
		nodes[2].OK("POST /-/erase/org=bob")
		harness.Partition(net, true, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
		nodes[0].Reload(2, strictQuota)
		time.Sleep(15 * time.Second)
		nodes[0].OK("POST /v1/charge/quota/bob?cost=7", "POST /v1/charge/quota/cat?cost=60")
		wantOnlyUnerasedUsage(nodes[:2]...)
	})
}

// A wrong wall clock advances the ordinary clock, which also dates an erasure, but not the strict one.
func TestStrictUsageCountsAfterAnErasureWhileTheOrdinaryClockIsAhead(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, strictQuota, func(_ *memnet.Network, nodes []*harness.Operator) {
		time.Sleep(15 * time.Second)
		clock := nodes[2].Node.Refill()
		refill.CatchUp(clock, &clock.Shown[crdt.Quorum], crdt.Instant(time.Hour))
		time.Sleep(5 * time.Second)
		nodes[1].OK("POST /-/erase/org=bob")
		time.Sleep(5 * time.Second)
		nodes[0].OK("POST /v1/charge/quota/bob?cost=7", "POST /v1/charge/quota/cat?cost=60")
		wantOnlyUnerasedUsage(nodes...)
	})
}

func TestAStaleGrantDoesNotCancelATopUpAfterAnErasure(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, plainQuota, func(net *memnet.Network, nodes []*harness.Operator) {
		a, away := nodes[0], nodes[2]
		for _, org := range []string{"ann", "bob", "cat"} {
			away.Want("POST /v1/topup/quota/"+org+"?tokens=600", "^200", "welcome")
			away.OK("DELETE /v1/topup/quota/" + org + "?id=welcome")
		}
		harness.Partition(net, true, away.Machine, a.Machine, nodes[1].Machine)
		time.Sleep(15 * time.Second)
		a.OK("POST /-/erase/org=ann", "POST /-/erase/org=bob")
		away.Want("POST /v1/topup/quota/ann?tokens=600&confirm=none", "^200", "welcome")
		away.Want("POST /v1/topup/quota/cat?tokens=600&confirm=none", `"revoked":true`, "welcome")
		away.Want("POST /v1/topup/quota/bob?tokens=70&confirm=none", "^503", "welcome")
		a.Want("POST /v1/topup/quota/cat?tokens=70", "^409", "welcome")
		harness.Partition(net, false, away.Machine, a.Machine, nodes[1].Machine)
		time.Sleep(15 * time.Second)
		away.Want("POST /v1/topup/quota/bob?tokens=70", `"again":false`, "welcome")
		time.Sleep(time.Second)
		for _, o := range nodes {
			o.WantUsage("org=ann", 0, 600)
			o.WantUsage("org=bob", 0, 70)
			o.WantUsage("org=cat", 0, 0)
		}
	})
}
