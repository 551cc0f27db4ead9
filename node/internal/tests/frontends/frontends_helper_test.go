package frontends

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"github.com/redis/go-redis/v9"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	edgeclient "github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/middleware"
)

// frontEnds sends the same take to one node in every way. Each method checks the encoding that
// http-decisions.md documents for its front end, and decodes the outcome.
type frontEnds struct {
	harness.Running
	t       *testing.T
	address string // of the Redis port
	redis   *redis.Client
	envoy   fixture.EnvoyClient
}

func startFrontEnds(t *testing.T, yaml string) *frontEnds {
	t.Helper()
	c := fixture.WithFile(t, fixture.Config(t), yaml)
	c.Redis = "127.0.0.1:0"
	n := harness.StartNode(t, c)
	f := &frontEnds{Running: n, t: t, address: n.RedisAddr, redis: redis.NewClient(&redis.Options{Addr: n.RedisAddr})}
	t.Cleanup(func() { f.redis.Close() })
	f.envoy = fixture.NewEnvoyClient(t, f.Running.GRPCAddr)
	return f
}

// sameTake is a take in terms that every front end can express.
type sameTake struct {
	limit, key string
	cost       int64 // 0: not given
	tokens     int64 // the amount named "tokens"; 0: not given
	capacity   int64 // also sets a refill rate of one capacity per hour; 0: not given
}

// outcome is "allowed", "error", or the reason for a denial. A warning follows after a space.
type outcome = string

func outcomeOf(allowed bool, reason, warning string) outcome {
	if allowed {
		reason = "allowed" + reason
	}
	return strings.TrimSpace(reason + " " + warning)
}

func (k sameTake) rate() string { return fmt.Sprint(k.capacity, "/h") }

func (k sameTake) params() url.Values {
	params := url.Values{}
	for name, n := range map[string]int64{"cost": k.cost, "tokens": k.tokens, "capacity": k.capacity} {
		if n > 0 {
			params.Set(name, strconv.FormatInt(n, 10))
		}
	}
	if k.capacity > 0 {
		params.Set("refill_rate", k.rate())
	}
	return params
}

func (k sameTake) amounts() map[string]int64 {
	if k.tokens == 0 {
		return nil
	}
	return map[string]int64{"tokens": k.tokens}
}

func (k sameTake) size() (int64, string) {
	if k.capacity == 0 {
		return 0, ""
	}
	return k.capacity, k.rate()
}

// statuses maps the reason for a denial to its HTTP status. Reasons that are not listed have 429.
type statuses map[string]int

var asErrors = statuses{"blocked": 403, "exceeds_capacity": 400}

// decode reads the outcome from the headers of an HTTP response, and checks its status.
func (f *frontEnds) decode(status int, h http.Header, special statuses) outcome {
	f.t.Helper()
	reason := h.Get(api.HeaderReason)
	switch want, ok := special[reason]; {
	case reason == "" && status != 200:
		return "error"
	case ok && status != want, !ok && reason != "" && status != 429:
		f.t.Errorf("%s has the status %d", reason, status)
	}
	if waits := h.Get(api.HeaderRetryAfter) != ""; waits != (reason == "rate_limited" || reason == "undecided") {
		f.t.Errorf("%q with Retry-After %q", reason, h.Get(api.HeaderRetryAfter))
	}
	return outcomeOf(status == 200, reason, h.Get(api.HeaderWarnedAt))
}

func (f *frontEnds) post(op string, k sameTake) outcome {
	a := f.Call(f.t, "POST", "/v1/"+op+"/"+k.limit+"/"+url.PathEscape(k.key)+"?"+k.params().Encode(), "")
	var body struct{ Reason string }
	if err := json.Unmarshal([]byte(a.Text), &body); err != nil || body.Reason != a.Header.Get(api.HeaderReason) {
		f.t.Errorf("the body %s beside the header %q: %v", a.Text, a.Header.Get(api.HeaderReason), err)
	}
	return f.decode(a.StatusCode, a.Header, asErrors)
}

func (f *frontEnds) check(k sameTake) outcome {
	a := f.Call(f.t, "GET", "/v1/check/"+k.limit+"?"+k.params().Encode(), "", "X-Org", k.key, "X-Forwarded-For", k.key)
	f.wantBlockedHeader(a.Header)
	return f.decode(a.StatusCode, a.Header, nil)
}

func (f *frontEnds) wantBlockedHeader(h http.Header) {
	if (h.Get(api.HeaderBlocked) == "true") != (h.Get(api.HeaderReason) == "blocked") {
		f.t.Errorf("a proxy gets %v", h)
	}
}

func (f *frontEnds) batch(k sameTake, atomic bool) outcome {
	take := map[string]string{"limit": k.limit, "key": k.key}
	for name, values := range k.params() {
		take[name] = values[0]
	}
	body, _ := json.Marshal(map[string]any{"atomic": atomic, "takes": []any{take}})
	a := f.Call(f.t, "POST", "/v1/take", string(body))
	if atomic || a.StatusCode == 400 {
		return f.decode(a.StatusCode, a.Header, asErrors)
	}
	var out struct{ Takes []api.Take }
	if err := json.Unmarshal([]byte(a.Text), &out); err != nil || len(out.Takes) != 1 || string(out.Takes[0].Reason) != a.Header.Get(api.HeaderReason) {
		f.t.Errorf("a batch gets %s: %v", a.Text, err)
	}
	return f.decode(a.StatusCode, a.Header, nil)
}

