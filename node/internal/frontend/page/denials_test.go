package page_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/local"
	"github.com/openclaw/edge/testnet/process"
)

func TestMain(m *testing.M) {
	code := m.Run()
	process.Cleanup()
	os.Exit(code)
}

const denialsConfig = `
keys: {org: {header: X-Org}, user: {header: X-User}, api_key: {header: X-Key, hash: true}}
limits:
  - {name: archive, capacity: 1, refill_rate: 1/h}
  - {name: burst, key: org, capacity: 5, refill_rate: 1/h}
  - {name: monthly, key: org, capacity: 1000, window: lifetime}
  - {name: tokens, key: org, capacity: 10000, window: lifetime}
  - {name: stricter, key: org, capacity: 6000, window: lifetime, shadow: true}
  - {name: login, key: [org, user], capacity: 1, refill_rate: 1/h, lockout: 30m}
  - {name: calls, key: org, capacity: 1, in_flight: true}
  - {name: provider, key: org, capacity: 1, refill_rate: 1/h}
  - {name: trial, key: org, capacity: 100, window: lifetime, then: credits}
  - {name: credits, key: org, capacity: 0, window: lifetime}
  - {name: per-key, key: api_key, capacity: 1, refill_rate: 1/h}
`

const (
	markupKey  = `<img src=x onerror=alert(1)>`
	controlKey = "eve\x1b[2J\u202e"
	secretKey  = "sk-live-4f9a7c2e8b1d6035aa"
)

// send makes a request such as "POST /v1/take/a/b" with the operator token, and returns the status.
// headers alternates between names and values.
func (d desk) send(node int, call, body string, headers ...string) int {
	d.t.Helper()
	method, path, _ := strings.Cut(call, " ")
	r, err := http.NewRequestWithContext(d.t.Context(), method, "http://"+d.nodes[node].HTTP+path, strings.NewReader(body))
	if err != nil {
		d.t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		d.t.Fatal(err)
	}
	defer response.Body.Close()
	io.Copy(io.Discard, response.Body)
	return response.StatusCode
}

func (d desk) want(code, node int, call, body string, headers ...string) {
	d.t.Helper()
	if got := d.send(node, call, body, headers...); got != code {
		d.t.Fatalf("%s: status %d, want %d", call, got, code)
	}
}

// command runs openclaw-edge against the first node, and returns its output.
func (d desk) command(args ...string) string {
	d.t.Helper()
	cmd := exec.CommandContext(d.t.Context(), process.Binary(d.t), append(args, "--addr", d.nodes[0].HTTP)...)
	cmd.Env = append(os.Environ(), "OPENCLAW_ADMIN_TOKEN="+token)
	output, err := cmd.CombinedOutput()
	if err != nil {
		d.t.Fatalf("%q: %v\n%s", args, err, output)
	}
	return string(output)
}

// addBystanders creates customers who have used up a quota but are never denied: 1,000 idle ones,
// and one who has spent a trial and now pays.
func (d desk) addBystanders() {
	var takes []string
	for i := range 1000 {
		takes = append(takes, fmt.Sprintf(`{"limit":"monthly","key":"idle%d","cost":1000}`, i))
	}
	d.want(http.StatusOK, 0, "POST /v1/take", `{"takes":[`+strings.Join(takes, ",")+`]}`)
	d.want(http.StatusOK, 0, "POST /v1/topup/credits/paying?tokens=500", "")
	d.want(http.StatusOK, 0, "POST /v1/take/trial/paying?cost=150", "")
}

// denyTenParties causes denials for ten customers, each in a different way, spread over the nodes.
func (d desk) denyTenParties() {
	const ok, limited = http.StatusOK, http.StatusTooManyRequests
	twice := func(node int, call string, headers ...string) {
		d.t.Helper()
		d.want(ok, node, call, "", headers...)
		d.want(limited, node, call, "", headers...)
	}
	twice(0, "POST /v1/take/burst?cost=5&org="+url.QueryEscape(markupKey))
	twice(1, "POST /v1/take/login?org=initech&user="+url.QueryEscape(controlKey))
	twice(2, "POST /v1/reserve/calls/parallel?ttl=10m")
	twice(0, "POST /v1/wait/take/provider/patient", api.HeaderWait, "10ms")
	twice(0, "POST /v1/take/trial/unpaid?cost=100")
	twice(2, "GET /v1/check/per-key", "X-Key", secretKey, "X-Forwarded-Method", "GET", "X-Forwarded-Host", "api.example", "X-Forwarded-Uri", "/orders?key="+secretKey)

	d.want(ok, 1, "POST /v1/take/monthly/zenith?cost=1000", "")
	for range 194 {
		d.want(limited, 1, "POST /v1/take/monthly/zenith", "")
	}
	d.want(ok, 0, "POST /v1/take/tokens/bulk?cost=7000", "")
	d.want(limited, 0, "POST /v1/take/tokens/bulk?cost=5000", "")
	d.want(http.StatusBadRequest, 1, "POST /v1/take/tokens/oversize?cost=20000", "")
	d.want(ok, 2, "PUT /-/plans/org=fraud?blocked=chargeback", "")
	d.want(http.StatusForbidden, 2, "POST /v1/take/monthly/fraud", "")
}

