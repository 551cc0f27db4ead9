package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
)

func TestRateLimitFieldsRoundUpAndNeverGoNegative(t *testing.T) {
	limitOf := func(capacity crdt.Milli, rate string) *limiter.Limit {
		return &limiter.Limit{Definition: crdt.Definition{Name: "x", Capacity: capacity, Rate: rateOf(t, rate)}}
	}
	s := &API{rendered: limit.NewDerived(render)}
	for _, c := range []struct {
		d                    limiter.Decision
		policy, field, retry string
	}{
		{limiter.Decision{Allowed: true, Limit: limitOf(100_000, "30"), Level: 99_999}, `"x";q=100;w=4`, `"x";a=99;w=0;r=99;t=0`, ""},
		{limiter.Decision{Limit: limitOf(1000, "1/d"), Level: -5000, RetryAfter: time.Nanosecond, ResetAfter: time.Nanosecond}, `"x";q=1;w=86400`, `"x";a=0;w=1;r=0;t=1`, "1"},
		{limiter.Decision{Limit: limitOf(1000, "1000000"), Level: 0, RetryAfter: 1001 * time.Millisecond, ResetAfter: 3 * time.Second}, `"x";q=1;w=1`, `"x";a=0;w=3;r=0;t=3`, "3"},
		{limiter.Decision{Limit: limitOf(5000, "1"), Level: 3000, RetryAfter: 2 * time.Second, ResetAfter: 2 * time.Second}, `"x";q=5;w=5`, `"x";a=3;w=2;r=3;t=2`, "2"},
		{limiter.Decision{Limit: limitOf(5000, "1"), Level: 3000}, `"x";q=5;w=5`, `"x";a=3;w=0;r=3;t=0`, "1"},
	} {
		w := httptest.NewRecorder()
		res := decision.Of(limiter.Ask{Decision: c.d})
		s.setRateLimit(w, &res)
		var wire strings.Builder // the names are not spelt as Go would, so Get does not find them
		w.Header().Write(&wire)
		want := "RateLimit: " + c.field + "\r\nRateLimit-Policy: " + c.policy + "\r\n"
		if c.retry != "" {
			want += "Retry-After: " + c.retry + "\r\nX-RateLimit-Reason: rate_limited\r\n"
		}
		if wire.String() != want {
			t.Errorf("got\n%swant\n%s", wire.String(), want)
		}
	}
}

// Programs read the state, and people the detail.
func TestReadyzSaysWhatIsMissing(t *testing.T) {
	s, w := &API{Config: Config{State: func() (api.State, string) { return api.NoMajority, "no majority: wait" }}}, httptest.NewRecorder()
	if s.readyz(w, nil, ""); w.Code != 503 || !strings.Contains(w.Body.String(), `"detail":"no majority: wait","code":"other","state":"no_majority"`) {
		t.Error(w.Code, w.Body)
	}
	s.Config.State = func() (api.State, string) { return api.Ready, "" }
	w = httptest.NewRecorder()
	if s.readyz(w, nil, ""); w.Code != 200 || w.Body.String() != `{"status":"ready"}`+"\n" {
		t.Error(w.Code, w.Body)
	}
}

func TestReadyzSaysWhyStrictLimitsAreDenied(t *testing.T) {
	s, w := &API{Config: Config{
		State:   func() (api.State, string) { return api.Ready, "" },
		Cluster: func() api.Cluster { return api.Cluster{StrictUnavailable: "why"} },
	}}, httptest.NewRecorder()
	if _, err := s.readyz(w, nil, ""); err != nil || w.Code != 200 || w.Body.String() != `{"status":"ready","strict_unavailable":"why"}`+"\n" {
		t.Error(w.Code, w.Body, err)
	}
}

