package page_test

import (
	"net/http"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/local"
)

const chainConfig = `
keys: {org: {header: X-Org}}
limits:
  - {name: burst, key: org, capacity: 20, refill_rate: 10}
  - {name: monthly, key: org, capacity: 50000, window: month, then: credits}
  - {name: credits, key: org, capacity: 0, window: lifetime, then: overage}
  - {name: overage, key: org, capacity: 0, window: lifetime}
plans: {free: {monthly: 1000}}
`

func TestAChainIsOneBalance(t *testing.T) {
	b := chromium.Open(t)
	file, _, err := config.Parse("edge.yaml", []byte(chainConfig))
	if err != nil {
		t.Fatal(err)
	}
	w := testnet(t, local.Config{Seed: 1, Regions: []local.Region{{Name: "eu", Nodes: 1}}, Limits: file.Limits})
	d := desk{b, t, w.Machines()}
	topUp := func(limit, tokens, warning, receipt string) {
		d.click(`[data-usage="` + limit + `"] [data-action="topup"]`)
		d.Until("it says what will happen", chromium.Says("#sure", warning))
		d.Do(chromedp.SendKeys(`#sure [name="tokens"]`, tokens))
		d.confirm(receipt)
	}
	d.takeUntil(http.StatusOK, 0, "monthly", "org=acme&cost=1200")
	d.Do(chromedp.Navigate("http://"+d.nodes[0].HTTP), chromedp.SendKeys("#token", token+"\r"))
	d.lookUp("org", "acme")
	d.allowed()
	d.Until("empty parts are no denial", chromium.Says(".chain", "48,800 left in total")+" && !"+visible("#customer .denies, #customer .bad"))

	d.click(`[data-action="plan"]`)
	d.run(`document.querySelector("#sure select").value = "free"`)
	d.confirm("the plan free")
	d.denied("monthly, then credits, then overage is used up")
	topUp("monthly", "300", "debt of 200", "200 of it paid a debt")
	topUp("credits", "500", "never expires", "by 500")
	d.allowed()
	d.Until("it adds and lists the top-ups", chromium.Says(".chain", "600 left in total")+" && "+chromium.Says(`[data-usage="credits"] .top-ups`, "500 on"))
	d.Until("a lifetime has no end", `!/ 2120\b/.test(document.body.innerText)`)
	d.inspect("chain")
}
