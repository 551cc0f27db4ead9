package page

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/local"
)

var threeNodes = []local.Region{{Name: "eu", Nodes: 1}, {Name: "us", Nodes: 1}, {Name: "ap", Nodes: 1}}

// visit starts a testnet, and opens its page.
func visit(t *testing.T, cfg local.Config) (person, served) {
	b := person{chromium.Open(t)}
	testnet := serveLocal(t, cfg, nil)
	b.open(testnet.url)
	return b, testnet
}

func (b person) open(url string) {
	b.Do(chromedp.EmulateViewport(1280, 946), chromedp.Navigate(url))
	b.Until("the page lives", `document.body.dataset.live === "yes"`)
}

// press clicks the switch with a label, once there is one.
func (b person) press(label string) {
	button := fmt.Sprintf(`#faults button[aria-label=%q]`, label)
	b.Until("there is a switch "+label, fmt.Sprintf(`document.querySelector(%q)?.disabled === false`, button))
	b.Do(chromedp.Focus(button), chromedp.KeyEvent(" ")) // a click could miss, because the header changes its height
}

// matches is true while the visible text of an element matches a regular expression.
func matches(selector, pattern string) string {
	return fmt.Sprintf(`new RegExp(%q).test(document.querySelector(%q).innerText)`, pattern, selector)
}

func TestThePageShowsWhereTheTrafficOfKilledNodesGoes(t *testing.T) {
	b, _ := visit(t, local.Config{Regions: []local.Region{{Name: "eu", Nodes: 1}, {Name: "us", Nodes: 2}, {Name: "ap", Nodes: 1}}})
	b.press("kill, us-2")
	b.Until("its callers fail over", matches("main", `us-2\s+down; failover to ap-1\s+–\s+–`))
	b.Until("the others have noticed", chromium.Says("#why", "reach 3 of 4 members"))
	b.Until("the header names that node, and no failures", matches("#status", `^us-2 is down$`)+" && "+matches(".clock", `[1-9]\d* decisions/s$`))

	b.Do(chromedp.Focus(`[data-node="us-2"]`), chromedp.KeyEvent(" "))
	b.Until("its dialog has no figures", matches("#node-facts", `^State\s+down\s+Failover\s.*ap-1\s+API, once started\s+http\S+$`))
	b.Until("it can only be started", `[...document.querySelectorAll("#node-buttons :enabled")].map((e) => e.innerText).join() === "start"`)
	b.Do(chromedp.Click("#node form button"))

	for _, name := range []string{"eu-1", "us-1", "ap-1"} {
		b.press("kill, " + name)
	}
	b.Until("all requests fail", matches("header", `all nodes are down\s+\S+ · 0 decisions/s · [1-9]\S* failed requests/s`))
	b.Until("they are counted", matches("#failed", `No node answered [\d,]+ requests`))
	b.Until("nothing looks healthy", `document.querySelector("#stores .good, .tile.good, #map .good, #why .good") === null && !`+matches("#map", `\d ms`))
	b.Quiet()
}

func TestThePageSaysWhereSnapshotsGo(t *testing.T) {
	// A node that has nothing to write notices a change of a store only when it reconciles.
	b, _ := visit(t, local.Config{Regions: threeNodes, Tune: func(c *config.Config) { c.Persist.ReconcileEvery = 10 * time.Second }})
	goTo := func(words string) {
		newest := `[...document.querySelectorAll("#log li > :last-child")].map((e) => e.textContent).find((text) => text.startsWith("snapshots"))`
		b.Until("snapshots "+words, fmt.Sprintf(`%s && %s === "snapshots %s"`, chromium.Says("#stores", "snapshots "+words), newest, words))
	}
	b.Until("every node has saved one", matches("#stores", `snapshots go to KV\n`))
	b.press("500, KV")
	b.press("down, Redis")
	b.Until("the header says that both fail", chromium.Says("#status", "snapshots reach only the local disk"))
	goTo("reach only the local disk")
	b.Until("both stores fail", matches("#stores dl", `KV\s+✕ failing for 3 of 3 nodes\s+Redis\s+✕ failing for 3 of 3 nodes$`))
	b.press("down, Redis")
	goTo("fall back to Redis")
	b.Until("the header says so", chromium.Says("#status", "snapshots fall back to Redis"))
	b.press("500, KV")
	goTo("go to KV")
	b.Until("the header is content", `document.querySelector("#status.good") !== null`)
}

func TestANodeThatCannotGetItsPortIsNotShownAsRunning(t *testing.T) {
	b, testnet := visit(t, local.Config{Regions: threeNodes})
	addr := testnet.machines[1].HTTP
	b.press("kill, us-1")
	var other net.Listener
	eventually(t, func() (err error) {
		other, err = net.Listen("tcp", addr)
		return err
	})
	defer other.Close()
	b.press("start, us-1")
	b.Until("the page says why", matches("#why", "us-1 has failed: .*"+addr+".*address already in use"))
	b.Until("the node is down", chromium.Says("#status", "us is down")+" && "+chromium.Says("#log", "us-1 did not start")+" && !"+chromium.Says("#log", "us-1 has started"))

	other.Close()
	b.press("start, us-1")
	b.Until("it runs once the port is free", chromium.Says("#status", "all 3 nodes reach each other"))
	if _, err := testnet.get(addr, "/readyz"); err != nil {
		t.Errorf("the node has lost its address: %v", err)
	}
}

func TestThePageShowsPlansAndTheirExcess(t *testing.T) {
	file, _, err := config.ReadWithoutSecrets("testdata/plans.yaml")
	if err != nil {
		t.Fatal(err)
	}
	b, _ := visit(t, local.Config{Regions: threeNodes, Limits: file.Limits})
	b.Until("the limit has its plans", matches(`.limit[data-name="credits"]`, `trial\s+1 token in total[^]*pro\s+1,200 tokens in total\s+[1-9][\d,]*\s+[1-9]`))
	b.press("cut off, eu")
	b.press("×4, rate")
	b.Until("each side gives the trial customer its burst", matches(`.limit[data-name="burst"]`, `trial\s+4 tokens per 2s(\s+[\d,]+){2}\s+[1-9]`))
	b.narrow()
	b.Quiet()
}

func TestTheUsersRequestsAppear(t *testing.T) {
	b, testnet := visit(t, local.Config{Regions: threeNodes})
	b.press("off, rate")
	for range 3 {
		testnet.take(t, testnet.machines[1], "per-ip")
	}
	testnet.take(t, testnet.machines[2], "misspelled")
	b.Until("they are listed, and nothing else", matches("main", `Count\s+us-1\s+POST /v1/take/\S+\s+200\s+3\s+ap-1\s+POST /v1/take/\S+\s+404\s+1\s+Stores`))
	b.Until("the load has ended", matches(".clock", `· 0 decisions/s`))
	eventually(t, func() error {
		testnet.take(t, testnet.machines[1], "per-ip")
		counted := matches("#decisions", `eu-1\D+0\s+0\s+us-1\D+[\d.]*[1-9]`) + " && " + matches(`.limit[data-name="per-ip"]`, `all traffic: [\d.]*[1-9]`)
		if is, err := chromedp.Run(b.Context, chromedp.Evaluate[bool](counted)); !is {
			return errors.Join(errors.New("the node's and the limit's rates lack them"), err)
		}
		return nil
	})
}

// take sends a request as an application would, and returns the status.
func (served) take(t *testing.T, m local.Machine, limit string) string {
	t.Helper()
	response, err := oneShot.Post("http://"+m.HTTP+"/v1/take/"+limit+"/alice", "", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	return strconv.Itoa(response.StatusCode)
}
