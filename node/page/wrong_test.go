package page_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/node/page"
	"github.com/openclaw/edge/testnet/chromium"
)

// healthy is all that the page knows of a node of three, as wrong.js gets it.
const healthy = `self.healthy = () => {
	const member = (node) => ({ node, region: node.slice(0, 2), state: "alive", lag_ms: 1, rtt_ms: 1, clock_skew_ms: 0, heard: true, lost_ms: 0, misses: [] });
	const now = Date.parse("2026-12-23T03:00:00Z");
	return { answers: true, ready: true, reason: "", members: [member("eu-1"), member("us-1"), member("ap-1")],
		cluster: { time_ms: now, store: { fallback_active: false, pending_segments: 0, last_snapshot: "2026-12-23T02:59:55Z" } },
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
		{"joining for long", `Object.assign(s, { ready: false, state: "joining", reason: "joining: looking for other nodes" }); s.limits[0].refill = 0; s.cluster.store.last_snapshot = null`,
			"check that its --join", "short of CPU|snapshot"},
		{"no majority", `Object.assign(s, { ready: false, state: "no_majority" }); s.limits[0].refill = 0; ` + away + ` s.reason = "no majority: 2 of 3 votes are missing (ap-1, us-1), so quorum limits do not refill on this node; ` +
			`send traffic to another region and restart the missing nodes with their disks; only if they are permanently gone, run: openclaw-edge forget ap-1 us-1 --force"`,
			"If the missing nodes are running, repair the network and do not restart anything. If they are down, start them with their disks. Only if they are permanently gone, run: openclaw-edge forget", "Refill is slow"},
		{"no majority since the start", `Object.assign(s, { ready: false, state: "no_majority" }); ` + away + ` s.reason = "no majority: this node has not reached ap-1, us-1 since it started; ` +
			`start them, or check that --join and the gossip key match; only if they are permanently gone, run: openclaw-edge forget ap-1 us-1 --force"`,
			"has not reached ap-1, us-1|run: openclaw-edge forget ap-1 us-1 --force", "Startup"},
		{"a cluster of its own", `s.members.length = 1`, "only member, although it is configured to join eu-1:7946 and us-1:7946|a second cluster", "Startup"},
		{"a single node", `s.members.length = 1; s.stats.join = []`, "", "."},
		{"limits that it cannot obey", `Object.assign(s, { ready: false, state: "other_limits", reason: "limits: this node cannot apply the cluster's limits (version 7): its format is newer" })`, "upgrade it", "Startup"},
		{"one of two is dead", `s.members.pop(); s.limits[0].refill = 5;` + away, "(us-1): unreachable. If a node|per-user 50 %", "refill at the full rate"},
		{"one of three is dead, and its part is done", `s.members.pop();` + away, "The remaining nodes refill at the full rate", "Refill is slow"},
		{"a member that came between two calls", `Object.assign(s.members[2], { state: "unreachable", lost_ms: undefined, misses: undefined })`, "ap-1", "NaN"},
		{"two clocks, of which this one may be right", `s.members.pop(); s.members[1].clock_skew_ms = 3000`, "The clocks of eu-1 and us-1 are 3 s apart", "This machine"},
		{"the other one of the two sees the same", `s.members.pop(); s.members[1].clock_skew_ms = -3000`, "are 3 s apart", "This machine"},
		{"this clock", `s.members[1].clock_skew_ms = s.members[2].clock_skew_ms = -3000`, "This machine’s clock is off by 3 s", "apart"},
		{"a restart", `Object.assign(s.members[1], { state: "unreachable", stopped: true })`, "(us-1): stopped.|lower gossip.voters", "unreachable|Forget"},
		{"a full disk", `s.members[1].disk = "failing"`, "us-1 cannot write to disk|before you stop another voter", "second"},
		{"a slow disk", `s.members[2].disk = "slow"`, "a second or more on ap-1", "cannot write"},
		{"KV is down", `s.cluster.store.fallback_active = true`, "Cloudflare KV is failing|Snapshots go to Redis", "old"},
		{"both stores are down", `Object.assign(s.cluster.store, { fallback_active: true, last_snapshot: "2026-12-23T02:50:00Z" })`, "Cloudflare KV or Redis accepts writes", "Snapshots go to"},
		{"tokens do not count", `s.stats.jwt_problems = ["no token counts"]`, "JSON Web Tokens: no token counts.", "well"},
		{"a mistake in the file", `s.stats.file_error = "edge.yaml:4:32: limits[0].capacity: …"`, "remains active: edge.yaml:4:32", "well"},
		{"a quota is used up", `Object.assign(s.limits[0], { window: "day", refill_rate: 0, refill: 0, refused: 9, chain_dry: 2 }); s.denials = log({})`, "raise its capacity", "refill"},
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
