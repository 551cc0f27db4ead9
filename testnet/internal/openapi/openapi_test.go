package openapi

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/wallclock"
)

const limits = `
version: 1
admin: {token_env: TEST_ADMIN_TOKEN}
keys: {org: {header: X-Org}}
limits:
  - {name: burst, key: org, capacity: 5, refill_rate: 5/h, backup: {capacity: 1, refill_rate: 1}}
  - {name: daily, key: org, capacity: 100, window: month, starts: 3, time_zone: Europe/Berlin, warn_at: [1%, 95%], counts: tokens}
  - {name: pool, key: org, capacity: 1, in_flight: true}
  - {name: sized, capacity: 100, refill_rate: 100, sized_by: caller}
  - {name: by-ip, key: ip, capacity: 100, refill_rate: 1, exempt: [10.0.0.0/8], shadow: true}
  - {name: missing, key: org, capacity: 5, window: day, count_when: {status: 404}}
  - {name: login, capacity: 1, refill_rate: 1/7d, lockout: 30m}
  - {name: metered, capacity: unlimited, window: second}
groups: {api: [burst, daily], llm: [daily, pool]}
plans: {pro: {daily: 1000}, empty: {}}
ratings: {limit: burst}
envoy: {domains: {edge: [{match: [{key: org}], limit: burst}]}}
`

