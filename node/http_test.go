package node

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/leak"
)

// take100 is a node with a limit of 100 tokens, so slow a refill that a test sees none.
func take100(t testing.TB) running {
	c := testConfig(t)
	c.Limits[0].Rate = mustRate(t, "100/h")
	return startNode(t, c)
}

func mustRate(t testing.TB, text string) crdt.Rate {
	t.Helper()
	r, err := crdt.ParseRate(text)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestATakeAnswersExactlyAsTheContractSays(t *testing.T) {
	n := startNode(t, testConfig(t))
	a := n.call(t, "POST", "/v1/take/per-user/alice", "")
	const body = `{"allowed":true,"limit":"per-user","key":"alice","cost":1,"remaining":99,"capacity":100,"refill_rate":10,"retry_after_ms":0,"backup":false}` + "\n"
	if a.StatusCode != 200 || a.body != body {
		t.Errorf("%s\n got %s\nwant %s", a.Status, a.body, body)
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
	n.call(t, "POST", "/v1/take/per-api-key/bob?cost=10000", "")
	if dry := n.call(t, "POST", "/v1/take/per-api-key/bob?cost=10000", ""); dry.StatusCode != 429 || dry.Header.Get("Retry-After") == "" ||
		dry.Header.Get("Content-Type") != "application/json" || !strings.HasPrefix(dry.body, `{"allowed":false,"limit":"per-api-key","key":"81b637d8fcd2c6da6359e6963113a117",`) {
		t.Errorf("a dry bucket: %s %v %s", dry.Status, dry.Header, dry.body)
	}
}

// refusal is a request that takes nothing, and whose sender is told what to do.
type refusal struct {
	call, body string // the method and the path
	status     int
	says       string
}

func (n running) refuses(t *testing.T, all ...refusal) {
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
		a := n.call(t, method, path, c.body)
		name := fmt.Sprintf("%.60s %.80s", c.call, strings.TrimSpace(c.body))
		checkProblem(t, name, a, c.status, c.says)
		if allow := a.Header.Get("Allow"); c.status == 405 && (allow == "" || !strings.Contains(a.body, allow)) {
			t.Errorf("%s: Allow: %q", name, allow)
		}
		if now := allowed(); now != before {
			t.Fatalf("%s took something", name)
		}
	}
}

func checkProblem(t *testing.T, name string, a answer, status int, says string) {
	t.Helper()
	var p api.Problem
	if err := json.Unmarshal([]byte(a.body), &p); err != nil {
		t.Errorf("%s: %v in %s", name, err, a.body)
	}
	if a.StatusCode != status || p.Status != status || p.Title == "" || a.Header.Get("Content-Type") != "application/problem+json" {
		t.Errorf("%s: %s %s, want %d as problem+json", name, a.Status, a.body, status)
	}
	if !strings.Contains(p.Detail, says) {
		t.Errorf("%s: the detail %q does not speak of %q", name, p.Detail, says)
	}
}

func TestARefusedRequestSaysWhatToDoAndTakesNothing(t *testing.T) {
	const alice, batch, one = "POST /v1/take/per-user/alice", "POST /v1/take", `{"limit":"per-user","key":"alice"}`
	long, big := strings.Repeat("k", 256), strings.Repeat(" ", 1<<20+1)
	n := take100(t)
	n.refuses(t,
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
	// A body whose length nobody says is bounded, too.
	r, _ := http.NewRequest("POST", "http://"+n.http+"/v1/take/per-user/alice", io.LimitReader(endless{}, 1<<20+1))
	resp, err := client.Do(r)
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
	c := testConfig(t)
	c.Persist.Backend = config.BackendNone
	n := startNode(t, c)
	n.refuses(t,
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
	if a := n.call(t, "POST", "/-/failover?on=true", ""); a.StatusCode != 200 {
		t.Errorf("%s %s", a.Status, a.body)
	}
}

// Two spellings of a key are one bucket, and no spelling escapes into another.
func TestKeysAreWhatTheyDecodeTo(t *testing.T) {
	n := take100(t)
	for path, key := range map[string]string{
		"alice": "alice", "%61lice2": "alice2", "a%2Fb": "a/b", "a%2fc": "a/c", "a+b": "a+b", "a%20b": "a b",
		"..": "..", "%2e": ".", "%2525": "%25", "x%25%2Fy": "x%/y", "%00": "\x00", "%22%5C": "\"\\", "%3Cé%3E": "<é>",
		"a%3Fcost=5": "a?cost=5", strings.Repeat("k", 255): strings.Repeat("k", 255),
	} {
		a := n.call(t, "POST", "/v1/take/per-user/"+path, "")
		var body api.Take
		if err := json.Unmarshal([]byte(a.body), &body); err != nil || body.Key != key || body.Remaining != 99 {
			t.Errorf("%s: %s %s, want the key %q", path, a.Status, a.body, key)
		}
		if b, err := n.Look("per-user", key); err != nil || b.Level/crdt.Token != 99 {
			t.Errorf("%s: bucket %q has %d, %v", path, key, b.Level, err)
		}
	}
}

// Each take has its answer, in order. The header speaks of the tightest limit.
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
		a := n.call(t, "POST", "/v1/take", c.body)
		var body struct {
			Allowed bool
			Takes   []api.Take
		}
		err := json.Unmarshal([]byte(a.body), &body)
		var allowed []bool
		for _, take := range body.Takes {
			allowed = append(allowed, take.Allowed)
		}
		if err != nil || a.StatusCode != c.status || body.Allowed != (c.status == 200) || fmt.Sprint(allowed) != c.allowed {
			t.Errorf("%s: %v, %s %s", c.body, err, a.Status, a.body)
		}
		if got := a.Header.Get("RateLimit"); got != c.header || (a.Header.Get("Retry-After") == "") != (c.status == 200) {
			t.Errorf("%s: %v", c.body, a.Header)
		}
	}
}

func TestACreditGivesBackAndABucketShowsIt(t *testing.T) {
	n := take100(t)
	n.call(t, "POST", "/v1/take/per-user/alice?cost=5", "")
	a := n.call(t, "POST", "/v1/credit/per-user/alice?tokens=3", "")
	if !strings.HasPrefix(a.body, `{"limit":"per-user","key":"alice","tokens":3,"remaining":98,"capacity":100,`) {
		t.Errorf("%s %s", a.Status, a.body)
	}
	a = n.call(t, "GET", "/v1/buckets/per-user/alice", "")
	for _, want := range []string{`"tokens":98,`, `"debt":0,"slots":[{"node":"edge-1","writer":"`, `","taken":5,"credited":3}]`} {
		if !strings.Contains(a.body, want) || a.Header.Get("RateLimit") != `"per-user";a=98;w=0;r=98;t=0` {
			t.Errorf("no %s: %v %s", want, a.Header, a.body)
		}
	}
	if a = n.call(t, "GET", "/v1/buckets/per-user/nobody", ""); !strings.Contains(a.body, `"tokens":100,`) || !strings.Contains(a.body, `"slots":[]`) {
		t.Errorf("a key never seen: %s", a.body)
	}
	if a = n.call(t, "HEAD", "/v1/buckets/per-user/nobody", ""); a.StatusCode != 200 || a.body != "" {
		t.Errorf("HEAD: %s %s", a.Status, a.body)
	}
}

func TestClusterAndLimitsHaveTheirBodies(t *testing.T) {
	n := startNode(t, testConfig(t))
	a := n.call(t, "GET", "/v1/cluster", "")
	for _, field := range []string{`"node":"edge-1"`, `"members":[{"node":"edge-1","region":"default","state":"alive","lag_ms":`, `"rtt_ms":`, `"clock_skew_ms":`,
		`"expected_members":`, `"reachable_members":`, `"policies":{`, `"quorum":{"speed":`, `"refill_paused":false`, `"ready":true`,
		`"store":{"fallback_active":false,"pending_segments":0,"last_snapshot":`} {
		if !strings.Contains(a.body, field) {
			t.Errorf("no %s in %s", field, a.body)
		}
	}
	a = n.call(t, "GET", "/v1/limits", "")
	if !strings.HasPrefix(a.body, `{"version":0,"limits":[{"name":"per-api-key","capacity":10000,"refill_rate":166.66666666666666,`) {
		t.Errorf("%s", a.body)
	}
}

// What serve starts, it ends: a test process that holds many nodes would drown otherwise.
func TestServingLeavesNothingBehind(t *testing.T) {
	defer leak.None(t, goleak.IgnoreCurrent())
	t.Run("a life", func(t *testing.T) {
		n := startNode(t, fileConfig(t, goodFile))
		n.call(t, "POST", "/v1/take/per-user/alice", "")
	})
}
