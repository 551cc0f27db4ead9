package deploy_test

import (
	"maps"
	"testing"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/tier"
)

// TestTheStandbyGuide follows the guide through a failover and a failback.
// TestFailbackAfterALongOutage covers longer outages, in virtual time.
func TestTheStandbyGuide(t *testing.T) {
	tier.Full(t)
	s := startStandbySite(t)
	events := startEventCounter(t)
	s.setWebhook(s.primary, events.section)
	app := &ledgerClient{T: t, addr: s.balancer, ledger: map[string]balance{}}
	wantTraffic := func(cluster string) {
		t.Helper()
		if !app.reaches(cluster) {
			t.Fatalf("HAProxy does not send requests to the %s", cluster)
		}
	}
	nodetest.Eventually(t, "HAProxy listens", func() bool { return app.reaches("primary") })

	t.Log("the cron job keeps the standby warm")
	app.visit(1, "acme")
	app.spend("take", "warned-early", 1)
	app.wantLedger(s.primary)
	s.run(s.cronJob)
	s.run("cp edge.backup stale.backup")
	app.visit(2, "acme")
	app.spend("take", "warned-early", 8500)
	events.wantNext(t, "quota.warning", "warned-early")
	onPrimary := app.reserve("settled-on-primary")
	onStandby := app.reserve("settled-on-standby")
	onBoth := app.reserve("settled-on-both")
	afterFailback := app.reserve("settled-after-failback")
	app.wantLedger(s.primary)
	(&ledgerClient{T: t, addr: s.primary[0].HTTP}).abandon(afterFailback.org) // on the node that is copied next
	s.run(s.cronJob)
	app.wantLedger(s.standby)
	copied := &ledgerClient{T: t, ledger: maps.Clone(app.ledger)}

	t.Log("the primary serves requests that no copy has, and loses its majority")
	app.visit(4, "acme", "newcomer")
	app.spend("take", "spends-twice", 8500)
	app.settle(onPrimary, 30)
	app.settle(onBoth, 40)
	uncopied := app.reserve("uncopied")
	app.wantLedger(s.primary)
	events.wantNext(t, "quota.warning", "spends-twice")
	s.awaitLog("has no server available", s.primary[1:].kill)
	nodetest.Eventually(t, "HAProxy fails over", func() bool { return app.reaches("standby") })
	s.wantFailure(s.cronJob, "no majority")
	s.primary[0].Stop()
	s.wantFailure(s.cronJob, s.primary[0].HTTP)
	copied.wantLedger(s.standby)

	t.Log("the standby serves")
	s.setWebhook(s.primary, "")
	s.setWebhook(s.standby, events.section)
	events.wantNext(t, "quota.warning", "warned-early") // again, although it was sent before the last copy
	app.visit(8, "acme", "newcomer")
	app.spend("take", "spends-twice", 8500)
	app.settle(onStandby, 700)
	app.record(onBoth.org, balance{reserved: standbyEstimate}) // it is still open here
	app.settle(onBoth, 40)
	for _, id := range uncopied.ids {
		app.post("/v1/settle/"+id+"?used=50", "", 404)
	}
	app.spend("charge", uncopied.org, 50)
	events.wantNext(t, "quota.warning", "spends-twice")
	s.run("OPENCLAW_ADMIN_TOKEN=$(cat token) openclaw-edge restore stale.backup --merge --addr " + s.standby[1].HTTP)

	t.Log("the primary returns")
	s.awaitLog("primary/p1 is UP", s.primary.restart)
	wantTraffic("standby")
	s.reload("systemctl reload haproxy")
	wantTraffic("primary") // as the guide warns
	s.run(s.recordFailover)
	s.reload("systemctl reload haproxy")
	wantTraffic("standby")
	s.run(s.cronJob)
	app.wantLedger(s.standby)
	events.wantNext(t, "quota.exhausted", "spends-twice")

	t.Log("fail back")
	s.run(s.failBack[0])
	s.wantFailure(s.failBack[1], "already has usage")
	s.primary.empty()
	s.reload(s.failBack[1])
	wantTraffic("primary")
	app.wantLedger(s.primary)
	draining := &ledgerClient{T: t, addr: s.standby[1].HTTP, ledger: app.ledger} // like the old HAProxy process
	draining.visit(16, "acme", "latecomer")
	whileDraining := draining.reserve("acme")
	app.wantLedger(s.standby)
	app.visit(32, "acme", "latecomer")
	app.settle(afterFailback, 60)
	s.run(s.failBack[2])
	app.wantLedger(s.primary)
	app.settle(whileDraining, 70)
	s.setWebhook(s.standby, "")
	s.setWebhook(s.primary, events.section)
	s.standby.empty()
	app.spend("take", "warned-last", 8500)
	events.wantNext(t, "quota.warning", "warned-last")
	app.wantLedger(s.primary)
	s.run(s.cronJob)
	app.wantLedger(s.standby)
}
