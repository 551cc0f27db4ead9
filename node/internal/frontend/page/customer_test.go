package page_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/local"
)

const readToken = "a-token-of-the-support-team"

const supportConfig = `
version: 1
keys: {org: {header: X-Org}, user: {header: X-User}, api_key: {header: X-Key, hash: true}}
limits:
  - {name: burst, key: org, capacity: 20, refill_rate: 10}
  - {name: monthly, key: org, capacity: 1000, window: month}
  - {name: trial, key: org, capacity: 1, refill_rate: 1/h, shadow: true}
  - {name: login, key: [org, user], capacity: 5, refill_rate: 5, lockout: 30m}
  - {name: signup, key: ip, capacity: 5, refill_rate: 5/15m, when: {method: POST, path: /signup}}
  - {name: per-key, key: api_key, capacity: 100, refill_rate: 10}
  - {name: site, key: global, capacity: 5000, refill_rate: 1000}
plans:
  pro: {monthly: 5000000}
`

// desk is a browser that shows the status page of one node, while customers send requests to the
// two other nodes.
type desk struct {
	*chromium.Person
	t     *testing.T
	nodes []local.Machine
}

func (d desk) take(node int, limit, query string) int {
	return status(d.t, "POST", "http://"+d.nodes[node].HTTP+"/v1/take/"+limit+"?"+query)
}

// takeUntil repeats a take until the response has the status want.
func (d desk) takeUntil(want, node int, limit, query string) {
	d.t.Helper()
	for end := time.Now().Add(time.Minute); d.take(node, limit, query) != want; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			d.t.Fatalf("no take of %s for %s gets %d", limit, query, want)
		}
	}
}

func (d desk) run(script string) { d.t.Helper(); d.Do(chromedp.Evaluate[chromedp.Void](script)) }

// lookUp fills in and submits the customer search form. pairs alternates between key names and values.
func (d desk) lookUp(pairs ...string) {
	d.t.Helper()
	d.Until("there is a search form", visible("#lookup input"))
	d.run(`for (const input of document.querySelectorAll("#lookup input")) input.value = ""`)
	for i := 0; i < len(pairs); i += 2 {
		d.run(fmt.Sprintf(`document.querySelector('[data-key=%q]').value = %q`, pairs[i], pairs[i+1]))
	}
	d.click("#lookup button")
	d.Until("it shows the customer", visible("#customer"))
}

func (d desk) click(selector string) {
	d.t.Helper()
	click(d.t, d.Person, selector)
}

func (d desk) confirm(receipt string) {
	d.t.Helper()
	d.click("#sure .primary")
	d.Until("it reports the change", chromium.Says("#receipt", receipt)+" && !"+visible("#sure"))
}

func (d desk) denied(reason string) {
	d.t.Helper()
	d.Until("it says why", fmt.Sprintf(`document.querySelector("#why.bad")?.textContent.search(/%s/i) >= 0`, reason))
}

func (d desk) allowed() {
	d.t.Helper()
	d.Until("the next request is allowed", visible("#why:not(.bad)")+" && "+chromium.Says("#why", "The limits below allow"))
}

// inspect checks that the page fits on a phone. If OPENCLAW_SCREENSHOTS names a directory, it saves
// screenshots there.
func (d desk) inspect(name string) {
	d.t.Helper()
	for _, width := range []int64{360, 1200} {
		d.Do(chromedp.EmulateViewport(width, 800))
		d.Until("nothing sticks out", `[...document.querySelectorAll("main *, dialog *")].every((e) => e.getBoundingClientRect().right <= document.documentElement.clientWidth + 0.5)`)
		if dir := os.Getenv("OPENCLAW_SCREENSHOTS"); dir != "" {
			time.Sleep(300 * time.Millisecond) // wait for the animation of the bars
			png, err := chromedp.Run(d.Context, chromedp.FullScreenshot(100))
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%d.png", name, width)), png, 0o600)
			}
			if err != nil {
				d.t.Fatal(err)
			}
		}
	}
}

