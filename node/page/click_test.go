package page_test

import (
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/testnet/chromium"
)

// guardClick lets the next click reach the page only if it is on the intended element, and records whether it was.
const guardClick = `window.clickHit = false;
window.clickGuard?.abort();
window.clickGuard = new AbortController();
addEventListener("click", (e) => {
  window.clickHit = e.target.closest(%q) !== null;
  if (!window.clickHit) { e.preventDefault(); e.stopImmediatePropagation(); }
}, { capture: true, once: true, signal: window.clickGuard.signal });`

// click clicks an element once with the mouse. A live page can move the element while the mouse is on its way, so click aims again after a miss.
// A click that hits is never repeated. The element must not load another page.
func click(t testing.TB, b *chromium.Person, selector string) {
	t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(25 * time.Millisecond) {
		b.Do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(guardClick, selector)), chromedp.Click(chromedp.CSS(selector)))
		hit, err := chromedp.Run(b.Context, chromedp.Evaluate[bool]("window.clickHit"))
		if err != nil {
			t.Fatal(err)
		}
		if hit {
			return
		}
		t.Logf("a click missed %s", selector)
	}
	t.Fatalf("no click reached %s", selector)
}

// The first press moves the button away.
const movingButton = `<body onclick="document.title += '[' + event.target.id + ']'" onmousedown="gap.hidden = false">
<div id="gap" style="height: 100px" hidden></div><button id="target">Top up</button>`

func TestAButtonThatMovesIsClickedOnce(t *testing.T) {
	b := chromium.Open(t)
	b.Do(chromedp.Navigate("data:text/html," + url.PathEscape(movingButton)))
	click(t, b, "#target")
	clicked, err := chromedp.Run(b.Context, chromedp.Evaluate[string]("document.title"))
	if err != nil || clicked != "[target]" {
		t.Errorf("the page got the clicks %q, want [target]; error: %v", clicked, err)
	}
}
