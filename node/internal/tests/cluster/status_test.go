package cluster_test

import (
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const statusYAML = "limits: [{name: api, key: {header: X-Org}, capacity: 100, refill_rate: 10}]\n"

func wantSeries(o *harness.Operator, series string) {
	o.T.Helper()
	if !strings.Contains(o.Server().Page(), "\nopenclaw_"+series+"\n") {
		o.T.Errorf("%s does not export %s", o.Config.Node, series)
	}
}

func TestStatusShowsAFaultOfPeersOnce(t *testing.T) {
	harness.Story(t, 3, statusYAML, func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].Want("GET /v1/status", "ok: 0 findings, from 3 of 3 members")
		nodes[1].SetRefillPaused(true)
		nodes[2].SetRefillPaused(true)
		time.Sleep(3 * time.Second)
		nodes[0].Want("GET /v1/status", `critical: 1 finding,.*refill_paused.*"nodes":\["edge-1","edge-2"].*"reported_by":\["edge-1","edge-2"]`)
	})
}

func TestStatusInAPartitionGivesSafeAdvice(t *testing.T) {
	harness.Story(t, 3, statusYAML, func(network *memnet.Network, nodes []*harness.Operator) {
		harness.Partition(network, true, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
		defer network.HealAll()
		time.Sleep(10 * time.Second)
		nodes[1].Want("GET /v1/status", `warning: 1 finding, from 2 of 3.*"missing":\[{"node":"edge-0","reason":"no_response"}]`)
		nodes[0].Want("GET /v1/status", `critical: 1 finding, from 1 of 3.*repair the network.*forget edge-1 edge-2"`)
		nodes[0].Want("POST /-/forget/edge-1", "^409 .*it exits.*can lose all usage")
	})
}

func TestAPendingRestartNamesSettingsButNoValues(t *testing.T) {
	c := fixture.FileConfig(t, statusYAML)
	n := harness.StartNode(t, c)
	for _, step := range []struct{ added, says, gauge string }{
		{"fast_path: false\ncluster: openclaw\npersist: {redis: {url: 'redis://:secret@127.0.0.1'}}\n", `restarts: fast_path, persist.redis.url"`, "1"},
		{"log_denials: true\n", "0 findings", "0"},
	} {
		fixture.WriteFile(t, c.File, statusYAML+step.added)
		n.Call(t, "POST", "/-/reload", "")
		if got := n.Call(t, "GET", "/v1/status", "").Text; !strings.Contains(got, step.says) || strings.Contains(got, "secret") {
			t.Errorf("got %s, want %s", got, step.says)
		}
		if !strings.Contains(fixture.Call(t, "GET", "http://"+n.MetricsAddr+"/metrics", "").Text, "\nopenclaw_config_restart_pending "+step.gauge) {
			t.Errorf("the gauge is not %s", step.gauge)
		}
	}
}

// oneConn is a listener that closes after one connection.
type oneConn struct{ conn net.Conn }

func (*oneConn) Close() error   { return nil }
func (*oneConn) Addr() net.Addr { return nil }

func (l *oneConn) Accept() (net.Conn, error) {
	c := l.conn
	if c == nil {
		return nil, net.ErrClosed
	}
	l.conn = nil
	return c, nil
}

// sendRedis returns a function that sends commands on a new connection.
func sendRedis(commands string) func(*harness.Operator) {
	return func(o *harness.Operator) {
		client, server := net.Pipe()
		go func() {
			defer client.Close()
			_, _ = io.WriteString(client, commands+"\r\nQUIT\r\n") // the test fails if nothing arrives
			_, _ = io.Copy(io.Discard, client)
		}()
		if err := harness.NewOperator(o.Machine).Server().ServeRedis(o.T.Context(), &oneConn{server}); err != nil {
			o.T.Error(err)
		}
	}
}

func TestEveryFrontEndReportsRejectedCallers(t *testing.T) {
	const token = "an-api-token-0123456789"
	t.Setenv("STATUS_TOKEN", token)
	anonymous := func(path string) func(*harness.Operator) {
		return func(o *harness.Operator) {
			o.Server().ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(o.T.Context(), "POST", path, nil))
		}
	}
	for name, c := range map[string]struct {
		send        func(*harness.Operator)
		cause, says string
	}{
		"HTTP token":     {anonymous("/v1/take/api/ann"), "token", "API token"},
		"Redis token":    {sendRedis("AUTH wrong"), "token", "API token"},
		"Redis no token": {sendRedis("TAKE api ann"), "token", "API token"},
		"Envoy token": {func(o *harness.Operator) {
			_, _ = o.Server().Envoy.ShouldRateLimit(o.T.Context(), &ratelimitv3.RateLimitRequest{Domain: "edge", Descriptors: []*commonv3.RateLimitDescriptor{{}}})
		}, "token", "API token"},
		"HTTP limit":    {func(o *harness.Operator) { o.Want("POST /v1/take/former/ann", "^404") }, "unknown_limit", "does not exist.*former"},
		"Redis limit":   {sendRedis("AUTH " + token + "\r\nTAKE former ann"), "unknown_limit", "does not exist.*former"},
		"no key":        {func(o *harness.Operator) { o.Want("GET /v1/check/api", "^400") }, "", "0 findings"},
		"an admin call": {anonymous("/-/reload"), "", "0 findings"},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Story(t, 1, statusYAML, func(_ *memnet.Network, nodes []*harness.Operator) {
				nodes[0].Config.APITokenEnv, nodes[0].Config.APIRequireToken = "STATUS_TOKEN", true
				nodes[0].Restart()
				for range 15 {
					c.send(nodes[0])
					time.Sleep(time.Second)
				}
				nodes[0].Want("GET /v1/status", c.says)
				if c.cause != "" {
					wantSeries(nodes[0], `callers_rejected{cause="`+c.cause+`"} 1`)
				}
			})
		})
	}
}

func TestAnUnchangedFileIsNotReportedAsWithheld(t *testing.T) {
	const config = "limits: [{name: api, capacity: 5, window: day, sliding: true}]\n"
	harness.Story(t, 3, config, func(network *memnet.Network, nodes []*harness.Operator) {
		time.Sleep(10 * time.Second)
		harness.Partition(network, true, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
		defer network.HealAll()
		nodes[0].Stop()
		nodes[0].Launch()
		time.Sleep(30 * time.Second)
		if got := nodes[0].Send("GET /v1/cluster"); !strings.Contains(got, "no_majority") || strings.Contains(got, "limits_withheld") {
			t.Error(got)
		}
	})
}
