package deploy_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
)

// exampleStep is a step of a scenario in example.json. It sends one request for each status in Want.
type exampleStep struct {
	Path            string
	Headers, Fields map[string]string
	Want            []int
}

// The tests in testnet/internal/frameworks run the same scenarios against the middleware. The first
// segment of a path names the limit.
func TestProxiesEnforceTheExampleLimits(t *testing.T) {
	text, err := os.ReadFile("../../../node/client/testdata/example.json")
	if err != nil {
		t.Fatal(err)
	}
	var example struct {
		Limits    []string
		Scenarios []struct {
			Name         string
			MaxLockoutMS int64 `json:"max_lockout_ms"` // the client ends up locked out, for at most this long
			Steps        []exampleStep
		}
	}
	if err := json.Unmarshal(text, &example); err != nil {
		t.Fatal(err)
	}
	noRefill := regexp.MustCompile(`window: minute|refill_rate: [^,}]+`) // so that the results do not depend on the time
	eachProxy(t, func(w *proxiedAPI) {
		w.limits = "limits: [" + noRefill.ReplaceAllString(strings.Join(example.Limits, ", "), "refill_rate: 1/d") + "]"
		address, _ := w.startNode(false)
		limit := ""
		for i, s := range example.Scenarios {
			if next := strings.Split(s.Steps[0].Path, "/")[1]; next != limit {
				limit = next
				w.with(append([]string{w.node, address, "per-ip", limit}, longTimeouts...)...)
			}
			client := fmt.Sprint("127.0.2.", i+1)
			for _, step := range s.Steps {
				w.runExampleStep(s.Name, step, exampleClient{address: client, key: fmt.Sprint("key", i), limit: limit})
			}
			if s.MaxLockoutMS > 0 {
				w.expectLockout(limit+"/"+client, s.MaxLockoutMS)
			}
		}
	})
}

// exampleClient is the client of one scenario: its source address, its value for $K, and the limit
// that the proxy checks for it.
type exampleClient struct{ address, key, limit string }

// runExampleStep sends the requests of a step. It checks the status of each response, and the
// header fields of the last one.
func (w *proxiedAPI) runExampleStep(scenario string, step exampleStep, client exampleClient) {
	var headers []string
	for name, value := range step.Headers {
		headers = append(headers, name, strings.ReplaceAll(value, "$K", client.key))
	}
	var r reply
	for n, want := range step.Want {
		if r = w.call(from(client.address), "GET", strings.TrimPrefix(step.Path, "/"+client.limit), "", headers...); r.status != want {
			w.Fatalf("%s: request %d of %+v: %+v", scenario, n+1, step, r)
		}
	}
	for name, want := range step.Fields {
		if !regexp.MustCompile(want).MatchString(r.header.Get(name)) {
			w.Errorf("%s: %+v: %s is %q", scenario, step, name, r.header.Get(name))
		}
	}
}

// expectLockout checks a bucket, given as LIMIT/KEY. Retry-After would not show a lockout that is
// shorter than the wait for a token.
func (w *proxiedAPI) expectLockout(bucket string, maxMS int64) {
	w.Helper()
	resp, err := http.Get("http://" + w.lastNode + "/v1/buckets/" + bucket)
	if err != nil {
		w.Fatal(err)
	}
	var b api.Bucket
	if got := read(w.T, resp); json.Unmarshal([]byte(got.body), &b) != nil || b.LockedForMS <= 0 || b.LockedForMS > maxMS {
		w.Errorf("%s: %+v, want a lockout of at most %d ms", bucket, got, maxMS)
	}
}
