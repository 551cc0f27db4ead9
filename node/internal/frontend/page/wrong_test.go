package page_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/node/internal/frontend/page"
	"github.com/openclaw/edge/testnet/chromium"
)

// healthy is all that the page knows of a node of three, as wrong.js gets it.
const healthy = `self.healthy = () => {
	const member = (node) => ({ node, region: node.slice(0, 2), state: "alive", lag_ms: 1, rtt_ms: 1, clock_skew_ms: 0, heard: true, lost_ms: 0, misses: [] });
	const now = Date.parse("2026-12-23T03:00:00Z");
	return { answers: true, ready: true, reason: "", members: [member("eu-1"), member("us-1"), member("ap-1")],
		cluster: { time_ms: now, findings: [], store: { fallback_active: false, writes_to: "primary", pending_segments: 0, last_snapshot: "2026-12-23T02:59:55Z" } },
		stats: { failover: false, join: ["eu-1:7946", "us-1:7946"], stores: ["kv", "redis"], snapshot_every: 10 },
		limits: [{ name: "per-user", keys: ["user"], refill_rate: 10, refill: 10, allowed: 5, refused: 0, backup: 0, chain_live: 2, chain_dry: 0 }] };
};
self.log = (...rows) => ({ denials: rows.map((row) => ({ limit: "per-user", key: "x", reason: "rate_limited", recent: true, ...row })) })`

// What the page says is read by somebody who was woken up. It must neither be false nor contradict itself.
func TestWhatIsWrongIsSaidInTrueWords(t *testing.T) {
	b := chromium.Open(t)
	files := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page.Serve(w, strings.TrimPrefix(r.URL.Path, "/page/"))
	}))
	defer files.Close()
	b.Do(chromedp.Navigate(files.URL+"/page/icon.svg"), chromedp.Evaluate[chromedp.Void](healthy),
		chromedp.Evaluate[chromedp.Void](`void import("/page/wrong.js").then((m) => { self.wrong = m.wrong })`))
	b.Until("the words are loaded", `self.wrong !== undefined`)
	const away = `for (const m of s.members.slice(1)) Object.assign(m, { state: "unreachable", heard: false, lost_ms: 9000, misses: null });`
	for _, c := range []struct{ name, state, says, not string }{
		{"all is well", ``, "", "."},
		{"a finding of the node", `s.cluster.findings = [{ id: "members_missing", severity: "warning", problem: "unreachable: us-1", age_ms: 9000,
			action: "if they are down, start them; only if they are permanently gone, run: openclaw-edge forget us-1" }]`,
			"Unreachable: us-1. If they are down, start them; only if they are permanently gone, run: openclaw-edge forget us-1 9000", "undefined"},
		{"advice comes once", `s.cluster.findings = [{ problem: "a", action: "wait; start us-1" }, { problem: "b", action: "start us-1" }, { problem: "c", action: "start ap-1" }]`,
			"A. Wait; start us-1|B. The advice above|C. Start ap-1", "Start us-1"},
		{"a peer's file is rejected", `s.stats.file_error = "own error"; s.status = { node: "eu-1", missing: [{ node: "ap-1", reason: "no_response" }],
			findings: [{ id: "config_rejected", problem: "rejected", action: "see the log", reported_by: ["us-1"] }] }`, "Rejected. See the log|ap-1 (no response)", "own error"},
		{"names keep their case", `s.cluster.findings = [{ problem: "gossip.voters differs", action: "eu-1 uses another key" }]`, "gossip.voters differs. eu-1", "Eu"},
		{"tokens do not count", `s.stats.jwt_problems = ["no token counts"]; s.cluster.findings = [{ id: "jwt", problem: "tokens" }]`, "Reason: no token counts.", "well"},
		{"a mistake in the file", `s.stats.file_error = "edge.yaml:4:32: limits[0].capacity: …"; s.cluster.findings = [{ id: "config_rejected", problem: "rejected" }]`, "Reason: edge.yaml:4:32", "well"},
		{"without a token", `delete s.cluster; Object.assign(s, { ready: false, state: "no_majority", reason: "prose",
			finding: { problem: "no majority; a; b", action: "repair the network" } })`, "No majority; a; b. Repair the network", "rose|undefined"},
		{"a reason without a finding", `delete s.cluster; Object.assign(s, { ready: false, reason: "leaving" })`, "Leaving.", "undefined"},
		{"strict limits deny, without a token", `delete s.cluster; s.strict = "prose"; s.finding = { problem: "this node denies", action: "start edge-2" }`,
			"This node denies. Start edge-2", "rose"},
		{"a node that is not ready has no slow refill", `s.ready = false; s.limits[0].refill = 0`, "", "."},
		{"one of two is dead", `s.members.pop(); s.limits[0].refill = 5;` + away, "per-user 50 %|share of the unreachable members", "short of CPU"},
		{"one of three is dead, and its part is done", `s.members.pop();` + away, "", "."},
		{"a quota is used up", `Object.assign(s.limits[0], { window: "day", refill_rate: 0, refill: 0, refused: 9, chain_dry: 2 }); s.denials = log({})`, "raise its capacity", "refill"},
		{"a partition withholds a quota", `Object.assign(s.limits[0], { window: "day", on_partition: "quorum", refused: 9, chain_dry: 2 });
			s.cluster.policies = { quorum: { speed: 0 } }; s.denials = log({})`, "is denying", "raise"},
		{"only the first quota of a chain is used up", `Object.assign(s.limits[0], { window: "day", refused: 9, live: 2, dry: 2, chain_dry: 1 }); s.denials = log({})`, "for “x”", "empty"},
		{"empty buckets and old denials", `s.limits[0].refused = 9; s.top = { dry: [{ limit: "per-user", key: "idle" }] }; s.denials = log({ recent: false })`, "", "."},
		{"a shadow limit counts a blocked customer", `Object.assign(s.limits[0], { inShadow: true, refused: 9 }); s.denials = log({ reason: "blocked" })`, "", "."},
		{"several limits deny", `s.limits = ["a", "b", "c"].map((name) => ({ ...s.limits[0], name, refused: 9 })); s.denials = log({ limit: "a" }, { limit: "b" }, { limit: "c" })`,
			"a, b and c are denying requests for “x”.", "\n"},
		{"backup without the button", `s.limits[0].backup = 1`, "They activate automatically", "hour"},
		{"a key that turns the line around", `s.denials = log({ key: "a\u202eb" })`, "“a�b”", "\u202e"},
	} {
		said, err := chromedp.Run(b.Context, chromedp.Evaluate[string](`{ const s = healthy(); `+c.state+`; wrong(s).map((f) => [f.text, f.todo, f.lost].join(" ")).join("\n") }`))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		for _, want := range strings.Split(c.says, "|") {
			if !strings.Contains(said, want) {
				t.Errorf("%s: no %q in\n%s", c.name, want, said)
			}
		}
		for _, lie := range strings.Split(c.not, "|") {
			if strings.Contains(said, lie) {
				t.Errorf("%s: %q in\n%s", c.name, lie, said)
			}
		}
	}
}
