package page

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
)

// answered is what the page says to a request, while its hub runs.
func answered(h *hub, method, path, body string, head ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, "http://127.0.0.1:8088"+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i+1 < len(head); i += 2 {
		if head[i] == "Host" {
			r.Host = head[i+1]
		} else {
			r.Header.Set(head[i], head[i+1])
		}
	}
	w := httptest.NewRecorder()
	h.handler().ServeHTTP(w, r)
	return w
}

// running is virtually, with the hub's goroutine.
func running(t *testing.T, story func(t *testing.T, h *hub)) {
	t.Helper()
	virtually(t, func(t *testing.T, h *hub) {
		ctx, stop := context.WithCancel(t.Context())
		go h.run(ctx)
		defer func() { stop(); <-h.over }()
		story(t, h)
	})
}

// Commands come from this page on this machine only. What makes no sense is answered with what to do.
func TestCommandsAreAnswered(t *testing.T) {
	seeds.SkipSlow(t)
	running(t, func(t *testing.T, h *hub) {
		const repair, cut = `{"do":"repair"}`, `{"do":"region","name":"eu","mode":"both"}`
		for _, x := range []struct {
			body   string
			head   []string
			status int
			says   string
		}{
			{cut, []string{"Origin", "http://evil.example"}, 403, "another website"},
			{cut, []string{"Origin", "null"}, 403, "another website"},
			{cut, []string{"Sec-Fetch-Site", "cross-site"}, 403, "another website"},
			{cut, []string{"Sec-Fetch-Site", "same-site", "Origin", "http://127.0.0.1:1"}, 403, "another website"},
			{cut, []string{"Host", "evil.example"}, 403, "only on this machine"},
			{cut, []string{"Host", "127.0.0.1.evil.example:8088"}, 403, "only on this machine"},
			{cut, []string{"Host", "10.0.0.1:8088"}, 403, "only on this machine"},
			{repair, []string{"Content-Type", "text/plain"}, 415, "application/json"},
			{``, nil, 400, "send one JSON object"},
			{repair + ` {}`, nil, 400, "send one at a time"},
			{`{"do":"repair","extra":true}`, nil, 400, "extra"},
			{`{"do":"explode"}`, nil, 400, "use region, link, node"},
			{`{"do":"region","name":"mars","mode":"both"}`, nil, 400, "use one of eu, us, ap"},
			{`{"do":"region","name":"eu","mode":"back"}`, nil, 400, `use \"both\", \"in\", \"out\", \"flap\"`},
			{`{"do":"link","from":"eu","to":"eu"}`, nil, 400, "the regions are"},
			{`{"do":"link","from":"eu","to":"us","mode":"in"}`, nil, 400, `use \"both\", \"there\", \"back\", \"flap\"`},
			{`{"do":"node","name":"eu-9","act":"crash"}`, nil, 400, "unknown node"},
			{`{"do":"node","name":"eu-1","act":"explode"}`, nil, 400, "use crash, start"},
			{`{"do":"store","name":"disk","fault":"down"}`, nil, 400, "use kv or redis"},
			{`{"do":"load","times":1000}`, nil, 400, "must be one of"},
			{`{"do":"repair","name":"` + strings.Repeat("x", 1<<13) + `"}`, nil, 400, "too large"},
			{repair, nil, 200, "all faults are cleared"},
			{repair, []string{"Origin", "http://127.0.0.1:8088", "Sec-Fetch-Site", "same-origin"}, 200, "cleared"},
			{repair, []string{"Host", "localhost:1"}, 200, "cleared"},
			{repair, []string{"Host", "[::1]"}, 200, "cleared"},
		} {
			if w := answered(h, "POST", "/do", x.body, x.head...); w.Code != x.status || !strings.Contains(w.Body.String(), x.says) {
				t.Errorf("%.60s %v: %d %s, want %d and %q", x.body, x.head, w.Code, w.Body, x.status, x.says)
			}
		}
		for _, path := range []string{"/", "/events", "/assets/app.js"} {
			if w := answered(h, "GET", path, "", "Host", "evil.example"); w.Code != 403 {
				t.Errorf("%s by a foreign name: %d, want 403", path, w.Code)
			}
		}
		if logged(h, "cut off") > 0 {
			t.Error("a stranger has cut a region off")
		}
	})
}

