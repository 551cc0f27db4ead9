package httpapi_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/program"
)

// take100 starts a node with a limit of 100 tokens that refills too slowly to affect a test.
func take100(t testing.TB) harness.Running {
	c := fixture.Config(t)
	c.Limits[0].Rate = fixture.MustRate(t, "100/h")
	return harness.StartNode(t, c)
}

func TestATakeAnswersExactlyAsTheContractSays(t *testing.T) {
	n := harness.StartNode(t, fixture.Config(t))
	a := n.Call(t, "POST", "/v1/take/per-user/alice", "")
	const body = `{"allowed":true,"limit":"per-user","key":"alice","cost":1,"remaining":99,"capacity":100,"refill_rate":10,"retry_after_ms":0,"backup":false}` + "\n"
	if a.StatusCode != 200 || a.Text != body {
		t.Errorf("%s\n got %s\nwant %s", a.Status, a.Text, body)
	}
	for name, want := range map[string]string{
		"Content-Type":     "application/json",
		"RateLimit-Policy": `"per-user";q=100;w=10`,
		"RateLimit":        `"per-user";a=99;w=0;r=99;t=0`,
		"Retry-After":      "",
	} {
		if got := a.Header.Get(name); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	n.Call(t, "POST", "/v1/take/per-api-key/bob?cost=10000", "")
	if dry := n.Call(t, "POST", "/v1/take/per-api-key/bob?cost=10000", ""); dry.StatusCode != 429 || dry.Header.Get("Retry-After") == "" ||
		dry.Header.Get("Content-Type") != "application/json" || !strings.HasPrefix(dry.Text, `{"allowed":false,"limit":"per-api-key","key":"81b637d8fcd2c6da6359e6963113a117",`) {
		t.Errorf("a dry bucket: %s %v %s", dry.Status, dry.Header, dry.Text)
	}
}

// refusal describes an invalid request, which must consume no tokens, and the status and advice that its response must have.
type refusal struct {
	call, body string // call is the method and the path
	status     int
	says       string
}

func refuses(t *testing.T, n harness.Running, all ...refusal) {
	t.Helper()
	allowed := func() (sum uint64) {
		for _, l := range n.Stats().Limits {
			sum += l.Allowed
		}
		return sum
	}
	before := allowed()
	for _, c := range all {
		method, path, _ := strings.Cut(c.call, " ")
		a := n.Call(t, method, path, c.body)
		name := fmt.Sprintf("%.60s %.80s", c.call, strings.TrimSpace(c.body))
		fixture.CheckProblem(t, name, a, c.status, c.says)
		if allow := a.Header.Get("Allow"); c.status == 405 && (allow == "" || !strings.Contains(a.Text, allow)) {
			t.Errorf("%s: Allow: %q", name, allow)
		}
		if now := allowed(); now != before {
			t.Fatalf("%s took something", name)
		}
	}
}

func TestARefusedRequestSaysWhatToDoAndTakesNothing(t *testing.T) {
	const alice, batch, one = "POST /v1/take/per-user/alice", "POST /v1/take", `{"limit":"per-user","key":"alice"}`
	long, big := strings.Repeat("k", 256), strings.Repeat(" ", 1<<20+1)
	n := take100(t)
	refuses(t, n,
		refusal{"POST /v1/take/nope/alice", "", 404, "/v1/limits"},
		refusal{"POST /v1/take/per-user/", "", 400, "key"},
		refusal{"POST /v1/take/per-user", "", 400, "key"},
		refusal{"POST /v1/take//alice", "", 400, "limit"},
		refusal{alice + "/", "", 400, "%2F"},
		refusal{"POST /v1/take/per-user/" + long, "", 400, "255"},
		refusal{"POST /v1/take/per-user/%FF", "", 400, "UTF-8"},
		refusal{alice + "?cost=0", "", 400, "must be an integer"},
		refusal{alice + "?cost=-1", "", 400, "must be an integer"},
		refusal{alice + "?cost=1.5", "", 400, "must be an integer"},
		refusal{alice + "?cost=1e1", "", 400, "must be an integer"},
		refusal{alice + "?cost=", "", 400, "must be an integer"},
		refusal{alice + "?cost=%2B1", "", 400, "must be an integer"},
		refusal{alice + "?cost=1&cost=1", "", 400, "cost appears twice"},
		refusal{alice + "?cost=99999999999999999999", "", 400, "must be an integer"},
		refusal{alice + "?cost=%zz", "", 400, "?cost=1"},
		refusal{alice + "?cost=101", "", 400, "capacity"},
		refusal{alice, big, 413, "1 MiB"},
		refusal{"GET /v1/take/per-user/alice", "", 405, "POST"},
		refusal{"DELETE /v1/buckets/per-user/alice", "", 405, "GET"},
		refusal{"POST /v1/limits", "", 405, "GET"},
		refusal{"BREW /v1/take", "", 405, "POST"},
		refusal{"GET /nothing", "", 404, "/v1/take"},
		refusal{"GET /v1/limits/", "", 404, "GET /openapi.json"},

		refusal{batch, "", 400, `"takes"`},
		refusal{batch, "{", 400, `"takes"`},
		refusal{batch, "[]", 400, `"takes"`},
		refusal{batch, `{"takes":[]}`, 400, "1 to 1000"},
		refusal{batch, `{"takes":[` + strings.Repeat(one+",", 1000) + one + `]}`, 400, "1 to 1000"},
		refusal{batch, big, 413, "1 MiB"},
		refusal{batch, `{"takes":[` + one + `]} {}`, 400, "unexpected data after"},
		refusal{batch, `{"takes":[{"limit":"per-user","key":"alice","coast":1}]}`, 400, "coast"},
		refusal{batch, `{"takes":[{"limit":"per-user","key":"alice","cost":1.5}]}`, 400, "cost"},
		refusal{batch, `{"takes":[` + one + `,{"limit":"per-user","key":"alice","cost":0}]}`, 400, "takes[1]"},
		refusal{batch, `{"takes":[` + one + `,{"limit":"nope","key":"alice"}]}`, 404, "takes[1]"},
		refusal{batch, `{"takes":[` + one + `,{"limit":"per-user","key":""}]}`, 400, "takes[1]"},
		refusal{batch, `{"takes":[` + one + `,{"limit":"per-user","key":"alice","cost":101}],"atomic":true}`, 400, "takes[1]"},
		refusal{batch, `{"takes":[{"limit":"per-user","key":"al` + "\xff" + `"}]}`, 400, "UTF-8"},

		refusal{"POST /v1/credit/nope/alice", "", 404, "/v1/limits"},
		refusal{"POST /v1/credit/per-user/alice?tokens=0", "", 400, "tokens"},
		refusal{"GET /v1/credit/per-user/alice", "", 405, "POST"},
		refusal{"GET /v1/buckets/nope/alice", "", 404, "/v1/limits"},
		refusal{"GET /v1/buckets/per-user/" + long, "", 400, "255"},
	)
	// The size limit also applies to a body without a Content-Length.
	r, _ := http.NewRequest("POST", "http://"+n.HTTPAddr+"/v1/take/per-user/alice", io.LimitReader(endless{}, 1<<20+1))
	resp, err := fixture.Client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if b, _ := n.Look("per-user", "alice"); resp.StatusCode != 413 || b.Level != 100*crdt.Token {
		t.Errorf("%s, level %d", resp.Status, b.Level)
	}
}

type endless struct{}

func (endless) Read(b []byte) (int, error) { return len(b), nil }

func TestOperatorsMistakesAreAnsweredWithWhatToWrite(t *testing.T) {
	c := fixture.Config(t)
	c.Persist.Backend = config.BackendNone
	n := harness.StartNode(t, c)
	refuses(t, n,
		refusal{"POST /-/refill", "", 400, "?paused=true"},
		refusal{"POST /-/refill?paused=yes", "", 400, "?paused=true"},
		refusal{"GET /-/refill?paused=true", "", 405, "POST"},
		refusal{"POST /-/failover", "", 400, "?on=true"},
		refusal{"POST /-/failover", `{"version":"3","alerts":[{"status":"firing"}]}`, 400, "version 4"},
		refusal{"POST /-/failover", `{"version":"4","alerts":[]}`, 400, "at least one alert"},
		refusal{"POST /-/failover", `{"version":"4","alerts":[{"status":"odd"}]}`, 400, "odd"},
		refusal{"POST /-/failover?on=maybe", "", 400, "?on=true"},
		refusal{"POST /-/failover", strings.Repeat(" ", 1<<20+1), 413, "1 MiB"},
		refusal{"POST /-/forget/", "", 400, "/v1/cluster"},
		refusal{"POST /-/forget/a%2Fb", "", 400, "/v1/cluster"},
		refusal{"POST /-/forget/edge-1?force=1", "", 400, "?force=true"},
		refusal{"POST /-/snapshot", "", 503, "persist.kv.backend"},
		refusal{"POST /-/reload", "", 409, "--config"},
		refusal{"POST /-/nothing", "", 404, "/v1/take"},
	)
	if a := n.Call(t, "POST", "/-/failover?on=true", ""); a.StatusCode != 200 {
		t.Errorf("%s %s", a.Status, a.Text)
	}
}

// Different encodings of a key map to the same bucket, and no encoding reaches the bucket of another key.
func TestKeysAreWhatTheyDecodeTo(t *testing.T) {
	n := take100(t)
	for path, key := range map[string]string{
		"alice": "alice", "%61lice2": "alice2", "a%2Fb": "a/b", "a%2fc": "a/c", "a+b": "a+b", "a%20b": "a b",
		"..": "..", "%2e": ".", "%2525": "%25", "x%25%2Fy": "x%/y", "%00": "\x00", "%22%5C": "\"\\", "%3Cé%3E": "<é>",
		"a%3Fcost=5": "a?cost=5", strings.Repeat("k", 255): strings.Repeat("k", 255),
	} {
		a := n.Call(t, "POST", "/v1/take/per-user/"+path, "")
		var body api.Take
		if err := json.Unmarshal([]byte(a.Text), &body); err != nil || body.Key != key || body.Remaining != 99 {
			t.Errorf("%s: %s %s, want the key %q", path, a.Status, a.Text, key)
		}
		if b, err := n.Look("per-user", key); err != nil || b.Level/crdt.Token != 99 {
			t.Errorf("%s: bucket %q has %d, %v", path, key, b.Level, err)
		}
	}
}

// A batch returns one result per take, in order. The header describes the tightest limit.
func TestABatchAnswersEachTake(t *testing.T) {
	n := take100(t)
	const two = `{"limit":"per-user","key":"alice","cost":60},{"limit":"per-user","key":"alice","cost":60},{"limit":"per-ip","key":"::1"}`
	for _, c := range []struct {
		body            string
		status          int
		allowed, header string
	}{
		{`{"takes":[` + two + `],"atomic":true}`, 429, "[false false false]", `"per-user";a=40;w=720;r=40;t=720`},
		{`{"takes":[` + two + `]}`, 429, "[true false true]", `"per-user";a=40;w=720;r=40;t=720`},
		{`{"takes":[{"limit":"per-user","key":"alice","cost":2},{"limit":"per-ip","key":"::2"}]}`, 200, "[true true]", `"per-user";a=38;w=0;r=38;t=0`},
	} {
		a := n.Call(t, "POST", "/v1/take", c.body)
		var body struct {
			Allowed bool
			Takes   []api.Take
		}
		err := json.Unmarshal([]byte(a.Text), &body)
		var allowed []bool
		for _, take := range body.Takes {
			allowed = append(allowed, take.Allowed)
		}
		if err != nil || a.StatusCode != c.status || body.Allowed != (c.status == 200) || fmt.Sprint(allowed) != c.allowed {
			t.Errorf("%s: %v, %s %s", c.body, err, a.Status, a.Text)
		}
		if got := a.Header.Get("RateLimit"); got != c.header || (a.Header.Get("Retry-After") == "") != (c.status == 200) {
			t.Errorf("%s: %v", c.body, a.Header)
		}
	}
}

func TestACreditGivesBackAndABucketShowsIt(t *testing.T) {
	n := take100(t)
	n.Call(t, "POST", "/v1/take/per-user/alice?cost=5", "")
	a := n.Call(t, "POST", "/v1/credit/per-user/alice?tokens=3", "")
	if !strings.HasPrefix(a.Text, `{"limit":"per-user","key":"alice","tokens":3,"remaining":98,"capacity":100,`) {
		t.Errorf("%s %s", a.Status, a.Text)
	}
	a = n.Call(t, "GET", "/v1/buckets/per-user/alice", "")
	for _, want := range []string{`"tokens":98,`, `"debt":0,"slots":[{"node":"edge-1","writer":"`, `","taken":5,"credited":3}]`} {
		if !strings.Contains(a.Text, want) || a.Header.Get("RateLimit") != `"per-user";a=98;w=0;r=98;t=0` {
			t.Errorf("no %s: %v %s", want, a.Header, a.Text)
		}
	}
	if a = n.Call(t, "GET", "/v1/buckets/per-user/nobody", ""); !strings.Contains(a.Text, `"tokens":100,`) || !strings.Contains(a.Text, `"slots":[]`) {
		t.Errorf("a key never seen: %s", a.Text)
	}
	if a = n.Call(t, "HEAD", "/v1/buckets/per-user/nobody", ""); a.StatusCode != 200 || a.Text != "" {
		t.Errorf("HEAD: %s %s", a.Status, a.Text)
	}
}

func TestClusterAndLimitsHaveTheirBodies(t *testing.T) {
	n := harness.StartNode(t, fixture.Config(t))
	a := n.Call(t, "GET", "/v1/cluster", "")
	for _, field := range []string{`"node":"edge-1"`, `"members":[{"node":"edge-1","region":"default","state":"alive","lag_ms":`, `"rtt_ms":`, `"clock_skew_ms":`,
		`"expected_members":`, `"reachable_members":`, `"policies":{`, `"quorum":{"speed":`, `"refill_paused":false`, `"ready":true`,
		`"store":{"fallback_active":false,"pending_segments":0,"last_snapshot":`} {
		if !strings.Contains(a.Text, field) {
			t.Errorf("no %s in %s", field, a.Text)
		}
	}
	a = n.Call(t, "GET", "/v1/limits", "")
	if !strings.HasPrefix(a.Text, `{"version":0,"limits":[{"name":"per-api-key","capacity":10000,"refill_rate":166.66666666666666,`) {
		t.Errorf("%s", a.Text)
	}
}

func TestAPanicOfAHandlerIsLoggedCountedAndAnswered(t *testing.T) {
	c, log := fixture.Config(t), new(program.Output)
	c.Logger = fixture.TextLogger(log)
	s := harness.IdleServer(t, c)
	s.State = func() (api.State, string) { panic("a bug") }
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest("GET", "/readyz", nil))
	if w.Code != http.StatusInternalServerError || strings.Contains(w.Body.String(), "a bug") || !regexp.MustCompile(`level=ERROR.*a bug.*http_test.go`).MatchString(log.String()) {
		t.Errorf("%d %s\nlog: %s", w.Code, w.Body, log)
	}
	for _, series := range []string{`openclaw_handler_panics_total{front_end="http"} 1`, `route="/readyz",status="500"} 1`} {
		if !strings.Contains(s.Page(), series) {
			t.Errorf("no %s", series)
		}
	}
}