func visible(selector string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].some((e) => e.checkVisibility())`, selector)
}

// lossyProxy forwards requests to a node, and loses the response to the first top-up. topUps
// returns the headers of all top-ups so far.
func lossyProxy(t *testing.T, node string) (address string, topUps func() []http.Header) {
	var mu sync.Mutex
	var seen []http.Header
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node})
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v1/topup/") {
			mu.Lock()
			defer mu.Unlock()
			if seen = append(seen, r.Header.Clone()); len(seen) == 1 {
				w.WriteHeader(http.StatusBadGateway)
				w = httptest.NewRecorder()
			}
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL, func() []http.Header {
		mu.Lock()
		defer mu.Unlock()
		return seen
	}
}

func TestSupportFindsOutWhyACustomerIsDeniedAndFixesIt(t *testing.T) {
	b := chromium.Open(t)
	file, _, err := config.Parse("edge.yaml", []byte(supportConfig))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("OPENCLAW_PAGE_READ_TOKEN", readToken)
	w := testnet(t, local.Config{Seed: 1, Regions: []local.Region{{Name: "eu", Nodes: 3}}, Limits: file.Limits,
		Tune: func(c *config.Config) { c.APIReadTokenEnv = "OPENCLAW_PAGE_READ_TOKEN" }})
	d := desk{b, t, w.Machines()}
	page, topUps := lossyProxy(t, d.nodes[0].HTTP)

	const hostile = `<img src=x onerror=alert(1)>/&#%|`
	const ann = "org=acme&user=ann"
	exhausted := "org=" + url.QueryEscape(hostile)
	d.takeUntil(http.StatusOK, 1, "monthly", exhausted+"&cost=1000")
	d.takeUntil(http.StatusOK, 1, "monthly", "org=acme&cost=420")
	d.takeUntil(http.StatusTooManyRequests, 1, "login", ann+"&cost=5")

	// With the read-only token, the page shows why the customer is denied, but offers no way to
	// change anything.
	d.Do(chromedp.Navigate(page), chromedp.SendKeys("#token", readToken+"\r"))
	d.lookUp("org", "acme")
	d.allowed()
	d.Until("without the denial log, nothing is certain", chromium.Says("#history-note", "operator token")+" && !"+visible("#why.good"))
	d.Until("it names the limits that need more keys", chromium.Says("#unchecked", "login")+" && "+visible(`#shared [data-usage="site"]`))
	d.lookUp("api_key", "9f86d081884c7d659a2feaa0c55ad015")
	d.Until("it warns that the digits may be a hash", visible("#read-as")+" && "+chromium.Says("#read-as", "sha256:"))
	d.lookUp("api_key", "a-secret-key")
	d.Until("the warning is gone", visible("#customer")+" && !"+visible("#read-as"))
	d.Until("the address has only the hash", `location.hash.includes("sha256") && !location.href.includes("secret")`)
	d.lookUp("org", "acme", "user", "ann")
	d.denied("lock")
	d.Until("it is read-only", visible("#read-only")+" && !"+visible("[data-action]")+" && !"+visible(".column"))
	d.inspect("read-only")

	// The operator signs in, and finds a customer who is locked out.
	d.Do(chromedp.Click("#sign-out")) // reloads the page
	d.Until("it asks for a token", visible("#token"))
	d.Do(chromedp.SendKeys("#token", token+"\r"))
	d.click("#close") // the customer was still open
	d.Until("the status page lists the lockout", visible("#bans a"))
	d.Until("a slow refill is not 0", chromium.Says(`[data-limit="signup"] h3`, "20/h")+" && "+chromium.Says(`[data-limit="trial"] .policy`, "shadow"))
	d.Until("it adds up the usage", chromium.Says(`[data-limit="monthly"] .tile`, "1,420"))
	waits, leave := context.WithCancel(t.Context())
	for _, op := range []string{"pause", "take"} {
		r, _ := http.NewRequestWithContext(waits, "POST", "http://"+d.nodes[0].HTTP+"/v1/wait/"+op+"/burst/batch", nil)
		r.Header.Set(api.HeaderWait, map[string]string{"pause": "5m", "take": "10m"}[op])
		r.Header.Set("Authorization", "Bearer "+token)
		send := func() {
			if response, err := http.DefaultClient.Do(r); err == nil {
				response.Body.Close()
			}
		}
		if op == "pause" {
			send()
		} else {
			go send()
		}
	}
	d.Until("it counts the waiters", chromium.Says(`[data-limit="burst"] .tiles`, "1 waiting"))
	leave()
	d.inspect("status")
	d.click("#bans a")
	d.denied("lock")
	d.inspect("locked")
	d.takeUntil(http.StatusTooManyRequests, 2, "login", ann)
	d.click(`[data-usage="login"] [data-action="unlock"]`)
	d.confirm("Unlocked login")
	d.allowed()
	d.takeUntil(http.StatusOK, 2, "login", ann)

	// A blocked customer: assigning a plan keeps the block, and lifting the block keeps the plan.
	d.lookUp("org", "acme")
	assign := func(plan, receipt string) {
		d.click(`[data-action="plan"]`)
		d.run(fmt.Sprintf(`document.querySelector("#sure select").value = %q`, plan))
		d.confirm(receipt)
	}
	assign("pro", "the plan pro")
	d.click(`[data-action="block"]`)
	d.Do(chromedp.SendKeys(`[name="note"]`, "card declined"))
	d.confirm("Blocked org=acme")
	d.denied("block")
	d.Until("the block keeps the plan", chromium.Says("#accounts", "Plan: pro")+" && "+chromium.Says("#accounts", "card declined"))
	d.inspect("blocked")
	d.takeUntil(http.StatusForbidden, 2, "monthly", "org=acme")
	assign("", "no plan")
	d.Until("the plan keeps the block", chromium.Says("#accounts", "No plan")+" && "+chromium.Says("#accounts", "card declined"))
	assign("pro", "the plan pro")
	d.click(`[data-action="unblock"]`)
	d.confirm("Unblocked org=acme")
	d.allowed()
	d.Until("the plan is still there", chromium.Says(`[data-usage="monthly"]`, "5,000,000 from the plan pro"))
	d.takeUntil(http.StatusOK, 2, "monthly", "org=acme")

	// A customer with an exhausted quota: a top-up counts once, despite a double click and a retry.
	d.lookUp("org", hostile)
	d.denied("monthly")
	d.Until("it shows the previous window", chromium.Says(`[data-usage="monthly"]`, "Previous window: 0 used"))
	d.inspect("exhausted")
	d.takeUntil(http.StatusTooManyRequests, 2, "monthly", exhausted)
	d.click(`[data-usage="monthly"] [data-action="topup"]`)
	d.Do(chromedp.SendKeys(`[name="tokens"]`, "500"))
	d.run(`document.querySelector("#actor").value = "Zoë Łoś"`)
	d.inspect("confirm")
	d.run(`for (const _ of [1, 2]) document.querySelector("#sure .primary").click()`)
	d.Until("it reports the lost response", visible("#sure-refusal"))
	d.confirm("by 500")
	d.allowed()
	d.Until("the top-up counts once", chromium.Says(`[data-usage="monthly"]`, "1,000 of 1,500 used"))
	if sent := topUps(); len(sent) != 2 || sent[0].Get("X-Actor") != url.PathEscape("Zoë Łoś") {
		t.Errorf("want one top-up and one retry, both by Zoë Łoś; got %v", sent)
	}
	d.takeUntil(http.StatusOK, 2, "monthly", exhausted)
	d.Dark()
	d.inspect("topped-up")
	d.click(`[data-usage="monthly"] [data-action="topup"]`)
	d.Do(chromedp.SendKeys(`[name="tokens"]`, "500"))
	d.confirm("by 500")
	d.Until("another confirmation counts again", chromium.Says(`[data-usage="monthly"]`, "of 2,000 used"))
	d.click(`[data-usage="monthly"] [data-action="reset"]`)
	d.confirm("Reset monthly")
	d.Until("the usage is gone", chromium.Says(`[data-usage="monthly"] .figures`, "2,000 left"))
	d.Until("the name is text", chromium.Says("#customer-name", hostile)+` && document.images.length === 0`)
	d.Quiet("401", "502")
}

