package deploy_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

const installWorker = "run npm ci --ignore-scripts in cmd/openclaw-edge/deploy/worker"

const apiToken = "of-the-workers-test" // workerd.capnp has the same value

const limitsOfTheWorker = `
version: 1
legacy_headers: true
api: {token_env: OPENCLAW_API_TOKEN, require_token: true}
keys: {org: {header: X-Org}, user: {header: X-User-ID}, model: {header: X-Model}}
groups: {chat: [each, all], llm: [tokens, money, gpu]}
limits:
  - {name: each, key: [org, user], capacity: 2, refill_rate: 1/d}
  - {name: all, key: org, capacity: 3, window: year}
  - {name: tokens, key: [org, user], capacity: 5000, window: year, counts: tokens}
  - {name: money, key: org, capacity: 10000, window: year, counts: usd_micros}
  - {name: gpu, key: model, capacity: 4, in_flight: true}
  - {name: per-user, capacity: 1000, refill_rate: 1}
  - {name: per-api-key, capacity: 3, refill_rate: 1/d}
  - {name: unlimited, capacity: 1000000, refill_rate: 1000000}
  - {name: empty, capacity: 1, refill_rate: 1/d, max_buckets: 1} # nearly all keys share a bucket
`

// worker is Cloudflare's runtime with two Workers, the API that they protect, and the nodes that they call.
type worker struct {
	nodes   []*process.Node
	api     *httptest.Server
	pages   atomic.Int64  // how many HTML pages the API has served to requests that were meant for a node
	left    chan struct{} // closed when the client of /endless has gone
	stories string        // the address of testdata/worker/worker.js
	shipped string        // the address of deploy/worker/example.js
}

func startWorker(t testing.TB) *worker {
	tier.Integration(t)
	runtime, err := filepath.Glob("worker/node_modules/@cloudflare/workerd-*/bin/workerd")
	if err != nil || len(runtime) == 0 {
		tier.Missing(t, "no workerd; "+installWorker)
	}
	w := &worker{left: make(chan struct{}), stories: process.FreeAddr(t), shipped: process.FreeAddr(t)}
	w.api = httptest.NewServer(http.HandlerFunc(w.answer))
	t.Cleanup(w.api.Close)
	w.startNodes(t)

	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	example, stream, budget := workersOfTheDocument(t)
	for i, n := range w.nodes {
		example = strings.Replace(example, fmt.Sprintf("https://edge-%d.example:8443", i+1), "http://"+n.HTTP, 1)
	}
	example = strings.Replace(example, "onFailure:", "timeout: 20_000, onFailure:", 1) // the machine may be busy
	write("example.js", example)
	write("stream.js", "export async function stream(edge, request, key, ctx) {\n"+stream+"}\n"+
		"export async function budget(edge, request, { org, user, model }, ctx) {\n"+budget+"}\n")
	for _, name := range []string{"worker/openclaw-edge.js", "testdata/worker/worker.js", "testdata/worker/workerd.capnp"} {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		write(filepath.Base(name), string(text))
	}
	var log program.Output
	cmd := exec.Command(runtime[0], "serve", filepath.Join(dir, "workerd.capnp"), "--socket-addr", "stories="+w.stories, "--socket-addr", "example="+w.shipped)
	cmd.Stdout, cmd.Stderr = &log, &log
	workerd, err := program.Run(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		workerd.Kill()
		if t.Failed() {
			t.Log(log.String())
		}
	})
	w.nodes[0].Eventually(patience, "sees the Workers answer", func() bool {
		resp, err := http.Get("http://" + w.shipped)
		if err != nil {
			return false
		}
		resp.Body.Close()
		return true
	})
	return w
}

// workersOfTheDocument returns the three code blocks of workers.md: the complete Worker, and the snippets for a stream without and with amounts.
func workersOfTheDocument(t testing.TB) (example, stream, budget string) {
	text, err := os.ReadFile("../docs/integrations/workers.md")
	if err != nil {
		t.Fatal(err)
	}
	all := blocks(string(text), "js")
	if len(all) != 3 {
		t.Fatalf("%d pieces of JavaScript in the document, want 3", len(all))
	}
	return all[0], all[1], all[2]
}

func (w *worker) startNodes(t testing.TB) {
	binary := process.Command(t, "openclaw-edge")
	for i := range 2 {
		o := process.Options{Node: fmt.Sprint("edge-", i+1), Region: "eu", Binary: binary, Config: limitsOfTheWorker, Env: []string{"OPENCLAW_API_TOKEN=" + apiToken}}
		if i > 0 {
			o.Join = []string{w.nodes[0].Addresses.Gossip}
		}
		w.nodes = append(w.nodes, process.Start(t, o))
	}
	for _, n := range w.nodes {
		n.Ready(patience)
		n.Eventually(patience, "sees the other one", func() bool {
			var c struct {
				Reachable int `json:"reachable_members"`
			}
			return n.Get("/v1/cluster", &c) && c.Reachable == len(w.nodes)
		})
	}
}