func TestThePageAndTheCommandNameExactlyThoseWhoAreDenied(t *testing.T) {
	b := chromium.Open(t)
	file, _, err := config.Parse("edge.yaml", []byte(denialsConfig))
	if err != nil {
		t.Fatal(err)
	}
	w := testnet(t, local.Config{Seed: 1, Regions: []local.Region{{Name: "eu", Nodes: 3}}, Limits: file.Limits})
	d := desk{b, t, w.Machines()}
	enter(b, "http://"+d.nodes[0].HTTP+"/")
	d.Until("nobody is denied yet", chromium.Says("#denials-none", "No request has been denied since"))
	d.addBystanders()
	d.denyTenParties()

	const keyHash = "f0e7f22b9553a5dd627604e5b539b770" // the hash of secretKey
	parties := []string{markupKey, "initech|eve", "parallel", "patient", "unpaid", keyHash, "zenith", "bulk", "oversize", "fraud"}
	d.Until("the page has ten rows", `document.querySelectorAll("#denials tbody tr").length === 10`)
	table := d.command("denials")
	if rows := strings.Count(table, "\n") - 3; rows != len(parties) {
		t.Errorf("the command lists %d rows:\n%s", rows, table)
	}
	for _, party := range parties {
		if !strings.Contains(table, party) {
			t.Fatalf("the command does not name %s:\n%s", party, table)
		}
		d.Until("the page names "+party, chromium.Says("#denials", party))
	}
	d.Until("the log leads", `document.querySelector("main > :not([hidden])").id === "denials-card"`)
	d.Until("it has the counts of other nodes, and a sample", chromium.Says("#denials", "194")+" && "+chromium.Says("#denials", "GET api.example/orders"))
	d.Until("rows have their first and last time", `/\d:\d\d:\d\d.*\d:\d\d:\d\d/s.test(document.querySelector("#denials tbody tr").innerText)`)
	d.Until("limits that deny come first", `document.querySelector(".limit").dataset.limit !== "archive"`)
	d.Until("a wait counts as a denial", chromium.Says(`[data-limit="provider"] .tiles`, "1 since start"))
	d.Until("a chain is one balance", chromium.Says(`[data-limit="trial"] .tiles`, "1 empty"))
	d.Until("the top keys have arrived", chromium.Says("#keys-sum", "in use"))
	d.Until("the lockout is listed", chromium.Says("#bans", "initech"))
	d.Until("the page names no bystander", `!/idle|paying/.test(document.body.innerText)`)
	d.Until("keys are text", `document.images.length === 0 && !/[\x1b\u202e]/.test(document.body.innerText)`)
	d.Until("the secret is nowhere", fmt.Sprintf(`!document.documentElement.outerHTML.includes(%q)`, secretKey))
	if strings.ContainsAny(table, "\x1b\u202e") || strings.Contains(table, secretKey) {
		t.Errorf("the command prints control characters or the secret: %q", table)
	}
	d.inspect("denials")

	// A denial links to the customer's page, which explains it.
	d.want(http.StatusOK, 0, "POST /v1/take/stricter/bulk?cost=5000", "")
	d.want(http.StatusOK, 0, "POST /v1/take/stricter/bulk?cost=5000", "")
	d.click(`#denials a[href="#org=bulk"]`)
	d.denied("cost 5,000, but tokens has only 3,000 left")
	d.Until("the limit is not green", visible(`[data-usage="tokens"].denies`))
	d.Until("it shows the shadow limit", chromium.Says("#history", "shadow")+" && "+chromium.Says(`#shadows [data-usage="stricter"]`, "10,000 of 6,000"))
	d.inspect("too-little-left")

	d.lookUp("org", "idle7")
	d.Until("an idle customer has no denials", chromium.Says("#why", "monthly is used up")+" && "+chromium.Says("#why", "No request has been denied"))
	d.lookUp("org", "paying")
	d.Until("a spent trial is no denial", visible("#why.good"))
	d.lookUp("org", "initech")
	d.Until("the denial of a user belongs to the organization", chromium.Says("#history", "locked out")+" && !"+chromium.Says("#why", "never"))
	d.lookUp("org", "initech", "user", "bob")
	d.Until("but not to another user", chromium.Says("#history-note", "none"))
	d.lookUp("api_key", secretKey)
	d.Until("a secret finds its denials", chromium.Says("#history", keyHash))
	d.want(http.StatusBadRequest, 1, "POST /v1/take/archive/plain?cost=2", "")
	d.lookUp("key", "plain")
	d.Until("so does a key without a name", chromium.Says("#history", "exceeds capacity"))
	d.lookUp("org", "zenit")
	d.Until("it points out a typo", chromium.Says("#why", "org=zenit has no usage on record"))
	d.inspect("unseen")

	d.click("#close")
	here, there := []string{"eu-1", "eu-2"}, []string{"eu-3"}
	if err := errors.Join(w.Cut(here, there), w.Cut(there, here)); err != nil {
		t.Fatal(err)
	}
	d.Until("it says whose denials are missing", chromium.Says("#denials-gaps", "eu-3")+" && "+chromium.Says("#denials-note", "incomplete"))
	d.run(`void import("/page/denials.js").then((m) => { self.gaps = m.gaps({ missing: [], dropped: 1200 }) })`)
	d.Until("and how many were dropped", `self.gaps?.startsWith("1,200 denials") === true`)
	d.Quiet()
}
