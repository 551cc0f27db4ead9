package page_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/testnet/chromium"
)

func TestARetriedResetOrUnlockKeepsWhatHappenedSince(t *testing.T) {
	d, g, _ := openDesk(t, 1, `
limits:
  - {name: monthly, capacity: 100, window: month}
  - {name: login, key: ip, capacity: 1, refill_rate: 1/h, lockout: 30m}`)
	retry := func(action string, meanwhile func(), receipt string) {
		g.failWrites(afterNode(hangUp))
		d.submit(action, nil)
		d.Until("the response is lost", visible("#sure-refusal"))
		g.repair()
		meanwhile()
		d.confirm(receipt)
	}
	d.takeUntil(http.StatusOK, 0, "monthly", "key=ann&cost=60")
	d.lookUp("key", "ann")
	retry("reset", func() { d.takeUntil(http.StatusOK, 0, "monthly", "key=ann&cost=7") }, "Reset monthly")
	d.reload()
	d.Until("the newer usage stays", chromium.Says("#usage", "7 of 100 used"))

	lockOut := func() {
		d.want(http.StatusOK, 0, "POST /v1/reset/login/192.0.2.1", "") // after an unlock alone, no lockout starts for a while
		d.takeUntil(http.StatusTooManyRequests, 0, "login", "ip=192.0.2.1")
	}
	lockOut()
	d.lookUp("ip", "192.0.2.1")
	retry("unlock", lockOut, "Unlocked login")
	d.reload()
	d.Until("the newer lockout stays", chromium.Says("#why", "locked out"))
}

func TestCancelIsOfferedOnlyWhileItCancels(t *testing.T) {
	s := newShift(t)
	c := s.customers[0]
	s.arrive(c, "typed")
	const cancel = `#sure [type="button"]`
	s.click(`[data-action="topup"]`)
	s.Do(chromedp.SendKeys(`[name="tokens"]`, "5"))
	s.click(cancel)
	s.checkNode()

	released := make(chan struct{})
	s.gateway.failWrites(func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		select {
		case <-released:
			node.ServeHTTP(w, r)
		case <-t.Context().Done():
		}
	})
	s.submit("topup", amountField(7))
	s.Until("a change that was sent cannot be canceled or edited", chromium.Says(cancel, "Close")+" && "+visible("#sure-sent")+" && "+visible(`[name="tokens"]:disabled`))
	s.click(cancel)
	s.Until("it stays in view", chromium.Says("#unconfirmed", "by 7: waiting for the node"))
	close(released)
	s.Until("its outcome is reported", chromium.Says("#receipt", "by 7")+" && !"+visible("#unconfirmed"))

	s.click(`[data-action="erase"]`)
	s.click("#sure .primary")
	s.Until("an erasure needs its word", visible(`[name="word"]:user-invalid`))
	s.inspect("erase")
	s.run(`history.back()`)
	s.Until("the dialog closes with its customer", "!"+visible("#sure"))
	c.topUps = []int{7}
	s.checkNode()
}

func TestABlockSaysWhichNodesHaveIt(t *testing.T) {
	d, _, w := openDesk(t, 3, ledgerConfig)
	isolate := func(node string, others ...string) {
		if err := errors.Join(w.Cut([]string{node}, others), w.Cut(others, []string{node})); err != nil {
			t.Fatal(err)
		}
	}
	d.Until("the cluster has formed", chromium.Says("#wrong", "reaches 3 of 3"))
	isolate("eu-3", "eu-1", "eu-2")
	d.lookUp("org", "acme")
	d.submit("block", map[string]any{"note": "abuse"})
	d.Until("a majority is not all", chromium.Says("#receipt", "Blocked org=acme. Confirmed by 2 of 3 nodes"))

	isolate("eu-1", "eu-2")
	d.lookUp("org", "globex")
	d.submit("block", map[string]any{"note": "abuse"})
	d.Until("it names the one node", chromium.Says("#sure-refusal", "in effect on eu-1, but no majority")+" && !"+chromium.Says("#sure", "All nodes"))
	d.inspect("minority")
	d.reload()
	d.Until("the warning outlasts a reload", visible("#unconfirmed")+" && "+chromium.Says("#unconfirmed", "Block org=globex: not confirmed. The change is in effect on eu-1,"))
	d.inspect("unconfirmed")
	d.Until("a node that is not ready doubts its figures", chromium.Says("#why", "This node is not ready")+" && "+chromium.Says("#history-note", "incomplete"))
}

