package envoy_test

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/openclaw/edge/node/internal/frontend/envoy"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// askWithRetries sends a request from a gRPC client that retries UNAVAILABLE. Like Envoy, it does
// so only if the status is in the response's headers.
func askWithRetries(t testing.TB, service *envoy.Service, q *ratelimitv3.RateLimitRequest) error {
	const policy = `{"methodConfig": [{"name": [{}], "retryPolicy": {"maxAttempts": 3, "retryableStatusCodes": ["UNAVAILABLE"],
		"initialBackoff": "0.005s", "maxBackoff": "1s", "backoffMultiplier": 2}}]}`
	listener := bufconn.Listen(1 << 16)
	server := grpc.NewServer()
	ratelimitv3.RegisterRateLimitServiceServer(server, service)
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	defer serving.Wait()
	defer server.Stop()
	conn, err := grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultServiceConfig(policy),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, err = ratelimitv3.NewRateLimitServiceClient(conn).ShouldRateLimit(t.Context(), q)
	return err
}

func TestACallThatFailsAfterCountingIsNotRetried(t *testing.T) {
	const limits = `
limits:
  - {name: plain, capacity: 10, window: day}
  - {name: strict, capacity: 10, window: day, strict: true}
envoy: {domains: {edge: [{match: [{key: plain}], limit: plain}, {match: [{key: strict}], limit: strict}]}}
`
	harness.Story(t, 3, limits, func(network *memnet.Network, nodes []*harness.Operator) {
		alone := nodes[0]
		service := alone.Server().Envoy
		service.Replace(alone.Machine.Config.Envoy)
		time.Sleep(time.Second)
		harness.Partition(network, true, alone.Machine, nodes[1].Machine, nodes[2].Machine)
		err := askWithRetries(alone.T, service, &ratelimitv3.RateLimitRequest{Domain: "edge", Descriptors: []*fixture.DescriptorPB{
			fixture.Descriptor("plain", "ann"), fixture.GivenBack(1, fixture.Descriptor("strict", "ann")),
		}})
		if status.Code(err) != codes.Unavailable {
			alone.T.Errorf("an unconfirmed credit returns %v", err)
		}
		alone.Want("GET /v1/buckets/plain/ann", `"used":1,`)
	})
}
