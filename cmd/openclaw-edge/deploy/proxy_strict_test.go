package deploy_test

import (
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/tier"
)

// slowDecision is a little longer than a node waits for the coordinator of strict limits.
const slowDecision = 3100 * time.Millisecond

// strictVariant edits a shipped file as the manual's sed command does.
func strictVariant(text string) string {
	return strings.ReplaceAll(regexp.MustCompile(`(?m)^.*#default\n`).ReplaceAllString(text, ""), "#strict ", "")
}

// slowNode allows /allowed and denies /denied after slowDecision, and never responds to a check of
// any other path.
func slowNode(rw http.ResponseWriter, r *http.Request) {
	path := r.Header.Get("X-Forwarded-Uri") + r.Header.Get("X-Original-URI")
	if path == "/" { // the test is waiting for the proxy to start
		return
	}
	var decided <-chan time.Time
	if path == "/allowed" || path == "/denied" {
		decided = time.After(slowDecision)
	}
	select {
	case <-decided:
	case <-r.Context().Done():
	}
	if path == "/denied" {
		rw.Header().Set("X-RateLimit-Reason", "undecided")
		rw.WriteHeader(http.StatusTooManyRequests)
	}
}

func TestProxiesWaitForStrictLimitsAndFailClosed(t *testing.T) {
	tier.Integration(t)
	var all sync.WaitGroup // t.Parallel would limit the subtests to the number of CPUs, although they mostly wait
	defer all.Wait()
	for _, p := range proxied {
		binary, err := exec.LookPath(p.program)
		if err != nil {
			t.Log(err) // TestShippedConfigurationsOfProxies reports it as a skip
			continue
		}
		all.Go(func() { t.Run(p.program, func(t *testing.T) { newProxied(t, &p, binary).failsClosed() }) })
	}
}

func (w *proxiedAPI) failsClosed() {
	slow := httptest.NewServer(http.HandlerFunc(slowNode))
	defer slow.Close()
	w.with(w.node, slow.Listener.Addr().String())
	statuses, down := map[string]int{"/allowed": 200, "/denied": 429, "/hangs": 503}, 503
	if w.program == "traefik" { // Traefik waits 30 s for a node that hangs
		delete(statuses, "/hangs")
		down = 500
	} else if r := w.call(from("127.0.0.2"), "GET", "/hangs", ""); r.status != 200 {
		w.Errorf("the default file with a node that hangs: %+v, want 200", r)
	}

	w.shipped = strictVariant(w.shipped)
	w.with(w.node, slow.Listener.Addr().String())
	var calls sync.WaitGroup
	for path, want := range statuses {
		calls.Go(func() {
			r := w.call(from("127.0.0.2"), "GET", path, "")
			if r.status != want || (r.body == "GET "+path+" ") != (want == 200) || (r.header.Get("X-RateLimit-Reason") == "undecided") != (want == 429) {
				w.Errorf("%s: %+v, want %d", path, r, want)
			}
		})
	}
	calls.Wait()

	slow.Close()
	if r := w.call(from("127.0.0.2"), "GET", "/orders", ""); r.status != down || strings.Contains(r.body, "/orders") {
		w.Errorf("without a node: %+v, want %d", r, down)
	}
	if r := w.call(from("127.0.0.2"), "OPTIONS", "/orders", "", "Access-Control-Request-Method", "PUT"); r.status != 200 {
		w.Errorf("a preflight request without a node: %+v, want 200", r)
	}
}

// A node can deny in time only if it knows the proxy's timeout. A visitor cannot announce a longer one.
func TestProxiesSendTheirTimeout(t *testing.T) {
	tier.Integration(t)
	for _, p := range append(proxiesWithFailover(), nginxBasic) {
		t.Run(p.file, func(t *testing.T) {
			w := newProxied(t, &p, proxyBinary(t, p.program))
			echo := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
				if r.Header.Get("X-Echo") != "" {
					rw.Header().Set("Retry-After", strings.Join(r.Header.Values("X-RateLimit-Timeout"), ","))
					rw.WriteHeader(http.StatusTooManyRequests)
				}
			}))
			defer echo.Close()
			address := echo.Listener.Addr().String()
			variants := map[string]string{"#none ": "500", "#failover ": "800"}
			if p.file == nginxBasic.file {
				delete(variants, "#failover ")
			}
			for marker, want := range variants {
				if !strings.Contains(w.shipped, " "+want+"ms") {
					t.Errorf("the file has no timeout of %s ms", want)
				}
				w.with(append([]string{marker, "", w.node, address, "10.0.1.2:8080", address}, longTimeouts...)...)
				r := w.call(from("127.0.0.2"), "GET", "/", "", "X-Echo", "1", "X-RateLimit-Timeout", "9000")
				if got := r.header.Get("Retry-After"); got != want {
					t.Errorf("%s: the node got the timeout %q, want %s", marker, got, want)
				}
			}
			if p.file != nginxBasic.file {
				w.shipped = strictVariant(w.shipped)
				w.with(w.node, address)
				r := w.call(from("127.0.0.2"), "GET", "/", "", "X-Echo", "1", "X-RateLimit-Timeout", "1")
				if got := r.header.Get("Retry-After"); r.status != http.StatusTooManyRequests || got == "1" {
					t.Errorf("the strict variant: status %d, and the node got the timeout %q", r.status, got)
				}
			}
		})
	}
}
