package limiter_test

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/frontend/embedded"
	"github.com/openclaw/edge/node/internal/frontend/envoy"
	"github.com/openclaw/edge/node/internal/frontend/httpapi"
	"github.com/openclaw/edge/node/internal/frontend/redis"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/support/memory"
	"github.com/openclaw/edge/testnet/seeds"
)

const usualConfig = `
limits:
  - {name: a, key: org, capacity: 100, window: year}
  - {name: throttle, capacity: 1000, refill_rate: 1000, sized_by: caller}
plans: {pro: {a: 500}}`

// otherConfigs are configs that remove or redefine the names in usualConfig.
var otherConfigs = map[string]string{
	"removed":      "limits: [{name: b, key: user, capacity: 7, refill_rate: 1}]\nplans: {pro: {b: 9}}",
	"group":        "limits: [{name: b, key: org, capacity: 7, window: year}, {name: c, key: org, capacity: 8, window: year, counts: words}]\ngroups: {a: [b, c]}",
	"another key":  "limits: [{name: a, key: user, capacity: 7, window: year}, {name: throttle, capacity: 7, refill_rate: 1}]\nplans: {max: {a: 9}}",
	"two keys":     `limits: [{name: a, key: [org, user], capacity: 7, window: year}]`,
	"with amounts": `limits: [{name: a, key: org, capacity: 7, window: year, counts: words}]`,
}

// A request is answered as if it had come before a reload, or after it. The test reloads after each
// read of the set of limits in turn.
func TestRequestSeesOneSetOfLimits(t *testing.T) {
	seeds.SkipSlow(t)
	requests := map[string]func(*server) string{
		"Take":   func(s *server) string { return decided(s.Take("a", "acme", 2)) },
		"Credit": func(s *server) string { return decided(s.Credit("a", "acme", 2)) },
		"Look":   func(s *server) string { return looked(s.Look("a", "acme")) },
		"Charge": func(s *server) string { return looked(s.Charge("a", "acme", 2)) },
		"Rate": func(s *server) string {
			out, err := s.api.Ratings.Rate(rating.Ballot{Subject: "film", Vote: 1, Payer: "acme"})
			return decided(out.Take, err)
		},
		"Reserve": func(s *server) string {
			calls := embedded.API{Decisions: &decision.Service{Limiter: s.Limiter, Reservations: s.api.Reservations}}
			out, err := calls.Reserve("a", "acme", 2, time.Minute)
			if err != nil {
				return err.Error()
			}
			on := s.api.Reservations.ReservedOn(out.ID)
			return fmt.Sprint(decided(out.Take, nil), slices.ContainsFunc(on, func(l *limiter.Limit) bool { return l != nil && l.Amount == out.Take.Limit.Amount }))
		},
	}
	for _, call := range []string{
		"POST /v1/take/a/acme",
		"POST /v1/take/a?org=acme&cost=2",
		"POST /v1/take/a/acme?words=2",
		`POST /v1/take/a {"org":"acme","words":2}`,
		`POST /v1/take {"atomic":true,"takes":[{"limit":"a","key":"acme"},{"limit":"a","key":"zeta"}]}`,
		"GET /v1/check/a?words=2",
		"GET /v1/buckets/a/acme?words=2",
		"POST /v1/charge/a?org=acme&cost=2",
		"POST /v1/credit/a?org=acme&tokens=2",
		"POST /v1/reserve/a?org=acme&cost=2",
		"POST /v1/reset/a?org=acme",
		"POST /v1/topup/a?org=acme&tokens=2",
		"DELETE /v1/topup/a?org=acme&id=1",
		"GET /v1/usage?org=acme",
		"GET /v1/limits",
		"GET /-/usage?limit=a",
	} {
		requests[call] = func(s *server) string { return s.http(call) }
	}
	requests["described take"] = func(s *server) string { return s.http("POST /v1/take/a?words=2", api.HeaderRequest, "keys=auto") }
	for _, call := range []string{`PUT /-/plans/org=acme {"plan":"pro"}`, "POST /-/plans org,plan\nacme,pro\n"} {
		requests[call] = func(s *server) string {
			status, _, _ := strings.Cut(s.http(call), " ") // compare only the status, because the body reads the limits again after the write
			return fmt.Sprint(status, s.api.Customers.PerPlan())
		}
	}
	for _, command := range []string{"TAKE a org=acme", "TAKE a acme words=2", "CHARGE a org=acme cost=2", "CL.THROTTLE acme 9 1 1"} {
		requests[command] = func(s *server) string { return s.redis(command) }
	}

	requests["Envoy"] = func(s *server) string {
		e := envoy.New(envoy.Config{Limiter: s.Limiter, Gate: &access.Gate{Free: access.Operator}, Logger: slog.New(slog.DiscardHandler)}, noMetrics{})
		e.Replace(map[string][]config.EnvoyRule{"edge": {{Match: []config.EnvoyEntry{{Key: "org"}}, Limit: "a"}}})
		const descriptor = `{"entries":[{"key":"org","value":"acme"}]}`
		code, body, err := e.DecideJSON(t.Context(), []byte(`{"domain":"edge","descriptors":[`+descriptor+","+descriptor+"]}"), func(access.Who) error { return nil })
		return fmt.Sprint(code, string(body), err)
	}

	usual := limitsOf(t, usualConfig)
	for name, request := range requests {
		t.Run(name, func(t *testing.T) {
			for change, text := range otherConfigs {
				other := limitsOf(t, text)
				checkAcrossReload(t, "to "+change, request, [2][]crdt.Definition{usual, other})
				checkAcrossReload(t, "from "+change, request, [2][]crdt.Definition{other, usual})
			}
		})
	}
}