// exchanges are sent in order. ID stands for the last id in a response, and BACKUP for the last backup.
var exchanges = []struct {
	request, body string
	status        int
}{
	{"GET /", "", 200},
	{"GET /page/page.js", "", 200},
	{"GET /openapi.json", "", 200},
	{"GET /healthz", "", 200},
	{"GET /readyz", "", 200},
	{"GET /healthcheck", "", 200},
	{"POST /json", `{"domain":"edge","descriptors":[{"entries":[{"key":"org","value":"envoy"}],"hitsAddend":5}]}`, 200},
	{"POST /json", `{"domain":"edge","descriptors":[{"entries":[{"key":"org","value":"envoy"}]}]}`, 429},
	{"POST /v1/take/burst/a?cost=5", "", 200},
	{"POST /v1/take/burst/a", "", 429},
	{"POST /v1/take/burst/a?cost=6", "", 400},
	{"POST /v1/take/nothing/a", "", 404},
	{"POST /v1/take/sized/a?capacity=3&refill_rate=1/m", "", 200},
	{"POST /v1/take/api?org=b&tokens=10", "", 200},
	{"POST /v1/take", `{"takes":[{"limit":"api","keys":{"org":"b"},"tokens":1}],"atomic":true}`, 200},
	{"POST /v1/take", `{"takes":[{"limit":"burst","key":"a","cost":1}]}`, 429},
	{"GET /v1/check/by-ip", "", 200},
	{"POST /v1/check/burst?cost=6", "", 429},
	{"POST /v1/charge/burst/c?cost=8", "", 200},
	{"POST /v1/charge/api?org=c&tokens=200", "", 200},
	{"POST /v1/credit/burst/c?tokens=1", "", 200},
	{"POST /v1/refund/burst/c?cost=1", "", 204},
	{"POST /v1/refund/api?org=c&tokens=1", "", 204},
	{"POST /v1/credit/api?org=c&tokens=1", "", 200},
	{"POST /v1/observe/missing/c?status=404", "", 200},
	{"POST /v1/observe/missing", `{"responses":[{"status":404,"request":"header.x-org=c"}]}`, 200},
	{"POST /v1/take/login/c", "", 200},
	{"POST /v1/take/login/c", "", 429},
	{"GET /v1/buckets/login/c", "", 200},
	{"POST /v1/reset/login/c", "", 200},
	{"POST /v1/reset/api?org=c", "", 200},
	{"POST /v1/take/metered/c", "", 200},
	{"POST /v1/reserve/burst/d?cost=2&ttl=1m", "", 200},
	{"POST /v1/renew/ID?used=1&ttl=1m", "", 200},
	{"POST /v1/settle/ID?used=1", "", 200},
	{"POST /v1/settle/ID?used=2", "", 409},
	{"POST /v1/reserve/llm?org=d&tokens=5", "", 200},
	{"POST /v1/reserve/llm?org=d&tokens=5", "", 429},
	{"POST /v1/settle/ID?tokens=3", "", 200},
	{"POST /v1/wait/take/burst/w", "", 200},
	{"POST /v1/wait/reserve/burst/w", "", 200},
	{"POST /v1/wait/pause/burst/w", "", 200},
	{"POST /v1/wait/pause/burst?org=w", "", 200},
	{"POST /v1/wait/report/burst/w", "", 200},
	{"POST /v1/wait/report/burst?org=w", "", 200},
	{"POST /v1/wait/take/burst?org=w&cost=5", "", 429},
	{"POST /v1/wait/reserve/burst?org=w&cost=5", "", 429},
	{"POST /v1/topup/daily/b?tokens=50", "", 200},
	{"DELETE /v1/topup/daily/b?id=ID", "", 200},
	{"GET /v1/topup/daily/b", "", 200},
	{"GET /v1/topup/daily?org=b", "", 200},
	{"POST /v1/topup/daily?org=b&tokens=50", "", 200},
	{"GET /v1/buckets/daily/b", "", 200},
	{"GET /v1/buckets/api?org=b", "", 200},
	{"PUT /-/plans/org=b", `{"plan":"pro","blocked":"unpaid","overrides":{"daily":7,"burst":{"capacity":9,"refill_rate":"1/m"},"pool":null}}`, 200},
	{"POST /v1/take/burst/b", "", 403},
	{"GET /v1/usage?org=b", "", 200},
	{"GET /v1/usage?org=b&window=previous", "", 200},
	{"GET /-/usage?limit=daily", "", 200},
	{"DELETE /v1/topup/daily?org=b&id=ID", "", 200},
	{"PUT /-/plans/org=b", `{"blocked":"unpaid","blocked_for":"1h"}`, 200},
	{"PUT /-/plans/org=b?replace=true", `{"blocked":"unpaid","blocked_for":"1h","overrides":{"daily":0,"burst":"unlimited"}}`, 200},
	{"GET /-/plans/org=b", "", 200},
	{"POST /-/plans", "org,plan,note\ne,pro,x\n", 200},
	{"GET /-/plans", "", 200},
	{"DELETE /-/plans/org=b", "", 200},
	{"POST /-/erase/org=e", "", 200},
	{"GET /v1/limits", "", 200},
	{"POST /v1/ratings/tea", `{"vote":1,"rater":"ann"}`, 200},
	{"POST /v1/ratings/tea", `{"vote":1,"rater":"bob","keys":{"org":"a"}}`, 429},
	{"GET /v1/ratings/tea", "", 200},
	{"GET /v1/ratings?top=3&prefix=t", "", 200},
	{"POST /v1/rating-lookup", `{"subjects":["tea"],"rater":"ann"}`, 200},
	{"GET /v1/ranking?top=1&order=worst", "", 200},
	{"POST /-/ratings?dry_run=false&add=true", "subject,up,down,note\ntea,2,1", 200},
	{"GET /-/ratings", "", 200},
	{"GET /-/votes/ann?after=a", "", 200},
	{"DELETE /-/votes/ann", "", 200},
	{"DELETE /v1/ratings/tea", "", 200},
	{"DELETE /v1/ratings?prefix=spam-", "", 200},
	{"GET /v1/denials?n=5", "", 200},
	{"POST /v1/charge/missing/scanner?cost=5", "", 200},
	{"GET /v1/bans?n=5", "", 200},
	{"POST /v1/reset/missing/nobody", "", 200},
	{"GET /v1/top?n=5", "", 200},
	{"GET /v1/stats", "", 200},
	{"GET /page/customer?key=org=acme&typed=true&all_top_ups=true", "", 200},
	{"GET /v1/cluster", "", 200},
	{"GET /v1/status", "", 200},
	{"POST /-/snapshot", "", 200},
	{"GET /-/backup", "", 200},
	{"POST /-/restore?merge=true", "BACKUP", 200},
	{"POST /-/reload?force=true", "", 200},
	{"POST /-/preview", previewBody(), 200},
	{"POST /-/refill?paused=false", "", 200},
	{"POST /-/failover?on=false", "", 200},
	{"POST /-/forget/nobody", "", 404},
}

// previewBody is a request to replace all limits by the built-in ones.
func previewBody() string {
	set, err := crdt.NewSet(0, 2, config.Default().Limits)
	if err != nil {
		panic(err)
	}
	body, _ := json.Marshal(api.PreviewRequest{Limits: set.Bytes(), Discard: []string{"daily"}, File: "edge.yaml"})
	return string(body)
}