func TestATooLargeBatchIsRefusedBeforeItIsDecoded(t *testing.T) {
	read := func(body string) (int, error) {
		var all batch
		err := readBatch(httptest.NewRecorder(), httptest.NewRequest("POST", "/v1/take", strings.NewReader(body)), &all)
		return len(all.Takes), err
	}
	full := strings.Repeat(`,{"limit":"per-user","key":"a,\\\",b","cost":1}`, maxTakes)
	if n, err := read(`{"atomic":true,"takes":[` + full[1:] + `]}`); n != maxTakes || err != nil {
		t.Errorf("the largest batch: %d takes, %v", n, err)
	}
	for _, item := range []string{"{},", "0,", "null,"} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := read(`{"takes":[` + strings.Repeat(item, 1_000_000/len(item)) + "{}]}")
		runtime.ReadMemStats(&after)
		if used := (after.TotalAlloc - before.TotalAlloc) >> 20; err == nil || used > 10 {
			t.Errorf("a megabyte of %s took %d MB: %v", item, used, err)
		}
	}
}

// What clients send takes memory in proportion to what is read of it.
func TestLargeBodiesDoNotFillTheMemory(t *testing.T) {
	body := strings.Repeat(" ", maxBody)
	request := func() *http.Request {
		return httptest.NewRequest("POST", "/v1/take/per-user/a", strings.NewReader(body))
	}
	place := semaphoreOf(request())
	for range cap(place) {
		place <- struct{}{}
	}
	small := httptest.NewRequest("POST", "/v1/take", strings.NewReader("{}"))
	if b, err := readBody(httptest.NewRecorder(), small); string(b) != "{}" || err != nil {
		t.Errorf("a small body beside many large ones: %q, %v", b, err)
	}
	other := request()
	for i := 0; i < 255 && semaphoreOf(other) == place; i++ {
		other.RemoteAddr = fmt.Sprintf("192.0.2.%d:1", i)
	}
	if semaphoreOf(other) == place {
		t.Fatal("all clients share one place")
	}
	if b, err := readBody(httptest.NewRecorder(), other); len(b) != len(body) || err != nil {
		t.Errorf("a large body of another client: %d bytes, %v", len(b), err)
	}
	read := make(chan int)
	go func() {
		b, _ := readBody(httptest.NewRecorder(), request())
		read <- len(b)
	}()
	select {
	case <-read:
		t.Error("one large body too many was read")
	case <-time.After(50 * time.Millisecond):
	}
	for range cap(place) {
		<-place
	}
	if n := <-read; n != len(body) {
		t.Errorf("%d bytes were read, of %d", n, len(body))
	}
}

func TestTokensAreExactJSONNumbers(t *testing.T) {
	for m, want := range map[crdt.Milli]string{0: "0", 1: "0.001", 10: "0.01", 500: "0.5", -500: "-0.5", 99_000: "99", -12_250: "-12.25", 1_000_001: "1000.001"} {
		if b, err := json.Marshal(m.Tokens()); err != nil || string(b) != want {
			t.Errorf("%d: %s, %v, want %s", m, b, err, want)
		}
	}
}

func FuzzPathAndQueryNeverPanic(f *testing.F) {
	f.Add("per-user/a%2Fb", "cost=1", "")
	f.Add("per-user/%FF", "cost=%zz&cost=1", `{"cost": 5e1, "a": null, "b": {"c": 1}}`)
	f.Add("per-user/a", "", "a=1&b=%20")
	f.Fuzz(func(t *testing.T, path, query, body string) {
		r, err := http.NewRequest("POST", "http://x/v1/take/"+path, strings.NewReader(body))
		if err != nil {
			return
		}
		rest, _ := strings.CutPrefix(r.URL.EscapedPath(), "/v1/take/")
		if r.URL.RawPath == "" {
			rest, _ = strings.CutPrefix(r.URL.Path, "/v1/take/")
		}
		if _, key, err := bucketPath(r, rest); err == nil && key == "" && strings.Contains(rest, "/") {
			t.Error("an empty key")
		}
		r.URL.RawQuery = query
		p, err := readParams(httptest.NewRecorder(), r)
		for i, one := range p {
			if _, twice := p[:i].Get(one.Name); err == nil && twice {
				t.Errorf("%q stands there twice", one.Name)
			}
		}
		if n, err := decision.ParseTokens("cost", p.Value("cost"), 0); err == nil && (n < 0 || n > crdt.MaxUsed) {
			t.Errorf("a cost of %d", n)
		}
	})
}

func rateOf(t *testing.T, text string) crdt.Rate {
	t.Helper()
	r, err := crdt.ParseRate(text)
	if err != nil {
		t.Fatal(err)
	}
	return r
}
