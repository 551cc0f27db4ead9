package deploy_test

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// In liteLLMFiles, PROVIDER stands for the provider's URL.
var liteLLMFiles = map[string]string{
	"config.yaml": `
general_settings: {custom_auth: orgs.auth}
litellm_settings: {telemetry: false, callbacks: openclaw.limiter, cache: true, cache_params: {type: local, mode: default_off}}
router_settings: {num_retries: 0, fallbacks: [free-but-down: [unpriced]]}
model_list:
  - {model_name: openai, litellm_params: {<<: &at {api_key: none, api_base: PROVIDER/v1}, model: openai/gpt-4o-mini}}
  - {model_name: vllm, litellm_params: {<<: *at, model: hosted_vllm/llama, input_cost_per_token: 0.000001, output_cost_per_token: 0.000002}}
  - {model_name: openai-embed, litellm_params: {<<: *at, model: openai/text-embedding-3-small}}
  - {model_name: vllm-embed, litellm_params: {<<: *at, model: hosted_vllm/embed}}
  - {model_name: unpriced, litellm_params: {<<: *at, model: hosted_vllm/mistral}}
  - {model_name: free-but-down, litellm_params: {<<: *at, model: hosted_vllm/down, input_cost_per_token: 0, output_cost_per_token: 0}}
  - {model_name: new, litellm_params: {<<: *at, model: openai/a-model-of-next-year}}
  - {model_name: free, litellm_params: {<<: *at, model: hosted_vllm/mistral, input_cost_per_token: 0, output_cost_per_token: 0}}
  - {model_name: free-by-info, litellm_params: {<<: *at, model: hosted_vllm/qwen}, model_info: {input_cost_per_token: 0, output_cost_per_token: 0}}
`,
	// LiteLLM's own keys need a database. Here the key sk-NAME belongs to the organization NAME.
	"orgs.py": `from litellm.proxy._types import UserAPIKeyAuth
async def auth(request, api_key):
    return UserAPIKeyAuth(api_key=api_key, org_id=api_key.removeprefix("Bearer ")[3:], user_id="ann", request_route=request.url.path)
`,
	// conda-forge lacks fastapi-sso, which only the sign-in of LiteLLM's admin page uses.
	"fastapi_sso/sso/base.py":      "from pydantic import BaseModel\nclass OpenID(BaseModel): pass\nclass DiscoveryDocument(dict): pass\n",
	"fastapi_sso/sso/microsoft.py": "class MicrosoftSSO: pass\n",
}

// liteLLMRoute is a route that the manual says is counted. MODEL and PROMPT in its path and body
// are replaced.
type liteLLMRoute struct {
	name, path, body string
	streamPath       string // the path for streams, on routes where the path rather than the body selects streaming
	models           []string
	unlimited        bool // requests on this route are never denied
}

const (
	messages = `"messages": [{"role": "user", "content": "PROMPT"}]`
	contents = `"contents": [{"role": "user", "parts": [{"text": "PROMPT"}]}]`
)

var (
	chatModels    = []string{"openai", "vllm"}
	chatRoute     = liteLLMRoute{name: "chat", path: "/v1/chat/completions", body: messages, models: chatModels}
	liteLLMRoutes = []liteLLMRoute{
		chatRoute,
		{name: "completions", path: "/v1/completions", body: `"prompt": "PROMPT"`, models: chatModels},
		{name: "responses", path: "/v1/responses", body: `"input": "PROMPT"`, models: chatModels},
		{name: "messages", path: "/v1/messages", body: `"max_tokens": 1000, ` + messages, models: chatModels},
		{name: "embeddings", path: "/v1/embeddings", body: `"input": "PROMPT"`, models: []string{"openai-embed", "vllm-embed"}},
		{name: "google", path: "/v1beta/models/MODEL:generateContent", streamPath: "/v1beta/models/MODEL:streamGenerateContent",
			body: contents, models: chatModels, unlimited: true},
		{name: "pass-openai", path: "/openai/v1/chat/completions", body: messages, models: []string{"gpt-4o-mini"}},
		{name: "pass-embeddings", path: "/openai/v1/embeddings", body: `"input": "PROMPT"`, models: []string{"text-embedding-3-small"}},
		{name: "pass-anthropic", path: "/anthropic/v1/messages", body: `"max_tokens": 1000, ` + messages, models: []string{"claude-haiku-4-5"}},
	}
)

// liteLLM is the real proxy with the shipped callback, between a node and a provider.
type liteLLM struct {
	url      string
	node     *process.Node
	provider *provider
}

func TestRealLiteLLM(t *testing.T) {
	if !seeds.Long() {
		t.Skip("it runs LiteLLM's proxy; set OPENCLAW_LONG=1")
	}
	l := startLiteLLM(t)
	t.Run("tokens", l.billsTheProvidersTokens)
	t.Run("prices", l.billsPrices)
	t.Run("denials", l.saysWhenToRetry)
	t.Run("uncounted routes", l.refusesUncountedRoutes)
	t.Run("four workers", l.servesAsManyWorkersAsSlots)
	t.Run("paused node", l.freesSlotsAfterAPause)
	t.Run("killed node", l.freesSlotsAfterACrash)
}

