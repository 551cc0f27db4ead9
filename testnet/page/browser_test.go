package page

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/local"
)

// A person with a browser, as acceptance 2 of the testnet has it: six real nodes and their
// stores, a real Chromium, and everything by mouse or keyboard.
func TestAPersonCutsAndHeals(t *testing.T) {
	b := person{chromium.Open(t)}
	url := serveLocal(t, local.Config{}, nil).url
	b.Do(chromedp.EmulateViewport(1280, 946), chromedp.Navigate(url))
	b.Until("the page lives", `document.body.dataset.live === "yes"`)
	b.Until("load runs", `Number(document.querySelector(".sum span").textContent.match(/admitted ([\d,]+)/)?.[1].replaceAll(",", "")) > 100`)
	b.Until("eu refills in full", share("eu")+" >= 0.95")
	b.tidy()

	b.Do(chromedp.Click(`#map [data-region="eu"]`))
	b.Until("eu's refill falls below 20%", share("eu")+" < 0.2")
	b.Until("the log tells", chromium.Says("#log", "eu is cut off")+" && "+chromium.Says("#log", "refill in eu fell below 20%: per-user"))
	b.Until("the page says why", chromium.Says("#why", "eu reaches 2 of 6 members: no majority.")+" && "+chromium.Says("#why .bad", "(per-user) do not refill"))
	b.Until("the others carry its part", share("us")+" >= 0.95 && "+share("ap")+" >= 0.95")
	b.tidy()

	b.Do(chromedp.Click(`#map [data-region="eu"]`))
	b.Until("eu refills again", share("eu")+" >= 0.95")
	b.Until("the log tells", chromium.Says("#log", "refill in eu recovered"))
	b.Until("the nodes agree", chromium.Says("#log", "ms after the repair: the running nodes have each other's usage"))
	b.Until("all is well", chromium.Says("#why", "Every node reaches every other node"))

	b.tidy()
	const showsOldest = `document.querySelector("#log").lastChild.checkVisibility()`
	b.Until("old events are folded", "!"+showsOldest)
	b.Do(chromedp.Focus("#log + button"), chromedp.KeyEvent(kb.Enter))
	b.Until("a button shows them", showsOldest)

	b.byKeyboard(url)
	b.narrow()
	b.Quiet()
}

type person struct{ *chromium.Person }

// byKeyboard cuts regions off without a mouse, by a button and by a key. What follows from a cut has been seen.
func (b person) byKeyboard(url string) {
	b.Do(chromedp.Navigate(url))
	b.Until("the page lives", `document.body.dataset.live === "yes"`)
	b.Do(chromedp.KeyEvent(kb.Tab), chromedp.KeyEvent(kb.Enter)) // skip to the switches
	b.Do(chromedp.KeyEvent(kb.Tab))
	b.Until("the focus is on the first switch, and shows", `document.activeElement.getAttribute("aria-label") === "cut off, eu" && getComputedStyle(document.activeElement).outlineStyle === "solid"`)
	b.Do(chromedp.KeyEvent(" "))
	b.Until("it cuts eu off", cut("eu")+` && document.activeElement.getAttribute("aria-pressed") === "true"`)
	b.Do(chromedp.KeyEvent("0"))
	b.Until("0 repairs", "!"+cut("eu")+` && document.activeElement.getAttribute("aria-pressed") === "false"`)
	b.Do(chromedp.KeyEvent("2"))
	b.Until("2 cuts us off", cut("us"))
	b.Do(chromedp.KeyEvent("?"))
	b.Until("? opens the list", `document.querySelector("#keys").open`)
	b.Do(chromedp.KeyEvent(kb.Escape))
	b.Until("Escape closes it", `!document.querySelector("#keys").open`)
	b.Do(chromedp.KeyEvent("2"))
	b.Until("2 heals us", "!"+cut("us"))
}