func (k sameTake) command(name string) []any {
	args := []any{name, k.limit, k.key}
	for name, values := range k.params() {
		args = append(args, name+"="+values[0])
	}
	return args
}

// redisTake sends a TAKE command. It returns "never" for both blocked and exceeds_capacity, which
// the five integers of the reply do not distinguish.
func (f *frontEnds) redisTake(k sameTake) outcome {
	reply, err := f.redis.Do(f.t.Context(), k.command("TAKE")...).Int64Slice()
	switch {
	case err != nil:
		return "error"
	case reply[0] == 0:
		return "allowed"
	case reply[3] == -1:
		return "never"
	}
	return "rate_limited"
}

func (f *frontEnds) redisDecide(k sameTake) outcome {
	reply, err := f.redis.Do(f.t.Context(), k.command("DECIDE")...).Result()
	if err != nil {
		return "error"
	}
	m := reply.(map[any]any)
	return outcomeOf(m["allowed"] == int64(1), m["reason"].(string), m["warning"].(string))
}

func (f *frontEnds) askEnvoy(k sameTake) outcome {
	d := fixture.Hits(uint64(max(1, k.cost, k.tokens)), fixture.Descriptor(k.limit, k.key))
	if k.capacity > 0 {
		d.Limit = &fixture.OverridePB{RequestsPerUnit: uint32(k.capacity), Unit: typev3.RateLimitUnit_HOUR}
	}
	r, err := f.envoy.Try(&ratelimitv3.RateLimitRequest{Domain: "edge", Descriptors: []*fixture.DescriptorPB{d}})
	if err != nil {
		return "error"
	}
	h, status := http.Header{}, 200
	for _, field := range r.ResponseHeadersToAdd {
		h.Set(field.Key, field.Value)
	}
	if r.OverallCode != ratelimitv3.RateLimitResponse_OK {
		status = 429
	}
	f.wantBlockedHeader(h)
	return f.decode(status, h, nil)
}

func (f *frontEnds) nodeTake(k sameTake) outcome {
	d, err := f.Take(k.limit, k.key, max(1, k.cost, k.tokens))
	var refusal *api.Refusal
	switch {
	case errors.As(err, &refusal) && refusal.Reason != "":
		return outcome(refusal.Reason)
	case err != nil:
		return "error"
	case !d.Allowed:
		return "rate_limited"
	case d.Warns():
		return fmt.Sprintf("allowed %s=%d%%", d.Limit.Name, d.WarnsAt())
	}
	return "allowed"
}

func (f *frontEnds) nodeDecide(k sameTake) outcome {
	req := node.Request{Limit: k.limit, Key: k.key, Cost: k.cost, Amounts: k.amounts()}
	req.Capacity, req.RefillRate = k.size()
	res, err := f.Decide(req)
	if err != nil {
		return "error"
	}
	warning := ""
	for _, w := range res.Warnings {
		warning += fmt.Sprintf("%s=%d%%", w.Limit, w.Percent)
	}
	return outcomeOf(res.Allowed, string(res.Reason), warning)
}

func (f *frontEnds) middleware(k sameTake, embedded bool) outcome {
	cfg := middleware.Config{
		Limit: k.limit, Cost: k.cost, OnFailure: middleware.FailClosed, Logger: slog.New(slog.DiscardHandler),
		Key:     func(*http.Request) string { return k.key },
		Amounts: func(*http.Request) map[string]int64 { return k.amounts() },
		Size:    func(*http.Request) (int64, string) { return k.size() },
	}
	wrap := f.Middleware(cfg)
	if !embedded {
		c, err := edgeclient.New(edgeclient.Config{Addr: "http://" + f.HTTPAddr, OnFailure: edgeclient.FailClosed, Timeout: fixture.CallTimeout, Logger: cfg.Logger,
			Limit: cfg.Limit, Cost: cfg.Cost, Key: cfg.Key, Amounts: cfg.Amounts, Size: cfg.Size})
		if err != nil {
			f.t.Fatal(err)
		}
		defer c.Close()
		wrap = c.Middleware
	}
	w := httptest.NewRecorder()
	wrap(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	h := http.Header{}
	for name, values := range maps.All(w.Header()) {
		h.Set(name, values[0])
	}
	if strings.Contains(fmt.Sprint(h, w.Body), "unpaid") {
		f.t.Errorf("the operator's note reaches the client: %v %s", h, w.Body)
	}
	return f.decode(w.Code, h, statuses{"blocked": 403})
}

// mustCall returns the body of a call that has to succeed.
func (f *frontEnds) mustCall(method, path string) string {
	f.t.Helper()
	a := f.Call(f.t, method, path, "")
	if a.StatusCode != 200 {
		f.t.Fatalf("%s %s: %s %s", method, path, a.Status, a.Text)
	}
	return a.Text
}

// used reads a bucket, given as LIMIT/KEY.
func (f *frontEnds) used(bucket string) float64 {
	f.t.Helper()
	var b api.Bucket
	if err := json.Unmarshal([]byte(f.mustCall("GET", "/v1/buckets/"+bucket)), &b); err != nil {
		f.t.Fatal(err)
	}
	return b.Used
}

// takesTotal returns openclaw_token_bucket_takes_total of a limit, by result.
func (f *frontEnds) takesTotal(limit string) map[string]uint64 {
	for _, l := range f.Stats().Limits {
		if l.Name == limit {
			return map[string]uint64{"allowed": l.Allowed, "rejected": l.Rejected, "shadow": l.Shadow, "overflow": l.Overflow, "backup": l.Backup}
		}
	}
	return nil
}
