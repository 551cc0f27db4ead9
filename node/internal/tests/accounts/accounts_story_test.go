package accounts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const refillingPlans = `limits: [{name: calls, key: org, capacity: 100, refill_rate: 100/d}]
plans: {pro: {calls: {capacity: 10000, refill_rate: 200/d}}, trial: {calls: {capacity: 10, refill_rate: 10/d}}}`

func TestUsageAndDebtsOfPlansSurviveARestart(t *testing.T) {
	harness.Story(t, 1, refillingPlans, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		for i := range 40 {
			a.OK(fmt.Sprintf("PUT /-/plans/org=c%d?plan=pro", i), fmt.Sprintf("POST /v1/take/calls/c%d?cost=9000", i))
		}
		a.OK("PUT /-/plans/org=ann?plan=trial", "POST /v1/charge/calls/ann?cost=18")
		a.OK(`PUT /-/plans/org=bob {"overrides":{"calls":50000}}`, "POST /v1/take/calls/bob?cost=40000")
		a.Restart()
		time.Sleep(time.Minute)
		for i := range 40 {
			a.WantUsage(fmt.Sprint("org=c", i), 9000, 0)
		}
		a.WantUsage("org=ann", 18, 0)
		a.WantUsage("org=bob", 40000, 0)
	})
}

func TestADowngradeIsAppliedOnce(t *testing.T) {
	harness.Story(t, 3, refillingPlans, func(_ *memnet.Network, nodes []*harness.Operator) {
		a, b := nodes[0], nodes[1]
		a.OK("PUT /-/plans/org=ann?plan=pro", "PUT /-/plans/org=bob?plan=pro", "POST /v1/take/calls/ann?cost=900", "POST /v1/take/calls/bob?cost=50")
		time.Sleep(time.Second)
		a.Want("PUT /-/plans/org=ann?plan=", `"nodes":3`)
		a.OK("PUT /-/plans/org=bob?plan=")
		b.OK("POST /v1/charge/calls/bob?cost=130")
		time.Sleep(30 * time.Second)
		for _, o := range nodes {
			o.WantUsage("org=ann", 100, 0)
			o.WantUsage("org=bob", 180, 0)
		}
	})
}

func TestWritesOnBothSidesOfAPartitionAreKept(t *testing.T) {
	harness.Story(t, 3, fixture.DailyPlans, func(net *memnet.Network, nodes []*harness.Operator) {
		a, b, c := nodes[0], nodes[1], nodes[2]
		harness.Partition(net, true, c.Machine, a.Machine, b.Machine)
		time.Sleep(5 * time.Second)
		a.Want("PUT /-/plans/org=acme?plan=pro", `"nodes":2`)
		c.Want("PUT /-/plans/org=acme?blocked=unpaid&confirm=none", `"nodes":1`)
		b.OK(`PUT /-/plans/org=acme {"overrides":{"quota":7}}`)
		a.Want("POST /v1/topup/quota/ann?tokens=50", `"again":false,"idempotent":true`, "same")
		b.Want("POST /v1/topup/quota/ann?tokens=50", `"topped_up":50,.*"again":true`, `"same"`)
		b.Want("POST /v1/topup/quota/ann?tokens=51", `^409 .*a top-up of 50 tokens`, "same")
		c.Want("POST /v1/topup/quota/ann?tokens=50&confirm=none", `^200 `, "same")
		a.Want("POST /v1/topup/quota/ann?tokens=100", `^200 `, "differs")
		c.Want("POST /v1/topup/quota/ann?tokens=300&confirm=none", `^200 `, "differs")
		harness.Partition(net, false, c.Machine, a.Machine, b.Machine)
		time.Sleep(20 * time.Second)
		for _, o := range nodes {
			o.Want("GET /-/plans/org=acme", `"plan":"pro","blocked":"unpaid",.*"overrides":\[{"limit":"quota","capacity":7,`)
			o.WantUsage("org=ann", 0, 350)
		}
		c.Want("DELETE /v1/topup/quota/ann?id=differs", `"tokens":300,"topped_up":50,.*"revoked":true`)
		a.Want("POST /v1/topup/quota/ann?tokens=300", `"topped_up":50,.*"again":true,.*"revoked":true`, "differs")
		a.Want("DELETE /v1/topup/quota/ann?id=other", `^404 `)
	})
}

