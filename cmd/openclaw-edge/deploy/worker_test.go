package deploy_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/tier"
)

// TestWorker runs the module for Cloudflare Workers in Cloudflare's own runtime, with two real
// nodes. The last subtests kill the nodes.
func TestWorker(t *testing.T) {
	w := startWorker(t)
	for _, story := range []struct {
		name string
		play func(*worker, *testing.T)
	}{
		{"the example limits by API key", (*worker).example},
		{"a refusal is remembered", (*worker).remembers},
		{"X-RateLimit-Reset counts down", (*worker).countsDown},
		{"what never comes back is not waited for", (*worker).refusedForGood},
		{"the memory is bounded", (*worker).forgets},
		{"strange keys are keys", (*worker).strangeKeys},
		{"a group counts by several keys", (*worker).group},
		{"a wrong token is an error", (*worker).wrongToken},
		{"a block and a cost above the capacity are denials", (*worker).deniesProblems},
		{"a stream that ends is settled", (*worker).streamEnds},
		{"a stream that the client leaves is settled", (*worker).streamIsLeft},
		{"amounts are settled by their names", (*worker).amounts},
		{"a refusal is for as much of each amount", (*worker).remembersAmounts},
		{"HTML is no answer", (*worker).html},
		{"a node hangs", (*worker).hangs},
		{"a node is killed", (*worker).killed},
		{"all nodes are killed", (*worker).allKilled},
	} {
		t.Run(story.name, func(t *testing.T) { story.play(w, t) })
	}
}

// example checks that each API key gets three requests, that the nodes see only its hash, and that
// the API receives the request unchanged.
func (w *worker) example(t *testing.T) {
	for i, want := range []int{200, 200, 200, 429} {
		r := w.through(t, "s3cret")
		if r.status != want || r.header.Get("RateLimit") == "" || want == 200 && r.body != "GET /orders?a=b%2Fc" {
			t.Errorf("request %d: %+v, want %d", i, r, want)
		}
	}
	if r := w.through(t, "another"); r.status != 200 {
		t.Errorf("another key: %+v", r)
	}
	if r := w.through(t, ""); r.status != 401 {
		t.Errorf("no key: %+v", r)
	}
	if taken, _ := w.bucket(0, "per-api-key", "s3cret"); taken != 3 {
		t.Errorf("%v tokens taken from the bucket of the hash, want 3", taken)
	}
}

// group checks a group that allows two requests per user and three per organization. A user name
// that is too long for a URL must work too.
func (w *worker) group(t *testing.T) {
	long := strings.Repeat("%", 50_000)
	for i, c := range []struct {
		org, user string
		status    int
	}{{"acme", "ann", 200}, {"acme", "ann", 200}, {"acme", "ann", 429}, {"acme", "bob & son", 200}, {"acme", "bob & son", 429},
		{"long", long, 200}, {"long", long, 200}, {"long", long, 429}} {
		r := w.post(t, map[string]any{"config": w.config("chat"), "take": map[string]any{"keys": map[string]string{"org": c.org, "user": c.user}}})
		r.is(t, c.status, "node")
		if t.Failed() {
			t.Fatalf("request %d: %+v", i, r)
		}
	}
}

// remembers checks that denials are cached: 1,000 denied requests within 10 s cause one call to the
// node. A client that was denied a high cost can still be allowed a lower one.
func (w *worker) remembers(t *testing.T) {
	config := w.config("per-user")
	w.take(t, config, "abuser", 1000).is(t, 200, "node")
	before, began := w.calls(0), time.Now()
	for range 1000 {
		if r := w.take(t, config, "abuser", 1000); r.status != 429 {
			t.Fatalf("%+v", r)
		}
	}
	if n, most := w.calls(0)-before, 1+math.Floor(time.Since(began).Seconds()/10); n < 1 || n > most {
		t.Errorf("%v calls, want 1 to %v", n, most)
	}

	w.take(t, config, "hasty", 400).is(t, 200, "node")
	first := w.take(t, config, "hasty", 1000)
	first.is(t, 429, "node")
	time.Sleep(time.Second)
	last := w.take(t, config, "hasty", 1000)
	last.is(t, 429, "memory")
	if wait := last.header.Get("Retry-After"); wait == first.header.Get("Retry-After") || !strings.HasSuffix(last.header.Get("RateLimit"), ";t="+wait) {
		t.Errorf("first %+v, a second later %+v", first, last)
	}
	w.take(t, config, "hasty", 1).is(t, 200, "node")
}