func startLiteLLM(t *testing.T) *liteLLM {
	binary := filepath.Join(cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache")), "openclaw-edge/litellm/bin/litellm")
	if _, err := os.Stat(binary); err != nil {
		tier.Missing(t, "needs LiteLLM, which testnet/tools.sh installs")
	}
	l := &liteLLM{node: process.Start(t, process.Options{Config: limitsOfLiteLLM}), provider: &provider{tokens: map[string]int{}}}
	upstream := httptest.NewServer(l.provider)
	t.Cleanup(upstream.Close)

	dir := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(dir, name)
		if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range liteLLMFiles {
		write(name, strings.ReplaceAll(text, "PROVIDER", upstream.URL))
	}
	write("openclaw.py", strings.Replace(deployed(t, "litellm/openclaw.py"), `"http://127.0.0.1:8080"]`, `"http://`+l.node.HTTP+`"], timeout=2, allow_uncounted=["google"]`, 1))

	address := process.FreeAddr(t)
	host, port, _ := net.SplitHostPort(address)
	l.url = "http://" + address
	var output program.Output
	cmd := exec.CommandContext(t.Context(), binary, "--config", "config.yaml", "--host", host, "--port", port, "--telemetry", "False")
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &output, &output
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "PYTHONPATH=" + dir, "HF_HUB_OFFLINE=1",
		"LITELLM_LOCAL_MODEL_COST_MAP=True", "LITELLM_LOCAL_ANTHROPIC_BETA_HEADERS=True",
		"OPENAI_API_BASE=" + upstream.URL, "OPENAI_API_KEY=none", "ANTHROPIC_API_BASE=" + upstream.URL, "ANTHROPIC_API_KEY=none"}
	child, err := program.Run(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		child.Kill()
		if t.Failed() {
			t.Log(output.String())
		}
	})
	l.node.Eventually(4*patience, "LiteLLM listens", func() bool {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
		return err == nil && conn.Close() == nil
	})
	return l
}

// call sends a request on behalf of an organization. Each string in the parameter more is an
// additional field of the body or an additional word of the prompt.
func (l *liteLLM) call(t *testing.T, route liteLLMRoute, org, model string, stream bool, more ...string) reply {
	path, body, prompt := route.path, `"model": "MODEL", `+route.body, "org="+org
	if stream && route.streamPath != "" {
		path = route.streamPath
	} else if stream {
		body += `, "stream": true`
	}
	for _, part := range more {
		if strings.HasPrefix(part, `"`) {
			body += ", " + part
		} else {
			prompt += " " + part
		}
	}
	fill := strings.NewReplacer("MODEL", model, "PROMPT", prompt).Replace
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, l.url+fill(path), strings.NewReader("{"+fill(body)+"}"))
	if err != nil {
		t.Error(err)
		return reply{}
	}
	req.Header.Set("Authorization", "Bearer sk-"+org)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Error(err)
		return reply{}
	}
	defer resp.Body.Close()
	text, err := readAll(resp.Body)
	if err != nil {
		t.Error(err)
	}
	return reply{resp.StatusCode, resp.Header, text}
}

// expect waits until a bucket, given as LIMIT/KEY, has want tokens of settled usage and nothing
// reserved. It gives up before a reservation would expire by itself.
func (l *liteLLM) expect(t *testing.T, bucket string, want int) {
	t.Helper()
	var b api.Bucket
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		b = api.Bucket{}
		if l.node.Get("/v1/buckets/"+bucket, &b) && int(b.Used) == want && b.Reserved == 0 {
			return
		}
	}
	t.Errorf("%s: %v used, of which %v are reserved; want %d", bucket, b.Used, b.Reserved, want)
}

// eachCall visits every route with each of its models, with and without a stream.
func eachCall(visit func(route liteLLMRoute, name, model string, stream bool)) {
	for _, route := range liteLLMRoutes {
		for _, model := range route.models {
			visit(route, route.name+"-"+model, model, false)
			if !strings.HasSuffix(route.name, "embeddings") {
				visit(route, route.name+"-"+model+"-stream", model, true)
			}
		}
	}
}

func (l *liteLLM) billsTheProvidersTokens(t *testing.T) {
	var orgs []string
	eachCall(func(route liteLLMRoute, org, model string, stream bool) {
		orgs = append(orgs, org)
		if r := l.call(t, route, org, model, stream); r.status != 200 || l.provider.used(org) == 0 {
			t.Errorf("%s: %+v", org, r)
		}
	})
	l.call(t, chatRoute, "no-usage", "vllm", true, `"stream_options": {"include_usage": false}`)
	time.Sleep(7 * time.Second) // wait for late usage reports, which must not change a correct count
	for _, org := range append(orgs, "no-usage") {
		l.expect(t, "tokens/"+org, l.provider.used(org))
	}
}