func TestThePageBlamesOnlyLimitsThatApply(t *testing.T) {
	b := chromium.Open(t)
	file, _, err := config.Parse("edge.yaml", []byte(`
limits:
  - {name: per-ip, key: ip, capacity: 100, window: lifetime}
  - {name: deny, key: ip, capacity: 0, when: {ip: 203.0.113.0/24}}
  - {name: admin, key: ip, capacity: 0, when: {path: /admin}}`))
	if err != nil {
		t.Fatal(err)
	}
	w := testnet(t, local.Config{Seed: 1, Regions: []local.Region{{Name: "eu", Nodes: 1}}, Limits: file.Limits})
	d := desk{b, t, w.Machines()}
	d.takeUntil(http.StatusOK, 0, "per-ip", "ip=198.51.100.7")
	d.takeUntil(http.StatusTooManyRequests, 0, "deny", "ip=203.0.113.7")
	enter(b, "http://"+d.nodes[0].HTTP+"/")

	d.lookUp("ip", "198.51.100.7")
	d.Until("the customer is fine", chromium.Says("#why.good", "ip=198.51.100.7 can make requests")+" && !"+visible(".denies"))
	d.Until("it labels the other limits", chromium.Says(`[data-usage="deny"]`, "does not apply")+" && "+chromium.Says(`[data-usage="admin"]`, "denies some requests"))
	d.Until("the answer comes first", `[...document.querySelectorAll("main > *")].every((e) => !e.checkVisibility() || e.offsetTop >= document.querySelector("#why").offsetTop)`)
	d.inspect("not-applying")
	d.lookUp("ip", "203.0.113.7")
	d.denied("will deny requests from ip=203.0.113.7. The limit deny applies to this address")
	d.inspect("denied-network")
	d.takeUntil(http.StatusTooManyRequests, 0, "admin", "ip=198.51.100.7")
	d.lookUp("ip", "198.51.100.7")
	d.denied("some requests .* the conditions of admin")
	d.Quiet()
}