// countsDown checks that the legacy_headers fields are passed on, and that X-RateLimit-Reset counts
// down in a cached denial.
func (w *worker) countsDown(t *testing.T) {
	reset := func(status int, source string) int {
		r := w.take(t, w.config("per-api-key"), "old-fashioned", 3)
		r.is(t, status, source)
		seconds, err := strconv.Atoi(r.header.Get("X-RateLimit-Reset"))
		if err != nil || r.header.Get("X-RateLimit-Limit") != "3" || r.header.Get("X-RateLimit-Remaining") != "0" {
			t.Errorf("%+v", r)
		}
		return seconds
	}
	reset(200, "node")
	began := time.Now()
	first := reset(429, "node")
	time.Sleep(2 * time.Second)
	last := reset(429, "memory")
	if passed := int(time.Since(began).Seconds()); first-last < 2 || first-last > passed {
		t.Errorf("the bucket was full in %d s, and %d s later in %d s", first, passed, last)
	}
}

// refusedForGood checks that a permanent denial does not tell the client to retry, whether it comes
// from the node or from the cache.
func (w *worker) refusedForGood(t *testing.T) {
	config := w.config("once", "nodes", []string{w.api.URL})
	for _, source := range []string{"node", "memory"} {
		r := w.take(t, config, "frank", 1)
		r.is(t, 429, source)
		if _, waits := r.header["Retry-After"]; waits || strings.Contains(r.body, "try again") || r.header.Get("RateLimit") != `"once";r=0` {
			t.Errorf("%+v", r)
		}
	}
}

// forgets checks that the denial cache keeps the last 10,000 of 20,000 denied keys. The test
// tolerates a few allowed keys, because the first keys get buckets of their own. All later keys
// share the overflow bucket, and are denied.
func (w *worker) forgets(t *testing.T) {
	config := w.config("empty")
	w.take(t, config, "first", 1).is(t, 200, "node")
	takes := func(first int, source string) {
		r := w.post(t, map[string]any{"config": config, "takes": map[string]int{"first": first, "count": 100}})
		var sources map[string]int
		if err := json.Unmarshal([]byte(r.body), &sources); err != nil || sources[source] < 80 {
			t.Errorf("keys from %d on: %+v, want most from %s", first, r, source)
		}
	}
	for first := 0; first < 20_000; first += 100 {
		takes(first, "node")
	}
	takes(19_900, "memory")
	takes(8_000, "node")
}

// strangeKeys checks that unusual keys neither bypass a limit nor cause an error in the Worker.
// Each must map to the same bucket as it does for proxies and Go servers.
func (w *worker) strangeKeys(t *testing.T) {
	for _, e := range nodetest.Examples(t, filepath.Join(root, "node/api/testdata/keys.json")) {
		if len(e.Values) == 1 {
			w.take(t, w.config("per-user"), e.Values[0], 7).is(t, 200, "node")
			if taken, _ := w.bucketOf(0, "per-user", e.Key); taken != 7 {
				t.Errorf("%.40q: %v tokens taken from %s, want 7", e.Values[0], taken, e.Key)
			}
		}
	}
}

// wrongToken checks that a wrong API token is an error even with onFailure "open". Otherwise all
// requests would silently be allowed.
func (w *worker) wrongToken(t *testing.T) {
	config := w.config("per-user", "token", "guessed", "onFailure", "open")
	if r := w.take(t, config, "alice", 1); r.status != 500 || !strings.Contains(r.body, "OPENCLAW_API_TOKEN") {
		t.Errorf("%+v", r)
	}
}

// deniesProblems checks that a blocked customer and a cost above the capacity are denials. They
// must not throw an exception, which a Worker may catch to fail open, or be passed to the fallback.
// The client does not learn why it is blocked.
func (w *worker) deniesProblems(t *testing.T) {
	denies := func(config map[string]any, options map[string]any) {
		t.Helper()
		config["onFailure"], config["fallback"] = "open", true
		for _, call := range []string{"take", "reserve"} {
			r := w.post(t, map[string]any{"config": config, call: options})
			r.is(t, 429, "node")
			if r.header.Get("Retry-After") != "" || strings.Contains(r.body, "unpaid") {
				t.Errorf("%s %v: %+v", call, options, r)
			}
		}
	}
	block(t, w.nodes[0].HTTP, w.nodes[0].Token(), "org=debtor")
	denies(w.config("money"), map[string]any{"keys": map[string]string{"org": "debtor"}, "amounts": map[string]int{"usd_micros": 1}})
	denies(w.config("per-user"), map[string]any{"key": "greedy", "cost": 1001})
	w.take(t, w.config("per-user"), "greedy", 1).is(t, 200, "node")

	for _, p := range denialProblems {
		denies(w.config("per-user", "nodes", []string{problemServer(t, p.status, p.fields)}), map[string]any{"key": "ann"})
	}
	other := problemServer(t, 403, `"detail":"this needs a token"`)
	if r := w.take(t, w.config("per-user", "nodes", []string{other}), "ann", 1); r.status != 500 {
		t.Errorf("another 403: %+v, want an exception", r)
	}
}

