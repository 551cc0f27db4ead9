package server

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/seeds"
)

// There is nothing to be had but rate limits and health, and that goes with readiness.
func TestHealthGoesWithReadiness(t *testing.T) {
	d, err := newTestServer(t, fixture.EnvoyConfig(t)).listenGRPC()
	if err != nil {
		t.Fatal(err)
	}
	if all := d.server.GetServiceInfo(); len(all) != 2 {
		t.Errorf("services: %v", all)
	}
	var ready atomic.Bool
	d.ready = func() (bool, string) { return ready.Load(), "" }
	ctx, stop := context.WithCancel(t.Context())
	var g errgroup.Group
	g.Go(d.serve)
	g.Go(func() error { d.watch(ctx); return nil })
	t.Cleanup(func() {
		stop()
		if err := g.Wait(); err != nil {
			t.Error(err)
		}
	})
	health := grpc_health_v1.NewHealthClient(fixture.DialGRPC(t, d.listener.Addr().String()))
	is := func(service string, want grpc_health_v1.HealthCheckResponse_ServingStatus) func() bool {
		return func() bool {
			a, err := health.Check(ctx, &grpc_health_v1.HealthCheckRequest{Service: service})
			return err == nil && a.Status == want
		}
	}
	for _, now := range []bool{false, true, false} {
		ready.Store(now)
		want := grpc_health_v1.HealthCheckResponse_NOT_SERVING
		if now {
			want = grpc_health_v1.HealthCheckResponse_SERVING
		}
		for _, service := range []string{"", "envoy.service.ratelimit.v3.RateLimitService"} {
			nodetest.Eventually(t, want.String(), is(service, want))
		}
	}
	if _, err := health.Check(ctx, &grpc_health_v1.HealthCheckRequest{Service: "another"}); status.Code(err) != codes.NotFound {
		t.Errorf("a service that is not there: %v", err)
	}
}

