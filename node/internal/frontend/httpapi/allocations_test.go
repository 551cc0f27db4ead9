package httpapi_test

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// reusedResponse is a ResponseWriter that accepts headers without allocating, as the fast path does.
type reusedResponse struct {
	status int
	body   []byte
}

func (*reusedResponse) Header() http.Header      { return http.Header{} }
func (*reusedResponse) AddHeader(string, []byte) {}
func (w *reusedResponse) WriteHeader(status int) { w.status = status }

func (w *reusedResponse) Write(b []byte) (int, error) {
	w.body = append(w.body[:0], b...)
	return len(b), nil
}

func hasRaceDetector() bool {
	info, _ := debug.ReadBuildInfo()
	return info != nil && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

func TestAllocationsOfTakesAndReservations(t *testing.T) {
	s, w := harness.IdleServer(t, fixture.WithTokens(t)), new(reusedResponse)
	r := httptest.NewRequest(http.MethodPost, "/", nil)
	r.Header.Set("Authorization", "Bearer "+fixture.ClientsToken)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	s.Node.Limiter.Begin()
	keys := int64(0)
	batch := `{"takes":[` + strings.Repeat(`,{"limit":"per-user","key":"ann"}`, 10)[1:] + `]}`
	post := func(path, query string) {
		r.URL.Path, r.URL.RawQuery = path, query
		s.ServeHTTP(w, r)
		if w.status != http.StatusOK {
			t.Fatalf("%s: %d %s", path, w.status, w.body)
		}
	}
	for _, c := range []struct {
		name string
		most float64
		call func()
	}{
		{"a take", 0, func() { post("/v1/take/per-user/ann", "cost=1") }},
		// The five allocations are the key, the ID, the compact record of the finished call, the
		// result, and the path that the test builds below.
		{"a reservation and its settlement", 5, func() {
			post("/v1/reserve/per-user/bob", "cost=2&ttl=60s")
			post("/v1/settle/"+string(w.body[len(`{"id":"`):][:32]), "used=0")
		}},
		{"the same with an idempotency key", 18, func() { // also nine to parse the form, and four for the body below
			keys++
			body := strconv.AppendInt([]byte("idempotency_key=openclaw-generated-"), keys, 10)
			r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
			post("/v1/reserve/per-user/bob", "cost=2&ttl=60s")
			r.Body, r.ContentLength = http.NoBody, 0
			post("/v1/settle/"+string(w.body[len(`{"id":"`):][:32]), "used=0")
		}},
		{"a batch of ten", 16, func() { // the key of each take, the limit, and five for the body
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader(batch)), int64(len(batch))
			post("/v1/take", "")
			r.Body, r.ContentLength = http.NoBody, 0
		}},
	} {
		if c.most > 0 && hasRaceDetector() { // its instrumentation adds an allocation to a reservation
			continue
		}
		least := testing.AllocsPerRun(1, c.call)
		for i := 0; least > c.most && i < 1000; i++ { // tables grow, and the race detector makes pools drop values at random
			post("/v1/credit/per-user/ann", "tokens=20")
			least = min(least, testing.AllocsPerRun(1, c.call))
		}
		if least > c.most {
			t.Errorf("%s: %v allocations; want at most %v", c.name, least, c.most)
		}
	}
}