// denialProblems are error responses that count as denials.
var denialProblems = []struct {
	status int
	fields string
}{
	{403, `"detail":"unpaid","reason":"blocked"`},
	{400, `"detail":"too much","reason":"exceeds_capacity"`},
}

// problemServer returns the URL of a stand-in for a node that answers every request with one problem.
func problemServer(t *testing.T, status int, fields string) string {
	s := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
		rw.WriteHeader(status)
		fmt.Fprintf(rw, `{"status":%d,%s}`, status, fields)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func (w *worker) streamEnds(t *testing.T) {
	resp := w.stream(t, "reader", "/ends")
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); string(body) != strings.Repeat("four", 5) || err != nil || resp.Header.Get("RateLimit") == "" {
		t.Errorf("%s %v %v", body, err, resp.Header)
	}
	w.settled(t, "reader", 5, 5)
}

// streamIsLeft checks that the reservation is settled when a client abandons a stream, and that the
// API sees the disconnect and can stop.
func (w *worker) streamIsLeft(t *testing.T) {
	resp := w.stream(t, "leaver", "/endless")
	if _, err := io.ReadFull(resp.Body, make([]byte, 20)); err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	w.settled(t, "leaver", 5, 700)
	select {
	case <-w.left:
	case <-time.After(patience):
		t.Error("the API goes on")
	}
}

// amounts checks reservations with named amounts. A stream of 20 bytes counts as 5 tokens, whose
// price is rounded up.
func (w *worker) amounts(t *testing.T) {
	config := w.config("llm")
	estimate := map[string]any{
		"keys":    map[string]string{"org": "direct", "user": "ann", "model": "m1"},
		"amounts": map[string]int{"tokens": 4000, "usd_micros": 9000},
	}
	w.post(t, map[string]any{"config": config, "reserve": estimate}).is(t, 200, "node")
	w.uses(t, "direct", map[string]float64{"tokens": 4000, "money": 9000, "gpu": 1})
	estimate["amounts"] = map[string]int{"tokens": 1000, "usd_micros": 1000}
	w.post(t, map[string]any{"config": config, "reserve": estimate, "settle": map[string]int{"tokens": 320, "usd_micros": 480}}).is(t, 200, "node")
	w.uses(t, "direct", map[string]float64{"tokens": 4320, "money": 9480, "gpu": 1})

	keys := map[string]string{"org": "metered", "user": "ann", "model": "m2"}
	for _, want := range []map[string]float64{{"tokens": 5, "money": 8, "gpu": 0}, {"tokens": 10, "money": 16, "gpu": 0}} {
		if r := read(t, w.do(t, map[string]any{"config": config, "api": w.api.URL + "/ends", "keys": keys})); r.body != strings.Repeat("four", 5) {
			t.Errorf("%+v", r)
		}
		w.uses(t, "metered", want)
	}
}

// uses waits until the node reports the wanted usage of each limit for an organization or its model.
func (w *worker) uses(t *testing.T, org string, want map[string]float64) {
	t.Helper()
	model := map[string]string{"direct": "m1", "metered": "m2"}[org]
	var all struct {
		Limits []struct {
			Limit string
			Used  float64
		}
	}
	got := map[string]float64{}
	for end := time.Now().Add(patience); !maps.Equal(got, want) && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		w.nodes[0].Get("/v1/buckets/llm?org="+org+"&user=ann&model="+model, &all)
		for _, l := range all.Limits {
			got[l.Limit] = l.Used
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("%s: %v used, want %v", org, got, want)
	}
}

// remembersAmounts checks that a cached denial for the money limit does not deny a cheaper call
// with the same number of tokens.
func (w *worker) remembersAmounts(t *testing.T) {
	for _, c := range []struct {
		tokens, money, status int
		source                string
	}{{1, 9000, 200, "node"}, {100, 2000, 429, "node"}, {200, 2000, 429, "memory"}, {100, 900, 200, "node"}} {
		take := map[string]any{"keys": map[string]string{"org": "thrifty", "user": "ann", "model": "m3"}, "amounts": map[string]int{"tokens": c.tokens, "usd_micros": c.money}}
		w.post(t, map[string]any{"config": w.config("llm"), "reserve": take}).is(t, c.status, c.source)
	}
}

