package page_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/local"
)

const token = "a-token-of-the-operator"

// testnet is real nodes that know the token, until the test ends.
func testnet(t *testing.T, c local.Config) *local.Testnet {
	t.Helper()
	fixture.AvoidResets(t, c.Limits)
	t.Setenv("OPENCLAW_PAGE_TOKEN", token)
	tune := c.Tune
	c.Endless, c.Tune = true, func(c *config.Config) {
		if c.AdminTokenEnv = "OPENCLAW_PAGE_TOKEN"; tune != nil {
			tune(c)
		}
	}
	w, err := local.New(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := w.Close(); err != nil {
			t.Error(err)
		}
	})
	hasNoAddress := func(m local.Machine) bool { return m.HTTP == "" } // a node can be ready before it listens
	for end := time.Now().Add(time.Minute); slices.ContainsFunc(w.Machines(), hasNoAddress); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("a node does not listen: %+v; error: %v", w.Machines(), w.Failed())
		}
	}
	return w
}

// enter opens the page of a node, and shows it the token.
func enter(b *chromium.Person, node string) {
	b.Do(chromedp.Navigate(node))
	b.Until("it says whether the node is fit", chromium.Says("#status", "ready"))
	b.Do(chromedp.SendKeys("#token", token+"\r"))
	b.Until("it shows more", `document.querySelector("#members .member") !== null`)
}

func status(t *testing.T, method, url string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	return resp.StatusCode
}

// recordRefreshes notes the delay of each timer that the page sets for its next refresh, and what the page says at that moment. It leaves out a
// refresh whose requests timed out.
const recordRefreshes = `{
	self.refreshes = [];
	const original = setTimeout, textOf = (id) => document.getElementById(id).textContent;
	self.setTimeout = (f, ms) => {
		if (!textOf("status").includes("not responding")) refreshes.push({ ms, says: textOf("wrong") });
		return original(f, ms);
	};
}`

// Somebody who is woken at night opens the page of a region that is cut off.
func TestAnOperatorSeesWhatIsGoingOn(t *testing.T) {
	b := chromium.Open(t)
	w := testnet(t, local.Config{Seed: 1, Regions: []local.Region{{Name: "eu", Nodes: 1}, {Name: "us", Nodes: 1}, {Name: "ap", Nodes: 1}}})
	node := "http://" + w.Machines()[0].HTTP + "/"

	b.Do(chromedp.Navigate(strings.Replace(node, "127.0.0.1", "0.0.0.0", 1))) // to the browser, that is another machine
	b.Until("it warns of a line that others can read", `document.querySelector("#plain").checkVisibility()`)
	b.Do(chromedp.Navigate(node))
	b.Until("on this machine it does not", chromium.Says("#status", "ready")+` && !document.querySelector("#plain").checkVisibility()`)
	b.Until("a stranger sees whether the node is fit, and no more", chromium.Says("#wrong", "This node is ready for traffic")+` && document.querySelector("#members").children.length === 0`)
	b.Do(chromedp.SendKeys("#token", "not-the-right-token\r"))
	b.Until("a wrong token is told", chromium.Says("#refused", "does not accept that token")+` && sessionStorage.length === 0`)
	enter(b, node)
	b.Until("all is well", chromium.Says("#wrong", "reaches 3 of 3 members")+` && !location.href.includes("token")`)

	hostile := "<script>alert(1)</script>"
	take := fmt.Sprintf(`self.flood = setInterval(() => fetch("/v1/take/per-user/" + encodeURIComponent(%q), { method: "POST" }), 20)`, hostile)
	b.Do(chromedp.Evaluate[chromedp.Void](take))
	b.Until("a key is text", chromium.Says("#keys", hostile)+` && document.scripts.length === 1`)
	b.Until("it says who is refused", chromium.Says("#wrong", "per-user is denying requests for “"+hostile+"”"))
	b.Do(chromedp.Evaluate[chromedp.Void](`clearInterval(self.flood)`))

	click(t, b, "#pause")
	b.Until("it says what pausing does", `document.querySelector("#sure").open && `+chromium.Says("#sure", "stop refilling"))
	click(t, b, "#sure .primary")
	b.Until("the refill is paused", chromium.Says("#wrong", "Refill is paused on this node"))
	if !w.State("eu-1").Cluster.RefillPaused {
		t.Error("the page says that the refill is paused, and it is not")
	}
	b.Do(chromedp.Focus("#pause"), chromedp.KeyEvent(kb.Enter), chromedp.KeyEvent(kb.Tab), chromedp.KeyEvent(kb.Enter)) // Cancel comes first
	b.Until("it goes on", `!`+chromium.Says("#wrong", "Refill is paused on this node"))

	if err := errors.Join(w.Cut([]string{"eu-1"}, []string{"us-1", "ap-1"}), w.Cut([]string{"us-1", "ap-1"}, []string{"eu-1"})); err != nil {
		t.Fatal(err)
	}
	for status(t, "GET", node+"readyz") != http.StatusServiceUnavailable {
		time.Sleep(10 * time.Millisecond)
	}
	b.Do(chromedp.Evaluate[chromedp.Void](recordRefreshes))
	b.Until("it refreshes every second, and tells of the partition after two refreshes",
		`refreshes.every(({ ms }) => ms <= 1000) && refreshes[2].says.includes("No majority: 2 of 3 votes are missing (ap-1, us-1)")`)
	time.Sleep(4 * time.Second)
	b.Do(chromedp.Evaluate[chromedp.Void](`sessionStorage.clear()`), chromedp.Navigate(node))
	b.Until("who opens it later sees since when", chromium.Says("#wrong", "Since")+" && !"+chromium.Says("#wrong", "or earlier"))
	b.Do(chromedp.SendKeys("#token", token+"\r"))
	b.Until("it says the same with the token", chromium.Says("#wrong", "No majority")+" && !"+chromium.Says("#wrong", "or earlier"))
	click(t, b, `[data-node="us-1"] button`)
	click(t, b, "#sure .primary")
	b.Until("a minority forgets nobody without a warning", chromium.Says("#sure .bad", "both sides of the partition refill at the full rate")+" && "+chromium.Says("#sure .primary", "anyway"))
	b.Do(chromedp.EmulateViewport(320, 640))
	b.Until("nothing sticks out on a phone", `document.documentElement.scrollWidth <= 320 && [...document.querySelectorAll("main *")].every((e) => e.getBoundingClientRect().right <= 320.5)`)

	if err := w.Crash("eu-1"); err != nil {
		t.Fatal(err)
	}
	b.Until("it says that the node is silent", chromium.Says("#status", "not responding"))
	b.Quiet("401", "409", "429", "503", "net::ERR", "Cross-Origin-Opener-Policy header has been ignored")
}

