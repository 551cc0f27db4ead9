package core

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/middleware"
)

const unixReset = `
legacy_reset: unix
limits:
  - {name: quota, key: global, capacity: 1, window: hour}
  - {name: bucket, key: global, capacity: 1, refill_rate: 1/m}
  - {name: once, key: global, capacity: 1, window: lifetime}
envoy: {domains: {edge: [{match: [{key: k}], limit: quota}]}}
`

func TestEveryFrontEndSendsTheResetAsUnixTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now().Unix()
		c, _, err := config.Parse("", []byte(unixReset+"legacy_headers: true"))
		if err != nil {
			t.Fatal(err)
		}
		c.Logger = fixture.TextLogger(t.Output())
		s := newTestServer(t, c.Embedded())
		stopped, err := s.node.Start(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { <-stopped })
		time.Sleep(10200 * time.Millisecond)
		resets := map[string]string{"quota": strconv.FormatInt(start+3600, 10), "bucket": strconv.FormatInt(start+71, 10), "once": ""}
		for limit, want := range resets {
			embedded := http.Header{}
			s.node.Admit(embedded, httptest.NewRequest("GET", "/", nil), netip.IPv6Loopback(), middleware.Config{Limit: limit, ConfiguredKeys: true})
			all := map[string]http.Header{"embedded": embedded}
			for _, call := range []string{"POST /v1/take/", "GET /v1/check/", "POST /v1/reserve/"} {
				all[call] = fixture.Serve(s, call+limit+"?cost=1", "localhost").Header()
			}
			for name, h := range all {
				if strings.Join(h[api.HeaderLegacyReset], ",") != want || h[api.HeaderLegacyLimit] == nil { //nolint:staticcheck // the node keeps this spelling
					t.Errorf("%s %s: want the reset %q in %v", name, limit, want, h)
				}
			}
		}
		_, response, err := s.Envoy.DecideJSON(t.Context(), []byte(`{"domain":"edge","descriptors":[{"entries":[{"key":"k","value":"v"}]}]}`),
			func(access.Who) error { return nil })
		if err != nil || !strings.Contains(string(response), resets["quota"]) {
			t.Errorf("Envoy: %s, %v", response, err)
		}
	})
}

func TestAUnixResetRequiresLegacyHeaders(t *testing.T) {
	if _, _, err := config.Parse("", []byte(unixReset)); err == nil || !strings.Contains(err.Error(), "requires legacy_headers") {
		t.Error(err)
	}
}