// html checks that an HTML page in place of a node's response counts as a failure, and that its
// address is then tried only every two seconds.
func (w *worker) html(t *testing.T) {
	config := w.config("per-user", "nodes", []string{w.api.URL, "http://" + w.nodes[1].HTTP})
	began := time.Now()
	for range 50 {
		w.take(t, config, "bob", 1).is(t, 200, "node")
	}
	if n, most := w.pages.Load(), 1+int64(time.Since(began)/(2*time.Second)); n < 1 || n > most {
		t.Errorf("the page was asked for %d times, want 1 to %d", n, most)
	}
	time.Sleep(2 * time.Second)
	before := w.pages.Load()
	began = time.Now()
	w.post(t, map[string]any{"config": config, "takes": map[string]int{"count": 100}}) // 100 concurrent takes
	if n, most := w.pages.Load()-before, 1+int64(time.Since(began)/(2*time.Second)); n < 1 || n > most {
		t.Errorf("the page was asked for %d times by 100 requests at once, want 1 to %d", n, most)
	}
}

// hangs checks that only the first request waits for a node that hangs, and that the node is used
// again once it has recovered.
func (w *worker) hangs(t *testing.T) {
	const timeout, share = 8 * time.Second, 4 * time.Second // each of the two nodes gets half of the timeout
	var attempts atomic.Int64
	forward := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		attempts.Add(1)
		r.SetURL(&url.URL{Scheme: "http", Host: w.nodes[0].HTTP})
	}}
	first := httptest.NewServer(forward)
	defer first.Close()
	config := w.config("unlimited", "timeout", timeout.Milliseconds(), "nodes", []string{first.URL, "http://" + w.nodes[1].HTTP})
	began := time.Now()
	w.nodes[0].Pause()
	defer w.nodes[0].Resume()
	second := w.calls(1)
	w.take(t, config, "carol", 1).is(t, 200, "node")
	if w.calls(1) == second {
		t.Error("the second node did not get the request")
	}
	for range 50 {
		w.take(t, config, "carol", 1).is(t, 200, "node")
	}
	// Each attempt lasts its share, and the node is then skipped for more than a second.
	if n, most := attempts.Load(), 1+int64(time.Since(began)/(share+time.Second)); n > most {
		t.Errorf("%d of 51 requests waited for the node that hangs, want at most %d", n, most)
	}
	w.nodes[0].Resume()
	before := w.calls(0)
	w.nodes[0].Eventually(patience, "is asked again", func() bool {
		w.take(t, config, "carol", 1).is(t, 200, "node")
		return w.calls(0) > before
	})
}

func (w *worker) killed(t *testing.T) {
	w.nodes[0].Kill()
	for range 10 {
		w.take(t, w.config("unlimited"), "dave", 1).is(t, 200, "node")
	}
}

// allKilled checks that the fallback, Cloudflare's own limiter with a limit of three, decides while
// all nodes are down. Without a fallback, onFailure decides.
func (w *worker) allKilled(t *testing.T) {
	w.nodes[1].Kill()
	for _, want := range []int{200, 200, 200, 429} {
		w.take(t, w.config("per-user", "fallback", true), "erin", 1).is(t, want, "fallback")
	}
	w.take(t, w.config("per-user", "onFailure", "open"), "erin", 1).is(t, 200, "failure")
	w.take(t, w.config("per-user", "onFailure", "closed"), "erin", 1).is(t, 503, "failure")
}

func (r reply) is(t *testing.T, status int, source string) {
	t.Helper()
	if r.status != status || r.header.Get("X-Source") != source {
		t.Fatalf("%+v, want %d from %s", r, status, source)
	}
}

// settled waits until the second node, which the Worker did not call, has the settlement of an
// 800-token reservation. The usage must be between the parameters least and most.
func (w *worker) settled(t *testing.T, key string, least, most float64) {
	t.Helper()
	var taken, credited float64
	for end := time.Now().Add(patience); credited == 0 && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		taken, credited = w.bucket(1, "per-user", key)
	}
	if used := taken - credited; taken != 800 || used < least || used > most {
		t.Errorf("taken %v, credited %v, want %v to %v used", taken, credited, least, most)
	}
}

// The example in the manual equals the shipped file, and the module's type declarations are correct.
func TestWorkerIsAsShipped(t *testing.T) {
	if example, _, _ := workersOfTheDocument(t); example != deployed(t, "worker/example.js") {
		t.Error("the document has another worker/example.js")
	}
	tier.Integration(t)
	tsc := exec.Command("node_modules/.bin/tsc", "-p", ".")
	tsc.Dir = "worker"
	if out, err := tsc.CombinedOutput(); errors.Is(err, fs.ErrNotExist) {
		tier.Missing(t, "no tsc; "+installWorker)
	} else if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