func TestSupportUndoesATopUpAndGivesATemporaryOverride(t *testing.T) {
	d, _, _ := openDesk(t, 1, supportConfig)
	for range 11 {
		d.want(http.StatusOK, 0, "POST /v1/topup/monthly?org=acme&tokens=1", "")
	}
	d.lookUp("org", "acme")
	d.submit("topup", map[string]any{"tokens": 5000, "id": "inv-7"})
	d.Until("the top-up has its ID", chromium.Says("#receipt", "ID is inv-7")+" && "+chromium.Says(`[data-usage="monthly"] .top-ups li`, "inv-7"))
	d.submit("revoke", nil)
	d.Until("it is undone", chromium.Says("#usage", "0 of 1,011 used")+" && "+chromium.Says("#usage", "5,000 (revoked)"))
	d.click("#all-top-ups")
	d.Until("older ones can be listed", `document.querySelectorAll(".top-ups li").length === 12`)

	d.submit("override", map[string]any{"limit": "burst", "capacity": 200, "rate": "100/s"})
	d.Until("an override is listed", chromium.Says("#accounts", "Override of burst: capacity 200, refill 100/s"))
	d.submit("override", map[string]any{"limit": "burst", "capacity": "many"})
	d.Until("the node explains a mistake", chromium.Says("#sure-refusal", "capacity must be")+" && "+chromium.Says(`#sure [type="button"]`, "Cancel"))
	d.click(`#sure [type="button"]`)
	d.submit("override", map[string]any{"limit": "burst", "capacity": "unlimited", "period": "until", "until": "2099-01-31T18:00"})
	d.Until("a shorter one needs consent", chromium.Says("#sure .primary", "Override anyway"))
	d.inspect("override")
	d.confirm("until 31 Jan 2099, 18:00")
	d.Until("it has an end", chromium.Says("#accounts", "Override of burst: unlimited, until 31 Jan 2099"))
	d.inspect("top-ups")
	d.Quiet("400", "409")
}

func TestAConfirmedChangeEndsTheRetriesThatWouldUndoIt(t *testing.T) {
	d, g, _ := openDesk(t, 1, supportConfig)
	lose := func(action string, fields map[string]any) {
		g.failWrites(afterNode(hangUp))
		d.submit(action, fields)
		d.Until("the response is lost", visible("#sure-refusal"))
		g.repair()
		d.reload()
	}
	abuse := map[string]any{"note": "abuse"}
	d.lookUp("org", "acme")
	lose("block", abuse)
	d.submit("unblock", nil)
	d.Until("the block cannot be retried", chromium.Says("#receipt", "Unblocked")+" && "+chromium.Says("#unconfirmed", "cannot be retried")+" && !"+visible(`[data-notice="retry"]`))
	d.Until("the same block is offered again", "!"+visible(`[data-action="unblock"]`))
	d.submit("block", abuse)
	d.takeUntil(http.StatusForbidden, 0, "monthly", "org=acme")

	d.lookUp("org", "globex")
	lose("topup", amountField(100))
	d.click(`[data-usage="monthly"] [data-action="topup"]`)
	d.Until("a new dialog names the unconfirmed change", chromium.Says("#sure-warning", "by 100” is not confirmed"))
	d.click(`#sure [type="button"]`)
	d.submit("erase", map[string]any{"word": "erase "})
	d.Until("no retry brings the customer back", chromium.Says("#receipt", "Erased")+" && !"+visible(`[data-notice="retry"]`))
}

func TestConsentCoversOnlyWhatTheDialogSaid(t *testing.T) {
	d, _, _ := openDesk(t, 1, supportConfig)
	d.lookUp("org", "acme")
	for _, limit := range []string{"burst", "monthly"} {
		d.submit("override", map[string]any{"limit": limit, "capacity": 77})
		d.Until("it is listed", chromium.Says("#accounts", limit+": capacity 77"))
	}
	d.submit("override", map[string]any{"limit": "burst", "capacity": 200, "period": "1h"})
	d.Until("a shorter one needs consent", chromium.Says("#sure .primary", "anyway"))
	d.Do(chromedp.SendKeys(`[name="limit"]`, "m"))
	d.click("#sure .primary")
	d.Until("and so does that of another limit", chromium.Says("#sure-refusal", "monthly"))
	d.click(`#sure [type="button"]`)

	d.want(http.StatusOK, 0, "PUT /-/plans/org=acme?blocked=abuze&blocked_until=2099-01-31T18:00:00Z", "")
	d.Until("the block is shown", chromium.Says("#accounts", "abuze"))
	d.submit("block", map[string]any{"note": "abuse"})
	d.Until("a corrected reason keeps the end", chromium.Says("#accounts", "2099, 18:00 UTC: abuse"))

	d.click(`[data-action="unblock"]`)
	d.want(http.StatusOK, 0, "PUT /-/plans/org=acme?blocked=fraud", "")
	d.Until("a colleague's block has arrived", chromium.Says("#accounts", "fraud"))
	d.click("#sure .primary")
	d.Until("it is not lifted unseen", chromium.Says("#sure-refusal", "has changed")+" && "+chromium.Says("#sure-text", "fraud"))
	d.takeUntil(http.StatusForbidden, 0, "monthly", "org=acme")
	d.click(`#sure [type="button"]`)

	d.submit("topup", map[string]any{"tokens": "1.000"})
	d.Until("an ambiguous amount is rejected", visible(`[name="tokens"]:invalid`))
}