// A batch response is written in small pieces, so that a client that does not read it cannot make the node buffer all of it.
func TestABatchIsAnsweredInPieces(t *testing.T) {
	s := checkServer(t)
	one := fmt.Sprintf(`,{"limit":"user","key":%q}`, strings.Repeat("<", 255))
	w := &pieces{ResponseRecorder: httptest.NewRecorder()}
	s.ServeHTTP(w, httptest.NewRequest("POST", "/v1/take", strings.NewReader(`{"takes":[`+strings.Repeat(one, 1000)[1:]+`]}`)))
	if !json.Valid(w.Body.Bytes()) || strings.Count(w.Body.String(), `"limit":"user"`) != 1000 || w.largest > 2000 {
		t.Errorf("%d bytes, at most %d at once: %.100s", w.Body.Len(), w.largest, w.Body)
	}
}

// pieces records the size of the largest single write of a response.
type pieces struct {
	*httptest.ResponseRecorder
	largest int
}

func (w *pieces) Write(b []byte) (int, error) {
	w.largest = max(w.largest, len(b))
	return w.ResponseRecorder.Write(b)
}

func TestRequestsAreCountedByBoundedLabels(t *testing.T) {
	n := take100(t)
	for _, call := range []string{
		"POST /v1/take/per-user/alice?cost=100", "POST /v1/take/per-user/alice", "POST /v1/take/per-user/bob",
		"POST /v1/take/nope/bob", "POST /v1/take/per-user/bob?cost=0", "GET /v1/take/per-user/bob", "GET /some/where", "BREW /else/where",
	} {
		method, path, _ := strings.Cut(call, " ")
		n.Call(t, method, path, "")
	}
	page := n.Scrape(t,
		`http_requests_total{method="POST",route="/v1/take/{limit}/{key}",status="200"} 2`,
		`http_requests_total{method="POST",route="/v1/take/{limit}/{key}",status="429"} 1`,
		`http_requests_total{method="POST",route="/v1/take/{limit}/{key}",status="404"} 1`,
		`http_requests_total{method="POST",route="/v1/take/{limit}/{key}",status="400"} 1`,
		`http_requests_total{method="GET",route="/v1/take/{limit}/{key}",status="405"} 1`,
		`http_requests_total{method="GET",route="other",status="404"} 1`,
		`http_requests_total{method="other",route="other",status="404"} 1`,
		`http_request_duration_seconds_count{route="/v1/take/{limit}/{key}",status="2xx"} 2`,
		`http_request_duration_seconds_count{route="/v1/take/{limit}/{key}",status="4xx"} 4`,
		`http_request_duration_seconds_bucket{route="/v1/take/{limit}/{key}",status="2xx",le="1e-05"} `,
	)
	if strings.Contains(page, "/where") || strings.Contains(page, "BREW") {
		t.Error("a client's invention is a label")
	}
}
