package page_test

import (
	"fmt"
	"math"
	"net/http"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/local"
)

// A pointer is a mouse that rests on an element.
type pointer struct {
	b        *chromium.Person
	t        testing.TB
	selector string
	X, Y     float64
}

// locate scrolls to an element and returns its center. It also notes whether the next movement of
// the pointer ends on the element.
const locate = `{
	const e = document.querySelector(%q);
	e.scrollIntoView({ block: "nearest" });
	self.arrived = false;
	self.onpointermove = (move) => (self.arrived = e.contains(move.target));
	const r = e.getClientRects()[0];
	({ X: r.x + r.width / 2, Y: r.y + r.height / 2 });
}`

func evaluate[T any](t testing.TB, b *chromium.Person, script string) T {
	t.Helper()
	result, err := chromedp.Run(b.Context, chromedp.Evaluate[T](script))
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// pointAt moves the pointer from a corner onto an element. Until it arrives, the page is free to
// lay out new data, so it follows the element.
func pointAt(t testing.TB, b *chromium.Person, selector string) pointer {
	t.Helper()
	b.Until("it offers "+selector, visible(selector))
	for end := time.Now().Add(time.Minute); time.Now().Before(end); {
		b.Do(chromedp.MouseEvent(chromedp.MouseMoved, 0, 0))
		p := evaluate[pointer](t, b, fmt.Sprintf(locate, selector))
		b.Do(chromedp.MouseEvent(chromedp.MouseMoved, p.X, p.Y))
		if evaluate[bool](t, b, "arrived") {
			return pointer{b, t, selector, p.X, p.Y}
		}
	}
	t.Fatalf("the pointer cannot reach %s", selector)
	return pointer{}
}

func (p pointer) press() {
	p.t.Helper()
	p.b.Do(chromedp.MouseEvent(chromedp.MousePressed, p.X, p.Y, chromedp.ButtonLeft, chromedp.ClickCount(1)))
}

// release ends a click, and fails the test unless the element gets it. The element must not load
// another page.
func (p pointer) release() {
	p.t.Helper()
	const record = `self.hit = false; addEventListener("click", (e) => (self.hit = e.target.closest(%q) !== null), { capture: true, once: true })`
	p.b.Do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(record, p.selector)),
		chromedp.MouseEvent(chromedp.MouseReleased, p.X, p.Y, chromedp.ButtonLeft, chromedp.ClickCount(1)))
	if !evaluate[bool](p.t, p.b, "hit") {
		p.t.Fatalf("the click missed %s", p.selector)
	}
}

// stays fails the test if the element moves while change runs.
func (p pointer) stays(change func()) {
	p.t.Helper()
	position := fmt.Sprintf(`{ const r = document.querySelector(%q).getBoundingClientRect(); [r.x, r.y] }`, p.selector)
	before := evaluate[[2]float64](p.t, p.b, position)
	change()
	after := evaluate[[2]float64](p.t, p.b, position)
	if math.Hypot(after[0]-before[0], after[1]-before[1]) > 2 { // scrolling rounds to whole pixels
		p.t.Fatalf("%s moved under the pointer from %.0f to %.0f", p.selector, before, after)
	}
}

// click clicks an element once with the mouse.
func click(t testing.TB, b *chromium.Person, selector string) {
	t.Helper()
	p := pointAt(t, b, selector)
	p.press()
	p.release()
}

func TestButtonsAndLinksStayUnderThePointer(t *testing.T) {
	b := chromium.Open(t)
	file, _, err := config.Parse("edge.yaml", []byte(bansConfig))
	if err != nil {
		t.Fatal(err)
	}
	w := testnet(t, local.Config{Seed: 1, Regions: []local.Region{{Name: "eu", Nodes: 1}}, Limits: file.Limits})
	d := desk{b, t, w.Machines()}
	enter(b, "http://"+d.nodes[0].HTTP+"/")

	// Rows appear above a button. The page is at its top, where the browser's own scroll anchoring
	// does nothing.
	d.Do(chromedp.EmulateViewport(1200, 600))
	d.run(`scrollTo(0, 0)`)
	p := pointAt(t, b, "#lookup button")
	p.stays(func() {
		d.takeUntil(http.StatusTooManyRequests, 0, "login", "user=ann")
		d.Until("it lists ann", chromium.Says("#denials tbody", "ann")+" && "+chromium.Says("#bans tbody", "ann"))
	})
	if evaluate[float64](t, b, "scrollY") == 0 {
		t.Error("the page has not scrolled, so its top is out of reach")
	}
	p.press()
	p.release()

	// A row overtakes a link in the middle of a click, on a page that is too short to scroll.
	d.Do(chromedp.EmulateViewport(1200, 2000))
	p = pointAt(t, b, `#denials a[href="#user=ann"]`)
	p.press()
	p.stays(func() {
		for range 5 {
			d.take(0, "login", "user=bob")
		}
		d.Until("bob comes first", chromium.Says("#denials a", "bob"))
	})
	p.release()
	d.denied("lock")

	// A colleague unlocks the customer, which removes the button to the left.
	p = pointAt(t, b, `[data-usage="login"] [data-action="reset"]`)
	p.stays(func() {
		d.run(`void import("/page/api.js").then((api) => api.ask("/v1/reset/login?user=ann&only=lockout", { method: "POST" }))`)
		d.Until("the lockout is over", "!"+visible(`[data-action="unlock"]`))
	})
	d.Do(chromedp.MouseEvent(chromedp.MouseMoved, 0, 0))
	d.Until("the page is in its place once the pointer has left", `document.body.getBoundingClientRect().x === 0`)
	d.Quiet()
}