func (l *liteLLM) billsPrices(t *testing.T) {
	// In micro-dollars, for 100 input and 400 output tokens. The default price is 10 per token.
	prices := map[string]int{"openai": 255, "vllm": 900, "unpriced": 5000, "new": 5000, "free": 0, "free-by-info": 0, "free-but-down": 5000}
	want := map[string]int{}
	for model, price := range prices {
		for _, route := range liteLLMRoutes[:4] {
			for _, stream := range []bool{false, true} {
				org := fmt.Sprint("price-", route.name, "-", model, "-", stream)
				l.call(t, route, org, model, stream)
				want[org] = price * l.provider.used(org) / 500 // scaled by usage, as a streamed /v1/completions call does not try the fallback model
			}
		}
		for _, stream := range []bool{false, true} {
			org := fmt.Sprint("cached-", model, "-", stream)
			for range 2 {
				l.call(t, chatRoute, org, model, stream, `"cache": {"use-cache": true}`)
				time.Sleep(200 * time.Millisecond) // LiteLLM fills its cache after the response
			}
			want[org] = price * l.provider.used(org) / 500
			if l.provider.used(org) != 500 {
				t.Errorf("%s: the second call was no cache hit", org)
			}
		}
	}
	time.Sleep(2 * time.Second)
	for org, price := range want {
		l.expect(t, "money?user=ann&org="+org, price)
	}
}

func (l *liteLLM) refusesUncountedRoutes(t *testing.T) {
	for _, path := range []string{"/queue/chat/completions", "/v1/rag/query", "/v1/threads/t/runs", "/v1/fine_tuning/jobs", "/openai/v1/batches",
		"/vllm/v1/chat/completions", "/azure/openai/deployments/MODEL/chat/completions", "/v1/realtime/client_secrets"} {
		r := l.call(t, liteLLMRoute{path: path, body: messages}, "uncounted", "vllm", false)
		if r.status == 200 || !strings.Contains(fmt.Sprint(r), "allow_uncounted") || l.provider.used("uncounted") != 0 {
			t.Errorf("%s: %+v", path, r)
		}
	}
}

// saysWhenToRetry checks that denials have their retry headers, except on the routes for which the
// manual says that LiteLLM drops them.
func (l *liteLLM) saysWhenToRetry(t *testing.T) {
	page, err := os.ReadFile("../docs/integrations/litellm.md")
	if err != nil {
		t.Fatal(err)
	}
	_, dropped, _ := strings.Cut(string(page), "LiteLLM drops `Retry-After`")
	dropped, _, _ = strings.Cut(dropped, "\n")
	l.node.Post("/v1/charge/tokens/spent?tokens=1000000")
	eachCall(func(route liteLLMRoute, name, model string, stream bool) {
		if route.unlimited {
			return
		}
		r := l.call(t, route, "spent", model, stream)
		hasHeaders := r.header.Get("Retry-After") != "" && r.header.Get("X-Should-Retry") == "false"
		prefix, _, _ := strings.Cut(route.path, "/v1/")
		isNamed := strings.Contains(dropped, "`"+route.path+"`") || strings.Contains(dropped, "`"+prefix+"/...`")
		if r.status != 429 || hasHeaders == isNamed {
			t.Errorf("%s: %+v", name, r)
		}
	})
}

func (l *liteLLM) servesAsManyWorkersAsSlots(t *testing.T) {
	eachCall(func(route liteLLMRoute, name, model string, stream bool) {
		var denied atomic.Int32
		var workers sync.WaitGroup
		for range 4 {
			workers.Go(func() {
				for range 5 {
					if l.call(t, route, "workers", model, stream, "slow=100").status != 200 {
						denied.Add(1)
					}
				}
			})
		}
		workers.Wait()
		if denied.Load() > 0 {
			t.Errorf("%s: %d of 20 calls were denied", name, denied.Load())
		}
	})
}

// fourCalls makes four concurrent calls, which fill the model's concurrency limit, and waits until
// they have ended.
func (l *liteLLM) fourCalls(t *testing.T, org string, more ...string) {
	var calls sync.WaitGroup
	for range 4 {
		calls.Go(func() {
			if r := l.call(t, chatRoute, org, "vllm", false, more...); r.status != 200 {
				t.Errorf("%s: %+v", org, r)
			}
		})
	}
	calls.Wait()
}

func (l *liteLLM) freesSlotsAfterAPause(t *testing.T) {
	l.node.Pause()
	l.fourCalls(t, "paused")
	l.node.Resume()
	time.Sleep(5 * time.Second)
	l.expect(t, "gpu/vllm", 0)
	l.expect(t, "tokens/paused", 4*500)
}

// freesSlotsAfterACrash checks that finished calls hold no concurrency slots after a restart. The
// node saves a snapshot while the calls run, and crashes after it has confirmed their settlements.
func (l *liteLLM) freesSlotsAfterACrash(t *testing.T) {
	snapshot := time.AfterFunc(time.Second, func() { l.node.Snapshot() })
	defer snapshot.Stop()
	l.fourCalls(t, "killed", "slow=2000")
	l.node.Kill()
	l.node.Restart()
	time.Sleep(5 * time.Second)
	l.expect(t, "gpu/vllm", 0)
	l.expect(t, "tokens/killed", 4*500)
}
