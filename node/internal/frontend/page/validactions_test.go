package page_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/local"
)

const lifetimeConfig = `
keys: {org: {header: X-Org}}
limits:
  - {name: trial, key: org, capacity: 100, window: lifetime}
  - {name: monthly, key: org, capacity: 0, window: lifetime}
  - {name: credits, key: org, capacity: 0, window: lifetime}
  - {name: daily, key: org, capacity: 100, window: day}
plans: {pro: {monthly: 1000}, staff: {credits: unlimited}}
`

func TestThePageOffersOnlyValidActions(t *testing.T) {
	b := chromium.Open(t)
	file, _, err := config.Parse("edge.yaml", []byte(lifetimeConfig))
	if err != nil {
		t.Fatal(err)
	}
	w := testnet(t, local.Config{Seed: 1, Regions: []local.Region{{Name: "eu", Nodes: 1}}, Limits: file.Limits})
	d := desk{b, t, w.Machines()}
	button := func(limit, action string) string {
		return fmt.Sprintf(`[data-usage=%q] [data-action=%q]`, limit, action)
	}
	d.takeUntil(http.StatusOK, 0, "trial", "org=acme")
	d.Do(chromedp.Navigate("http://"+d.nodes[0].HTTP), chromedp.SendKeys("#token", token+"\r"))
	d.lookUp("org", "acme")
	d.Until("a day's quota has a top-up", visible(button("daily", "topup")))
	d.Until("an allowance has none", "!"+visible(button("trial", "topup")+","+button("monthly", "topup")))

	d.click(button("credits", "topup"))
	d.Do(chromedp.SendKeys(`#sure [name="tokens"]`, "500"))
	d.confirm("by 500")
	d.Until("a prepaid balance has no reset", "!"+visible(button("credits", "reset"))+" && "+visible(button("credits", "topup")))
	d.click(button("trial", "reset"))
	d.confirm("Reset trial")
}