func TestAcknowledgedWritesSurviveACrash(t *testing.T) {
	harness.Story(t, 1, "limits: [{name: calls, key: org, capacity: 100, refill_rate: 100/d}, {name: quota, key: org, capacity: 10, window: 3650d}]\nplans: {pro: {calls: 1000}}", func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("PUT /-/plans/org=ann?plan=pro", "POST /v1/take/calls/ann?cost=900", "POST /-/snapshot")
		a.OK("PUT /-/plans/org=ann?plan=", "PUT /-/plans/org=bad?blocked=fraud", "POST /v1/topup/quota/ann?tokens=50000")
		harness.Kill(a.Machine)
		a.Start()
		a.WantUsage("org=ann", 100, 0)
		a.Want("POST /v1/take/quota/bad", "^403 ")
		a.Want("POST /v1/take/quota/ann?cost=50010", "^200 ")
	})
}

func TestTopUpsAddToTheCapacity(t *testing.T) {
	harness.Story(t, 2, "limits: [{name: credits, key: org, capacity: 10, window: 3650d, warn_at: 50%}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		a, b := nodes[0], nodes[1]
		a.Want("POST /v1/topup/credits/ann?tokens=500", `"topped_up":500,"remaining":510,"capacity":10,.*"idempotent":false`)
		if _, err := a.TopUp("credits", "bob", "", 500); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for _, org := range []string{"ann", "bob"} {
			b.Want("POST /v1/take/credits/"+org+"?cost=100", `^200 "credits";q=510;.*"remaining":410,"capacity":10,"refill_rate":0,"topped_up":500,.*"backup":false}`)
			b.Want("POST /v1/take/credits/"+org+"?cost=511", `^400 .*capacity of \\"credits\\" \(510\)`)
			b.Want("POST /v1/take/credits/"+org+"?cost=200", `"warning":\["credits"\]`)
			b.OK("POST /v1/credit/credits/" + org + "?tokens=50")
			a.OK("POST /v1/topup/credits/" + org + "?tokens=1000")
			time.Sleep(time.Second)
			a.WantUsage("org="+org, 250, 1500)
			a.Want("POST /v1/topup/credits/"+org+"?tokens=999999999000", `^400 .*top-ups cannot exceed`)
		}
	})
}

func TestCustomersWithAnAccountGetABucketAtMaxBuckets(t *testing.T) {
	harness.Story(t, 2, strings.Replace(fixture.DailyPlans, "day}", "day, max_buckets: 1}", 1), func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("POST /v1/take/quota/free?cost=2", "PUT /-/plans/org=plan?plan=pro", `PUT /-/plans/org=override {"overrides":{"quota":2000}}`, "POST /v1/topup/quota/grant?tokens=1000")
		for _, org := range []string{"plan", "override", "grant"} {
			a.OK("POST /v1/take/quota/" + org)
		}
		for i := range 500 {
			a.Send(fmt.Sprint("POST /v1/take/quota/stranger", i))
		}
		for _, org := range []string{"plan", "override", "grant"} {
			a.OK("POST /v1/take/quota/"+org+"?cost=1500", "POST /v1/charge/quota/"+org+"?cost=7000")
		}
		time.Sleep(time.Second)
		a.Restart()
		a.WantUsage("org=free", 2, 0)
		for _, o := range nodes {
			o.WantUsage("org=plan", 8501, 0)
			o.WantUsage("org=override", 8501, 0)
			o.WantUsage("org=grant", 8501, 1000)
		}
	})
}

func TestConcurrentCreditsLeaveNoSurplus(t *testing.T) {
	harness.Story(t, 3, "limits: [{name: quota, key: org, capacity: 100, window: day}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/take/quota/ann?cost=100")
		time.Sleep(time.Second)
		for _, o := range nodes {
			o.Want("POST /v1/credit/quota/ann?tokens=100", `"tokens":100,`)
		}
		time.Sleep(time.Second)
		nodes[0].OK("POST /v1/take/quota/ann?cost=60")
		nodes[1].OK("POST /v1/charge/quota/ann?cost=30")
		time.Sleep(time.Second)
		nodes[2].Want("POST /v1/take/quota/ann?cost=11", `^429 .*"remaining":10,`)
	})
}