// A page of another origin asks this machine's node in all ways that a browser has.
func TestAHostilePageLearnsNothing(t *testing.T) {
	b := chromium.Open(t)
	w := testnet(t, local.Config{Seed: 1, Regions: []local.Region{{Name: "eu", Nodes: 1}}})
	node := "http://" + w.Machines()[0].HTTP + "/"
	enter(b, node)
	b.Until("a node that has not found the others is seen to be alone", chromium.Says("#wrong", "This node is the only member"))
	evil := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, strings.ReplaceAll(`<!doctype html><p id="got"></p><iframe src="NODE"></iframe><script type="module">
			const got = [];
			const ask = (path, how) => fetch("NODE" + path, how).then((r) => r.text()).then((text) => got.push(path + text), () => {});
			const code = (kind) => new Promise((done) => {
				const s = document.createElement("script");
				Object.assign(s, { src: "NODEpage/page.js", type: kind, onload: () => done(got.push("code " + kind)), onerror: done });
				document.head.append(s);
			});
			const opened = window.open("NODE");
			await Promise.all([ask(""), ask("v1/cluster"), ask("v1/stats", { headers: { Authorization: "Bearer x" } }), ask("-/refill?paused=true", { method: "POST" }), code("module"), code("")]);
			await new Promise((done) => setTimeout(done, 1000));
			try { got.push(opened.sessionStorage.length) } catch {}
			try { got.push(frames[0].document.body.textContent.trim()) } catch {}
			document.querySelector("#got").textContent = "got: " + got.join();
		</script>`, "NODE", node))
	}))
	defer evil.Close()
	b.Do(chromedp.Navigate(evil.URL))
	b.Until("it has tried everything, and got nothing", `document.querySelector("#got").textContent === "got: "`)
	if w.State("eu-1").Cluster.RefillPaused {
		t.Error("it has paused the refill")
	}
}

// The page shows the busiest of very many limits, and finds the others.
func TestAThousandLimitsDoNotBreakThePage(t *testing.T) {
	b := chromium.Open(t)
	var limits []crdt.Definition
	for i := range 1000 {
		l := local.Limits()[0]
		l.Name = fmt.Sprintf("limit-%03d", i)
		limits = append(limits, l)
	}
	w := testnet(t, local.Config{Seed: 1, Regions: []local.Region{{Name: "eu", Nodes: 1}}, Limits: limits})
	node := "http://" + w.Machines()[0].HTTP + "/"
	for i := range 3000 {
		status(t, "POST", fmt.Sprintf("%sv1/take/limit-%03d/%d?cost=100", node, i%7, i))
	}
	enter(b, node)
	b.Until("it shows some of them", chromium.Says("#chosen", "30 of 1000 limits")+` && document.querySelectorAll(".limit").length === 30`)
	b.Do(chromedp.SendKeys("#find", "limit-777"))
	b.Until("it finds another one", `document.querySelectorAll(".limit").length === 1 && `+chromium.Says(".limit", "limit-777"))
	b.Until("it keeps up", chromium.Says("#status", "ready"))
	b.Quiet()
}