// cut is whether the map shows a region as disconnected.
func cut(region string) string {
	return fmt.Sprintf(`(document.querySelector('#map [data-region=%q]').getAttribute("aria-pressed") === "true")`, region)
}

// narrow looks at the page on a small phone, in the dark.
func (b person) narrow() {
	b.Dark()
	b.Do(chromedp.EmulateViewport(320, 640))
	b.Until("the page is as wide as the screen", `document.documentElement.scrollWidth <= 320 && document.querySelector(".limit canvas").getBoundingClientRect().right <= 320`)
	b.Until("nothing sticks out", `[...document.querySelectorAll("main *")].every((e) => e.getBoundingClientRect().right <= 320.5)`)
	b.Until("it is dark", `getComputedStyle(document.body).backgroundColor === "rgb(14, 20, 27)"`)
	b.tidy()
}

// tidy: on the map nothing hides a button, and no card is wider than its place.
func (b person) tidy() {
	b.Until("nothing overlaps on the map", `(() => {
		const boxes = [...document.querySelectorAll("#map .region, #map .link")].map((e) => e.getBoundingClientRect());
		return boxes.length === 6 && boxes.every((a, i) => boxes.every((b, j) => i >= j || a.right <= b.left || b.right <= a.left || a.bottom <= b.top || b.bottom <= a.top));
	})()`)
	b.Until("nothing is cut off in its card", `[...document.querySelectorAll(".card, .tile, .region, .link, .switch")].every((e) => e.scrollWidth <= e.clientWidth + 1)`)
	b.Until("no panel cuts through its text", `[...document.querySelectorAll("main *:not(#map, .chart, .chart *, svg)")].every((e) =>
		getComputedStyle(e).overflowY === "visible" || e.scrollHeight <= e.clientHeight)`)
}

func TestWarningsAboutTheLoadDoNotBuryOthers(t *testing.T) {
	b := person{chromium.Open(t)}
	var alerts, messages []any
	for _, name := range append(slices.Repeat([]string{"OpenClawTokenBucketEmpty", "OpenClawTokenBucketRejectionSpike"}, 8), "OpenClawNodeDown") {
		alerts = append(alerts, map[string]any{"state": "firing", "labels": map[string]string{"alertname": name, "severity": "warning"}})
		messages = append(messages, map[string]string{"title": name, "text": "RUNBOOK.md#" + strings.ToLower(name)})
	}
	url := serveLocal(t, local.Config{}, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		respond(w, http.StatusOK, "application/json", map[string]any{"alerts": alerts, "messages": messages})
	})).url
	b.Do(chromedp.EmulateViewport(1280, 946), chromedp.Navigate(url))
	const visible = `document.querySelector("#alerts-card").innerText`
	b.Until("only the lost node shows", visible+`.match(/OpenClaw\w+/g).join() === "OpenClawNodeDown,OpenClawNodeDown"`)
	b.Do(chromedp.Click("#expected > summary"))
	b.Until("the rest is one click away", visible+`.includes("OpenClawTokenBucketEmpty")`)
	b.tidy()
}

// share is a region's refill of the quorum limit, as a share of the configured rate.
func share(region string) string {
	return fmt.Sprintf(`Number(document.querySelector('.tile[data-limit="per-user"][data-region=%q]').dataset.share)`, region)
}

// served is what the command prints about a testnet.
type served struct {
	url      string
	machines []local.Machine
	token    string
}

// serveLocal runs the page of a testnet of real nodes, under load, until the test ends.
func serveLocal(t *testing.T, cfg local.Config, alerts http.Handler) served {
	cfg.Seed = 1
	cfg.Endless, cfg.KnownSize = true, true
	testnet, err := local.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- RunWithAlerts(ctx, testnet, l, alerts) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		if err := testnet.Close(); err != nil {
			t.Error(err)
		}
	})
	return served{"http://" + l.Addr().String() + "/", testnet.Machines(), testnet.OperatorToken}
}