// Every operation is called, and a field that the document lacks is an error.
func TestResponsesMatchTheDocument(t *testing.T) {
	seeds.SkipSlow(t)
	base := startNode(t)
	doc := loadDocument(t, base)
	untested := map[*openapi3.Operation]bool{}
	for _, item := range doc.Paths.Map() {
		for _, operation := range item.Operations() {
			untested[operation] = true
		}
	}
	openapi3filter.RegisterBodyDecoder("text/csv", openapi3filter.PlainBodyDecoder)
	var last struct{ ID, backup string }
	for _, e := range exchanges {
		method, target, _ := strings.Cut(strings.Replace(e.request, "ID", last.ID, 1), " ")
		req, err := http.NewRequestWithContext(t.Context(), method, base+target, strings.NewReader(strings.Replace(e.body, "BACKUP", last.backup, 1)))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+os.Getenv("TEST_ADMIN_TOKEN"))
		req.Header.Set("X-Org", "proxied")
		req.Header.Set("X-RateLimit-Wait", "5s")
		req.Header.Set("X-RateLimit-Remaining", "1000")
		if e.body != "" {
			req.Header.Set("Content-Type", map[byte]string{'{': "application/json", 'o': "text/csv", 's': "text/csv", 'B': "application/octet-stream"}[e.body[0]])
		}
		in := find(t, doc, req)
		delete(untested, in.Route.Operation)
		if err := openapi3filter.ValidateRequest(t.Context(), in); err != nil {
			t.Errorf("%s: request: %v", e.request, err)
		}
		resp, body := send(t, req)
		if resp.StatusCode != e.status {
			t.Errorf("%s: status %d, want %d: %s", e.request, resp.StatusCode, e.status, body)
		}
		out := &openapi3filter.ResponseValidationInput{RequestValidationInput: in, Status: resp.StatusCode, Header: resp.Header, Options: in.Options}
		if err := openapi3filter.ValidateResponse(t.Context(), out.SetBodyBytes(body)); err != nil {
			t.Errorf("%s: response: %v\n%s", e.request, err, body)
		}
		if json.Unmarshal(body, &last) != nil {
			last.backup = string(body)
		}
	}
	for operation := range untested {
		t.Errorf("%s is never called", operation.OperationID)
	}
}

func startNode(t *testing.T) (base string) {
	wallclock.AvoidResets(t, limits)
	t.Setenv("TEST_ADMIN_TOKEN", "0123456789abcdef0123456789abcdef")
	file := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(file, []byte(limits), 0o600); err != nil {
		t.Fatal(err)
	}
	c, _, err := config.Read(file)
	if err != nil {
		t.Fatal(err)
	}
	_, at, _ := nodetest.Start(t, nodetest.Local(c, t.TempDir()), inside.New)
	return "http://" + at.HTTP
}

func send(t *testing.T, req *http.Request) (*http.Response, []byte) {
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, body
}

// loadDocument returns the served OpenAPI document, changed so that every object schema forbids
// unknown fields. The original allows them, so that clients accept new fields.
func loadDocument(t *testing.T, base string) *openapi3.T {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+"/openapi.json", nil)
	if err != nil {
		t.Fatal(err)
	}
	_, text := send(t, req) //nolint:bodyclose // send closes it
	var doc *openapi3.T
	for _, text := range [][]byte{text, closeObjects(t, text)} {
		if doc, err = openapi3.NewLoader().LoadFromData(text); err == nil {
			err = doc.Validate(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return doc
}

func closeObjects(t *testing.T, text []byte) []byte {
	var walk func(v any)
	walk = func(v any) {
		object, _ := v.(map[string]any)
		if object["properties"] != nil && object["additionalProperties"] == nil {
			object["additionalProperties"] = false
		}
		for _, child := range object {
			walk(child)
		}
	}
	var document any
	if err := json.NewDecoder(bytes.NewReader(text)).Decode(&document); err != nil {
		t.Fatal(err)
	}
	walk(document)
	text, err := json.Marshal(document)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// find matches a request to a path of the document, segment by segment.
func find(t *testing.T, doc *openapi3.T, req *http.Request) *openapi3filter.RequestValidationInput {
	segments := strings.Split(req.URL.Path, "/")
	for _, path := range doc.Paths.InMatchingOrder() { // a fixed path precedes a template that matches it
		item := doc.Paths.Value(path)
		params, pattern := map[string]string{}, strings.Split(path, "/")
		matches := len(pattern) == len(segments)
		for i := 0; matches && i < len(pattern); i++ {
			params[strings.Trim(pattern[i], "{}")] = segments[i]
			matches = pattern[i] == segments[i] || strings.HasPrefix(pattern[i], "{")
		}
		if operation := item.GetOperation(req.Method); matches && operation != nil {
			return &openapi3filter.RequestValidationInput{
				Request: req, PathParams: params, Route: &routers.Route{Spec: doc, Path: path, PathItem: item, Method: req.Method, Operation: operation},
				Options: &openapi3filter.Options{AuthenticationFunc: openapi3filter.NoopAuthenticationFunc, IncludeResponseStatus: true, SkipSettingDefaults: true},
			}
		}
	}
	t.Fatalf("%s %s is not in the document", req.Method, req.URL.Path)
	return nil
}