func TestAQuotaKeepsItsPreviousWindow(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.Story(t, 1, fixture.DailyPlans, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		untilMidnight := func(less time.Duration) { // stops the node meanwhile, because simulating a running one until midnight is slow
			a.Stop()
			time.Sleep(time.Until(time.Now().Truncate(24 * time.Hour).Add(24*time.Hour - less)))
			a.Start()
		}
		untilMidnight(time.Minute)
		a.Want("POST /v1/topup/quota/ann?tokens=7", "^200 ", "first")
		reserve := func() string {
			_, body, _ := strings.Cut(a.Send("POST /v1/reserve/quota/ann?cost=100&ttl=5m"), "{")
			return fixture.IDOf(body)
		}
		less, more, renewed := reserve(), reserve(), reserve()
		time.Sleep(2 * time.Minute)
		a.OK("POST /v1/take/quota/ann?cost=1", "POST /v1/settle/"+less+"?used=30", "POST /v1/settle/"+more+"?used=120")
		renewed = fixture.IDOf(a.Send("POST /v1/renew/" + renewed + "?used=5&ttl=1m"))
		a.OK("POST /v1/settle/" + renewed + "?used=9")
		a.Want("POST /v1/topup/quota/ann?tokens=7", `"again":true`, "first")
		check := func() {
			t.Helper()
			a.WantUsage("org=ann&window=previous", 30+100+5, 7)
			a.WantUsage("org=ann", 1+20+9, 0)
		}
		check()
		a.Reload(2, strings.Replace(fixture.DailyPlans, "day}", "day, on_partition: share}", 1))
		check()
		a.Restart()
		check()
		a.Reload(3, "limits: [{name: other, key: org, capacity: 1, window: day}]")
		a.Restart()
		a.Reload(4, fixture.DailyPlans)
		check()
		untilMidnight(-time.Minute)
		a.WantUsage("org=ann&window=previous", 1+20+9, 0)
		a.WantUsage("org=ann", 0, 0)
	})
}

func TestOverrides(t *testing.T) {
	harness.Story(t, 1, `limits:
  - {name: burst, key: [org, user], capacity: 10, refill_rate: 1/d}
  - {name: daily, key: org, capacity: 100, window: day}
  - {name: per-user, key: user, capacity: 100, window: day}
plans: {pro: {burst: {capacity: 20, refill_rate: 86400/d}}}`, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("PUT /-/plans/org=acme?plan=pro", "PUT /-/plans/user=eve?plan=pro", `PUT /-/plans/org=acme {"overrides":{"burst":50,"daily":{"capacity":"3"}}}`)
		a.Want("POST /v1/take/burst/acme|ann?cost=40", `"remaining":10,"capacity":50,"refill_rate":1,`)
		a.Want("POST /v1/take/burst/acme|eve", `"capacity":20,`)
		a.Want("POST /v1/take/daily/acme?cost=4", `^400 .*exceeds_capacity`)
		a.OK(`PUT /-/plans/org=acme {"overrides":{"burst":{"refill_rate":"120/m"}}}`)
		a.Want("GET /v1/buckets/burst/acme|ann", `"used":20,"reserved":0,"capacity":20,"refill_rate":2,`)
		for overrides, detail := range map[string]string{
			`{"dayly":5}`: "did you mean daily", `{"daily":-1}`: "from 0 to", `{"daily":{"refill_rate":1}}`: "has no refill_rate", `{"per-user":5}`: "is not keyed by org",
			`{"daily":{}}`: "capacity must be from 0", `{"daily":{"capacty":1}}`: "unknown field", `[5]`: "overrides: expected", `{"daily":1,"daily":2}`: "twice",
		} {
			a.Want(`PUT /-/plans/org=acme {"blocked":"x","overrides":`+overrides+`}`, "^400 .*"+detail)
		}
		a.Want(`PUT /-/plans/org=acme {"overrides":{"burst":null}}`, `"plan":"pro","changed":"[^"]*","overrides":\[{"limit":"daily","capacity":3,"refill_rate":0}\]`)
		a.Want("GET /-/plans?orphaned=true", `"customers":\[\]`)
		a.Reload(2, "limits: [{name: per-user, key: user, capacity: 100, window: day}]\nplans: {pro: {}}")
		a.Want("GET /-/plans?orphaned=true", `"customers":\[{"customer":"org=acme",.*"orphaned":true}\]`)
		a.Want("PUT /-/plans/org=acme?blocked=x", "^400 .*can only be removed")
		a.OK("DELETE /-/plans/org=acme")
		a.Want("GET /-/plans", `"customers":\[{"customer":"user=eve"[^{]*\]`)
	})
}