// answer implements the API behind the Workers, including streamed responses. When a test uses it in place of a node, it responds with an HTML page,
// or with a permanent denial for the limit named "once".
func (w *worker) answer(rw http.ResponseWriter, r *http.Request) {
	switch {
	case strings.HasPrefix(r.URL.Path, "/v1/take/once/"):
		rw.Header().Set("RateLimit", `"once";r=0`)
		rw.WriteHeader(429)
		fmt.Fprint(rw, `{"allowed":false,"limit":"once","retry_after_ms":2147483647}`)
	case strings.HasPrefix(r.URL.Path, "/v1/"):
		w.pages.Add(1)
		rw.Header().Set("Content-Type", "text/html")
		fmt.Fprint(rw, "<!doctype html><title>Welcome</title>")
	case r.URL.Path == "/ends":
		for range 5 {
			fmt.Fprint(rw, "four")
			rw.(http.Flusher).Flush()
			time.Sleep(5 * time.Millisecond)
		}
	case r.URL.Path == "/endless":
		for r.Context().Err() == nil {
			fmt.Fprint(rw, "four")
			rw.(http.Flusher).Flush()
			time.Sleep(20 * time.Millisecond)
		}
		close(w.left)
	default:
		fmt.Fprint(rw, r.Method, " ", r.URL.RequestURI())
	}
}

// config returns the options of a Worker's limiter. The parameter other holds pairs of a name and a value that override the defaults. The timeout is
// long, because the machine may be busy.
func (w *worker) config(limit string, other ...any) map[string]any {
	c := map[string]any{
		"nodes": []string{"http://" + w.nodes[0].HTTP, "http://" + w.nodes[1].HTTP}, "limit": limit, "token": apiToken,
		"onFailure": "closed", "timeout": 20_000,
	}
	for i := 0; i < len(other); i += 2 {
		c[other[i].(string)] = other[i+1]
	}
	return c
}

// do posts a command to testdata/worker/worker.js, and returns the response.
func (w *worker) do(t testing.TB, body map[string]any) *http.Response {
	t.Helper()
	text, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.Post("http://"+w.stories, "application/json", bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

func (w *worker) post(t testing.TB, body map[string]any) reply {
	t.Helper()
	return read(t, w.do(t, body))
}

func read(t testing.TB, resp *http.Response) reply {
	t.Helper()
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return reply{resp.StatusCode, resp.Header, string(text)}
}

func (w *worker) take(t testing.TB, config map[string]any, key string, cost int) reply {
	t.Helper()
	return w.post(t, map[string]any{"config": config, "take": map[string]any{"key": key, "cost": cost}})
}

// stream requests a streamed response from the API, through the snippet in workers.md.
func (w *worker) stream(t testing.TB, key, path string) *http.Response {
	t.Helper()
	return w.do(t, map[string]any{"config": w.config("per-user"), "key": key, "api": w.api.URL + path})
}

// through sends a request to the API through the shipped example Worker.
func (w *worker) through(t testing.TB, key string) reply {
	t.Helper()
	req, err := http.NewRequest("GET", "http://"+w.shipped+"/orders?a=b%2Fc", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Host = w.api.Listener.Addr().String() // as with a Cloudflare route, the Worker is called under the API's host name
	if key != "" {
		req.Header.Set("X-API-Key", key)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	return read(t, resp)
}

// bucket returns the tokens taken from and credited to the bucket of a hashed key, as one node reports them.
func (w *worker) bucket(node int, limit, secret string) (taken, credited float64) {
	return w.bucketOf(node, limit, string(api.AppendHash(nil, secret)))
}

func (w *worker) bucketOf(node int, limit, key string) (taken, credited float64) {
	var b struct {
		Slots []struct{ Taken, Credited float64 }
	}
	w.nodes[node].Get("/v1/buckets/"+limit+"/"+url.PathEscape(key), &b)
	for _, s := range b.Slots {
		taken, credited = taken+s.Taken, credited+s.Credited
	}
	return taken, credited
}

// calls returns how many takes a node has answered.
func (w *worker) calls(node int) (n float64) {
	for _, status := range []string{"200", "429"} {
		n += w.nodes[node].Metric(`openclaw_http_requests_total{method="POST",route="/v1/take/{limit}/{key}",status="` + status + `"}`)
	}
	return n
}