func checkAcrossReload(t *testing.T, change string, request func(*server) string, sets [2][]crdt.Definition) {
	t.Helper()
	before, after := request(newServer(t, sets[0])), request(newServer(t, sets[1]))
	for reloadAt := 1; ; reloadAt++ {
		s := newServer(t, sets[0])
		reads := 0
		s.AfterRead(func() {
			reads++
			if reads == reloadAt {
				s.reload(sets[1])
			}
		})
		if got := request(s); got != before && got != after {
			t.Errorf("reload %s after read %d:\n   got %s\nbefore %s\n after %s", change, reloadAt, got, before, after)
		}
		if reads <= reloadAt {
			return
		}
	}
}

// A client that sends its body slowly must not hold on to limits that have been replaced, or to a
// window that has ended.
func TestLimitsAreReadAfterTheBody(t *testing.T) {
	s := newServer(t, limitsOf(t, usualConfig))
	r, w := httptest.NewRequest("POST", "/v1/take/a", nil), httptest.NewRecorder()
	r.Header.Set(api.HeaderRequest, "")
	r.ContentLength, r.Body = -1, io.NopCloser(readerFunc(func(p []byte) (int, error) {
		s.reload(limitsOf(t, otherConfigs["another key"]))
		return copy(p, `{"user":"ann"}`), io.EOF
	}))
	s.api.ServeHTTP(w, r)
	if !strings.Contains(w.Body.String(), `"key":"ann","cost":1,"remaining":6`) {
		t.Errorf("got %d %s, want a take from the new limit", w.Code, w.Body)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func decided(d limiter.Decision, err error) string {
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(d.Allowed, d.Cost, d.Level, d.Limit.Capacity)
}

func looked(b limiter.Bucket, err error) string {
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(b.Used, b.Level)
}

func limitsOf(t *testing.T, text string) []crdt.Definition {
	t.Helper()
	c, _, err := config.Parse("", []byte("keys: {org: {header: X-Org}, user: {header: X-User}}\n"+text))
	if err != nil {
		t.Fatal(err)
	}
	return c.Limits
}

// server holds the front ends of a node whose clock is frozen. No background work reads its limits,
// so every read belongs to a request.
type server struct {
	*limiter.Limiter
	t   *testing.T
	api *httpapi.API
}

func newServer(t *testing.T, limits []crdt.Definition) *server {
	log, writer := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError})), crdt.NewWriter("edge-1", 1)
	clock := refill.New(refill.Config{Lease: time.Second})
	now := func() time.Time { return time.Date(2030, 6, 1, 0, 0, 0, 0, time.UTC) }
	alone := &gossip.View{Self: "edge-1", Members: []gossip.Member{{Node: "edge-1"}}}
	view := func() *gossip.View { return alone }
	clock.Tick(now(), alone)
	customers := plan.New(plan.Config{Now: now, Local: clock.Local.Load, Logger: log})
	l, err := limiter.New(limiter.Config{Node: "edge-1", Writer: writer, Limits: limits, Refill: clock, Wall: now, View: view, Customers: customers, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	l.Tick(true)
	l.Begin()
	return &server{l, t, httpapi.New(httpapi.Config{
		Limiter: l, Customers: customers, Gate: &access.Gate{Free: access.Operator}, Metrics: noMetrics{}, Logger: log,
		Room:         new(memory.Budget).Room,
		Cluster:      func() api.Cluster { return api.Cluster{} },
		State:        func() (api.State, string) { return api.Ready, "" },
		Ratings:      rating.New(rating.Config{Limit: "a", Takes: l, Refill: clock, Writer: writer, Wall: now}),
		Reservations: reserve.New(reserve.Config{Node: "edge-1", Writer: writer, Takes: l, Refill: clock, Wall: now, View: view}),
	})}
}

type noMetrics struct{ prometheus.Registerer }

func (noMetrics) MustRegister(...prometheus.Collector) {}

func (s *server) reload(limits []crdt.Definition) {
	if err := s.Replace(limits, 0); err != nil {
		s.t.Error(err)
	}
}

var randomID = regexp.MustCompile(`"id":"[^"]*"`)

// http returns the response to "METHOD PATH [BODY]".
func (s *server) http(call string, header ...string) string {
	words := append(strings.SplitN(call, " ", 3), "")
	r, w := httptest.NewRequest(words[0], words[1], strings.NewReader(words[2])), httptest.NewRecorder()
	r.Header.Set("X-Org", "acme")
	if header != nil {
		r.Header.Set(header[0], header[1])
	}
	s.api.ServeHTTP(w, r)
	if w.Code >= 500 {
		s.t.Errorf("%s: %d %s", call, w.Code, w.Body)
	}
	return fmt.Sprint(w.Code, " ", cmp.Or(strings.TrimSpace(randomID.ReplaceAllString(w.Body.String(), "")), fmt.Sprint(w.Header())))
}

// redis returns the reply to a command.
func (s *server) redis(command string) string {
	client, conn := net.Pipe()
	l := make(oneConnection, 1)
	l <- conn
	close(l)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer client.Close()
	serving.Go(func() {
		(&redis.Server{Limiter: s.Limiter, Gate: s.api.Gate, Timeout: time.Minute, Log: s.api.Logger}).Serve(context.Background(), l)
	})
	fmt.Fprintf(client, "%s\r\nQUIT\r\n", command)
	reply, err := io.ReadAll(client)
	return fmt.Sprintf("%q %v", reply, err)
}

// oneConnection is a listener that is closed once its connection has been accepted.
type oneConnection chan net.Conn

func (l oneConnection) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (oneConnection) Close() error   { return nil }
func (oneConnection) Addr() net.Addr { return nil }