func TestATopUpRetriedAcrossAPartitionAndMidnightCountsOnce(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, fixture.DailyPlans, func(net *memnet.Network, nodes []*harness.Operator) {
		a, b, c := nodes[0], nodes[1], nodes[2]
		harness.StopAll(a.Machine, b.Machine, c.Machine)
		time.Sleep(time.Until(time.Now().Truncate(24 * time.Hour).Add(24*time.Hour - 30*time.Second)))
		harness.StartAll(a.Machine, b.Machine, c.Machine)
		time.Sleep(5 * time.Second)
		harness.Partition(net, true, c.Machine, a.Machine, b.Machine)
		a.Want("POST /v1/topup/quota/ann?tokens=500", "^200", "pay1")
		a.OK("POST /v1/take/quota/ann?cost=1500")
		time.Sleep(40 * time.Second)
		c.Want("POST /v1/topup/quota/ann?tokens=500&confirm=none", "^200", "pay1")
		harness.Partition(net, false, c.Machine, a.Machine, b.Machine)
		time.Sleep(20 * time.Second)
		for _, o := range nodes {
			o.WantUsage("org=ann&window=previous", 1500, 500)
			o.WantUsage("org=ann", 0, 0)
		}
	})
}

func TestATopUpByTheHashOfAnAPIKey(t *testing.T) {
	harness.Story(t, 1, strings.Replace(fixture.DailyPlans, "key: org", "key: {header: Authorization, hash: true}", 1), func(_ *memnet.Network, nodes []*harness.Operator) {
		a, hashOf := nodes[0], func(key string) string { return string(api.AppendHash(nil, key)) }
		a.OK("PUT /-/plans/authorization=planned?plan=pro", "POST /v1/take/quota?authorization=used&cost=3")
		for key, used := range map[string]float64{"planned": 0, "used": 3} {
			a.Want("POST /v1/topup/quota?tokens=500&authorization="+hashOf(key), "^200", "one")
			a.Want("POST /v1/topup/quota?tokens=70&authorization="+key, "^200", "two")
			a.WantUsage("authorization="+key, used, 570)
			a.OK("DELETE /v1/topup/quota?id=two&authorization=" + hashOf(key))
			a.WantUsage("authorization="+key, used, 500)
		}
	})
}

func TestATopUpThatIsNotDurableIsSafeToRepeat(t *testing.T) {
	harness.Story(t, 1, fixture.DailyPlans, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		journal := filepath.Join(a.Machine.Config.DataDir, "journal")
		if err := errors.Join(os.RemoveAll(journal), os.WriteFile(journal, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		a.Want("POST /v1/topup/quota/ann?tokens=500", "^503.*revoked")
		if err := os.Remove(journal); err != nil {
			t.Fatal(err)
		}
		a.Want("POST /v1/topup/quota/ann?tokens=500", "^200")
		a.WantUsage("org=ann", 0, 500)
	})
}

func TestADowngradeReachesBucketsWithSeveralKeys(t *testing.T) {
	harness.Story(t, 1, strings.Replace(refillingPlans, "key: org", "key: [user, org]", 1), func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		for _, org := range []string{"acme", "a%7Cb", "100%25", strings.Repeat("o", 200)} {
			keys := "user=" + strings.Repeat("u", 100) + "&org=" + org
			a.OK("PUT /-/plans/org="+org+"?plan=pro", "POST /v1/take/calls?cost=5000&"+keys, "PUT /-/plans/org="+org+"?plan=trial", "PUT /-/plans/org="+org+"?plan=pro")
			a.WantUsage(keys, 10, 0)
		}
	})
}

// The refill clock lags during a partition, so a bucket seems to have been used after the erasure
// until the clock has caught up.
func TestErasureInPartitionAppliesSoonAfterHealing(t *testing.T) {
	harness.Story(t, 3, fixture.DailyPlans, func(net *memnet.Network, nodes []*harness.Operator) {
		a, b, c := nodes[0], nodes[1], nodes[2]
		for i := range 3 {
			a.OK(fmt.Sprintf("POST /v1/take/quota/c%d?cost=100", i))
			time.Sleep(200 * time.Millisecond)
			harness.Partition(net, true, c.Machine, a.Machine, b.Machine)
			c.OK(fmt.Sprint("POST /-/erase/org=c", i, "?confirm=none"))
			time.Sleep(3 * time.Second)
			harness.Partition(net, false, c.Machine, a.Machine, b.Machine)
			time.Sleep(5 * time.Second)
			for _, o := range nodes {
				o.WantUsage(fmt.Sprint("org=c", i), 0, 0)
			}
		}
	})
}