// What a connection may have open, the server says in its first frame.
func TestAGRPCConnectionHasAHundredStreams(t *testing.T) {
	c, err := net.Dial("tcp", envoyNode(t).GRPCAddr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	io.WriteString(c, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00") // and empty settings
	var head [9]byte
	if _, err := io.ReadFull(c, head[:]); err != nil || head[3] != 4 {
		t.Fatalf("frame %x: %v", head, err)
	}
	settings := make([]byte, head[2])
	if _, err := io.ReadFull(c, settings); err != nil {
		t.Fatal(err)
	}
	for ; len(settings) >= 6; settings = settings[6:] {
		if binary.BigEndian.Uint16(settings) == 3 { // SETTINGS_MAX_CONCURRENT_STREAMS
			if n := binary.BigEndian.Uint32(settings[2:]); n != 100 {
				t.Errorf("%d streams", n)
			}
			return
		}
	}
	t.Error("any number of streams")
}

func TestACallThatIsNeverWholeEnds(t *testing.T) {
	seeds.SkipSlow(t)
	t.Parallel()
	call := &grpc.StreamDesc{StreamName: "ShouldRateLimit", ClientStreams: true}
	ctx, giveUp := context.WithCancel(t.Context())
	defer time.AfterFunc(4*callTimeout, giveUp).Stop()
	stream, err := fixture.DialGRPC(t, envoyNode(t).GRPCAddr).NewStream(ctx, call, ratelimitv3.RateLimitService_ShouldRateLimit_FullMethodName)
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.RecvMsg(new(ratelimitv3.RateLimitResponse)); status.Code(err) != codes.DeadlineExceeded {
		t.Error(err)
	}
}

func TestAnOpenStreamDoesNotKeepANodeFromStopping(t *testing.T) {
	stream, err := grpc_health_v1.NewHealthClient(fixture.DialGRPC(t, envoyNode(t).GRPCAddr)).Watch(t.Context(), &grpc_health_v1.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); err != nil {
		t.Fatal(err)
	} // the node's stop, at the end of this test, must cut the stream off
}

func TestARulesFileIsReloaded(t *testing.T) {
	const file = `
version: 7
limits: [{name: old, capacity: 5, refill_rate: 1/h}]
envoy: {domains: {edge: [{match: [{key: user}], limit: old}]}}
`
	path := filepath.Join(t.TempDir(), "edge.yaml")
	fixture.WriteFile(t, path, file)
	c, _, err := config.Read(path)
	if err != nil {
		t.Fatal(err)
	}
	d := fixture.Config(t)
	d.File, d.Limits, d.LimitsVersion, d.Envoy = c.File, c.Limits, c.LimitsVersion, c.Envoy
	d.MaxExtrapolation = 300 * time.Millisecond
	n := startNode(t, d)
	a := fixture.NewEnvoyClient(t, n.GRPCAddr)
	a.Expect("OK: OK 4/5", a.Ask("edge", fixture.Descriptor("user", "alice")))

	// The new rules hold at once, their limits after the doubt: no request meets a gap.
	fixture.WriteFile(t, path, strings.NewReplacer("version: 7", "version: 8", "old", "new").Replace(file))
	if r := n.Call(t, "POST", "/-/reload", ""); r.StatusCode != 200 {
		t.Fatal(r.Text)
	}
	nodetest.Eventually(t, "the new limit", func() bool {
		r := a.Ask("edge", fixture.Hits(0, fixture.Descriptor("user", "alice")))
		if r.Statuses[0].CurrentLimit == nil {
			t.Fatal("a descriptor without a limit")
		}
		return r.Statuses[0].CurrentLimit.Name == "new"
	})
}

// Why a node ends names the part that failed, once, and what to change.
func TestAnAddressInUseSaysWhichFlagToChange(t *testing.T) {
	seeds.SkipSlow(t)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	address := taken.Addr().String()
	for _, c := range []struct {
		part, flag string
		set        func(c *config.Config)
	}{
		{"gossip", "", func(c *config.Config) { c.Gossip = address }},
		{"http", "--http", func(c *config.Config) { c.HTTP = address }},
		{"grpc", "--grpc", func(c *config.Config) { c.GRPC = address }},
		{"metrics", "--metrics-port", func(c *config.Config) { c.MetricsPort = taken.Addr().(*net.TCPAddr).Port }},
	} {
		cfg := fixture.Config(t)
		c.set(&cfg)
		n, err := NewNode(cfg)
		if err != nil {
			t.Fatal(err)
		}
		said := fmt.Sprint(n.Run(t.Context()))
		if !strings.HasPrefix(said, "node: "+c.part+": ") || strings.Count(said, c.part+":") != 1 || !strings.Contains(said, c.flag) {
			t.Errorf("%s: %s", c.part, said)
		}
	}
	// A node without a section envoy does without gRPC, if its default address is taken.
	_, inUse := net.Listen("tcp", address)
	standard, needed, other := config.Default(), config.Default(), config.Default()
	needed.Envoy, other.GRPC = fixture.EnvoyConfig(t).Envoy, address
	if !grpcDispensable(&standard, inUse) || grpcDispensable(&needed, inUse) || grpcDispensable(&other, inUse) || grpcDispensable(&standard, &net.AddrError{}) {
		t.Error("the wrong ones do without gRPC")
	}
}

func TestAFaultInACallIsAnAnswer(t *testing.T) {
	m := newTestServer(t, fixture.Config(t)).metrics
	took, panics := m.grpc, m.panics.WithLabelValues("grpc")
	call := unary(took, panics, slog.New(slog.DiscardHandler))
	_, err := call(t.Context(), nil, &grpc.UnaryServerInfo{FullMethod: "/service/Method"}, func(context.Context, any) (any, error) { panic("a fault") })
	if status.Code(err) != codes.Internal {
		t.Errorf("%v", err)
	}
	if n := testutil.CollectAndCount(took); n != 1 {
		t.Errorf("%d series of a failed call", n)
	}
	if n := testutil.ToFloat64(panics); n != 1 {
		t.Errorf("%v panics were counted", n)
	}
}
