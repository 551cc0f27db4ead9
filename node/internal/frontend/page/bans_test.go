package page_test

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/local"
)

const bansConfig = `
keys: {user: {header: X-User}}
limits:
  - {name: trap, key: ip, capacity: 1, refill_rate: 3/h, lockout: 2h, count_when: {path: /trap}}
  - {name: slow, key: ip, capacity: 1, refill_rate: 1/h, lockout: 5m, count_when: {path: /slow}}
  - {name: tried, key: ip, capacity: 1, refill_rate: 1/h, shadow: true, count_when: {status: 404}}
  - {name: login, key: user, capacity: 1, refill_rate: 1/h, lockout: 30m}
`

func TestAnOperatorSeesAndLiftsABan(t *testing.T) {
	b := chromium.Open(t)
	file, _, err := config.Parse("edge.yaml", []byte(bansConfig))
	if err != nil {
		t.Fatal(err)
	}
	w := testnet(t, local.Config{Seed: 1, Regions: []local.Region{{Name: "eu", Nodes: 1}}, Limits: file.Limits})
	d := desk{b, t, w.Machines()}
	enter(b, "http://"+d.nodes[0].HTTP+"/")
	d.Until("nobody is banned yet", chromium.Says("#bans-title", "nobody"))
	d.want(http.StatusOK, 0, "POST /v1/charge/trap/2001:db8::7?cost=1", "")
	d.want(http.StatusOK, 0, "POST /v1/charge/tried/203.0.113.7?cost=1", "")
	d.takeUntil(http.StatusTooManyRequests, 0, "login", "user="+url.QueryEscape(markupKey))
	for _, text := range []string{"2001:db8::/64", "lockout pending", "shadow, allowed", "locked out", markupKey} {
		d.Until("the list has "+text, chromium.Says("#bans", text))
	}
	d.want(http.StatusTooManyRequests, 0, "POST /v1/take/trap/2001:db8::7", "")
	d.Until("the denial is a ban", chromium.Says("#denials", "banned"))
	d.Until("the limit has the singular", chromium.Says(`[data-limit="trap"]`, "1 token, 3/h"))
	d.inspect("bans")

	d.click(`#bans a[href^="#ip=2001"]`)
	d.Until("the customer is banned", chromium.Says("#why", "is banned by trap")+" && "+chromium.Says(`[data-usage="trap"] .status`, "banned"))
	d.click(`[data-usage="trap"] [data-action="reset"]`)
	d.confirm("Reset trap")
	d.click("#close")
	d.Until("the ban is lifted", "!"+chromium.Says("#bans", "2001:db8"))

	for i := range 30 {
		d.want(http.StatusOK, 0, fmt.Sprintf("POST /v1/charge/trap/192.0.2.%d?cost=1", i), "")
	}
	d.Until("the list is cut", chromium.Says("#bans-title", "32 in all")+" && "+chromium.Says("#bans-card", "are listed. Search"))

	d.want(http.StatusOK, 0, "POST /v1/charge/slow/192.0.2.29?cost=1", "")
	d.want(http.StatusTooManyRequests, 0, "POST /v1/take/slow/192.0.2.29", "")
	d.Until("the denial is listed", chromium.Says("#denials", "192.0.2.29"))
	d.click(`#denials a[href^="#ip=192.0.2.29"]`)
	d.Until("a ban outlasts a short lockout", `/banned for (1\sh|\d\d\smin)/.test(document.querySelector('[data-usage="slow"]').innerText)`)
	d.Quiet()
}

func TestTheListOfBansHasLockoutsAndIsCurrent(t *testing.T) {
	d, _, _ := openDesk(t, 2, bansConfig)
	for i := range 30 {
		d.want(http.StatusOK, 0, fmt.Sprintf("POST /v1/charge/trap/192.0.2.%d?cost=1", i), "")
	}
	d.takeUntil(http.StatusTooManyRequests, 1, "login", "user=ann")
	const ann = `#bans a[href="#user=ann"]`
	d.Until("longer bans do not hide a lockout", chromium.Says("#bans-title", "31 in all")+" && "+visible(ann))
	d.click(ann)
	d.submit("reset", nil)
	d.Until("the lockout has ended", chromium.Says("#receipt", "Reset login"))
	d.click("#close")
	d.Until("the list no longer has it", "!"+visible(ann))
	d.Do(chromedp.SendKeys("#bans-find", "192.0.2.9"))
	d.Until("any key can be found", `document.querySelectorAll("#bans tbody tr").length === 1 && `+chromium.Says("#bans", "192.0.2.9"))
}