func TestReloadForgivesWhenAPlanGetsItsFirstNumbers(t *testing.T) {
	const limits = "limits: [{name: calls, key: org, capacity: 100, refill_rate: 100/d}]\n"
	harness.Story(t, 1, limits+"plans: {trial: {}}", func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("PUT /-/plans/org=ann?plan=trial", "POST /v1/take/calls/ann?cost=70")
		a.Reload(2, limits+"plans: {trial: {calls: 10}}")
		a.WantUsage("org=ann", 10, 0)
	})
}

func TestErasureDiscardsReservationsOfAnAbsentLimit(t *testing.T) {
	harness.Story(t, 1, fixture.DailyPlans, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		r, err := a.Reserve("quota", "ann", 5, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		a.Reload(2, "limits: [{name: other, key: org, capacity: 1, window: day}]")
		a.OK("POST /-/erase/org=ann")
		a.Reload(3, fixture.DailyPlans)
		a.Want("POST /v1/settle/"+r.ID+"?used=50", "^410 ")
	})
}

func TestEvictionDoesNotHideASurplusOfCredits(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, "limits: [{name: quota, key: org, capacity: 100, window: day, max_buckets: 1}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		for i := range 8 { // repeat, because the background sweep reaches the bucket at a different time on each node
			nodes[0].OK("POST /v1/take/quota/ann?cost=10")
			time.Sleep(time.Second)
			nodes[1].WantUsage("org=ann", 10, 0)
			for _, o := range nodes {
				o.OK("POST /v1/credit/quota/ann?tokens=10")
			}
			time.Sleep(time.Duration(2*i+1) * time.Second)
		}
	})
}

func TestStaleCopyOfABucketIsNotRefilledAtANewRate(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.Story(t, 3, "limits: [{name: calls, key: org, capacity: 100, refill_rate: 1/d}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		a, c := nodes[0], nodes[2]
		a.OK("POST /v1/take/calls/ann?cost=100")
		time.Sleep(time.Second)
		c.Stop()
		time.Sleep(10 * time.Minute)
		a.OK(`PUT /-/plans/org=ann {"overrides":{"calls":{"refill_rate":"1/m"}}}`)
		c.Start()
		time.Sleep(10 * time.Second)
		for _, o := range nodes {
			o.WantUsage("org=ann", 100, 0)
		}
	})
}

func TestAPlanChangeAndACrashRepeatNoRefund(t *testing.T) {
	harness.Story(t, 1, refillingPlans, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("POST /v1/take/calls/ann?cost=50", "POST /v1/reserve/calls/ann?cost=30&ttl=1s", "POST /-/snapshot")
		time.Sleep(3500 * time.Millisecond)
		a.WantUsage("org=ann", 50, 0)
		a.OK("PUT /-/plans/org=ann?plan=pro")
		harness.Kill(a.Machine)
		a.Start()
		time.Sleep(10 * time.Second)
		a.WantUsage("org=ann", 50, 0)
	})
}

// A stored reservation records only the second in which it was made. Here the limit is edited to
// count another amount within that second.
func TestASettlementNamesTheAmountOfAnyVersionOfItsLimit(t *testing.T) {
	const requests = "limits: [{name: calls, key: org, capacity: 50, window: hour}]"
	harness.Story(t, 1, requests, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		time.Sleep(100 * time.Millisecond)
		a.Reload(2, strings.Replace(requests, "window", "counts: tokens, window", 1))
		id := regexp.MustCompile(`"id":"([^"]*)"`).FindStringSubmatch(a.Want("POST /v1/reserve/calls/ann?tokens=25&ttl=20m", "^200"))[1]
		a.Restart()
		time.Sleep(300 * time.Millisecond)
		a.Reload(3, requests)
		a.Want("POST /v1/settle/"+id+"?tokens=6", "^200")
		a.WantUsage("org=ann", 6, 0)
	})
}