// Everything that the page asks for is there, and nothing comes from elsewhere.
func TestThePageWorksOffline(t *testing.T) {
	h := new(hub)
	w := answered(h, "GET", "/", "")
	if csp := w.Header().Get("Content-Security-Policy"); !strings.Contains(csp, "default-src 'self'") {
		t.Errorf("Content-Security-Policy: %q", csp)
	}
	files := 0
	for part := range strings.SplitSeq(w.Body.String(), `"`) {
		if strings.HasPrefix(part, "/assets/") || strings.HasPrefix(part, "/page/") {
			files++
			if w := answered(h, "GET", part, ""); w.Code != 200 {
				t.Errorf("%s: %d", part, w.Code)
			}
		}
	}
	if files < 5 || strings.Contains(w.Body.String(), "://") {
		t.Errorf("%d files; the page names addresses elsewhere: %v", files, strings.Contains(w.Body.String(), "://"))
	}
}

// flushed is a ResponseWriter that can do what the stream asks for.
type flushed struct{ *httptest.ResponseRecorder }

func (flushed) SetWriteDeadline(time.Time) error { return nil }

// A browser hears hello once and first, states in order, and every point without a gap.
func TestEventsComeInOrder(t *testing.T) {
	seeds.SkipSlow(t)
	running(t, func(t *testing.T, h *hub) {
		ctx, leave := context.WithTimeout(t.Context(), 3*time.Second)
		defer leave()
		w := flushed{httptest.NewRecorder()}
		h.handler().ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "http://localhost/events", nil))
		states, points := uint64(0), uint64(0)
		for i, event := range strings.Split(strings.TrimSuffix(w.Body.String(), "\n\n"), "\n\n") {
			name, data, _ := strings.Cut(strings.TrimPrefix(event, "event: "), "\ndata: ")
			var s state
			var list []point
			switch name {
			case "hello":
				if i > 0 || !strings.Contains(data, `"regions":["eu","us","ap"]`) {
					t.Errorf("event %d is hello: %s", i, data)
				}
			case "state":
				if err := json.Unmarshal([]byte(data), &s); err != nil || s.Seq <= states {
					t.Errorf("state %d comes after %d: %v", s.Seq, states, err)
				}
				states = s.Seq
			case "points":
				if err := json.Unmarshal([]byte(data), &list); err != nil {
					t.Error(err)
				}
				for _, p := range list {
					if p.Seq != points+1 {
						t.Errorf("point %d comes after %d", p.Seq, points)
					}
					points = p.Seq
				}
			}
		}
		if states < 8 || points != states {
			t.Errorf("%d states, %d points", states, points)
		}
	})
}

// A browser that reads again after a while gets the newest state and all that it missed.
func TestASlowBrowserGetsTheNewest(t *testing.T) {
	var out strings.Builder
	b := browser{w: &out}
	points := []point{{Seq: 1}, {Seq: 2}, {Seq: 3}}
	err := b.tell(&frame{hello: []byte("{}"), state: []byte("old"), points: points[:1]})
	if err != nil || !strings.Contains(out.String(), "event: hello\n") {
		t.Errorf("%v: %s", err, out.String())
	}
	out.Reset()
	if err := b.tell(&frame{hello: []byte("{}"), state: []byte("new"), points: points}); err != nil || strings.Contains(out.String(), "hello") ||
		!strings.Contains(out.String(), "event: state\ndata: new\n") || strings.Count(out.String(), `"seq"`) != 2 {
		t.Errorf("told again: %v: %s", err, out.String())
	}
}

func TestBrowsersAreFewAndHearAHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &hub{over: make(chan struct{})}
		h.publish(new(frame))
		handler := h.handler()
		ask := func() *httptest.ResponseRecorder {
			w := flushed{httptest.NewRecorder()}
			handler.ServeHTTP(w, httptest.NewRequest("GET", "http://localhost/events", nil))
			return w.ResponseRecorder
		}
		heard := make(chan string, maxBrowsers)
		for range maxBrowsers {
			go func() { heard <- ask().Body.String() }()
		}
		time.Sleep(heartbeat + heartbeat/2)
		if w := ask(); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "close one of them") {
			t.Errorf("one too many gets %d: %s", w.Code, w.Body)
		}
		close(h.over)
		for range maxBrowsers {
			if got := <-heard; got != ": still here\n\n" {
				t.Errorf("%q in seven seconds, want one heartbeat", got)
			}
		}
	})
}
