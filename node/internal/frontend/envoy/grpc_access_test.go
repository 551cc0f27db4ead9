package envoy_test

import (
	"context"
	"testing"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// Negative hits add tokens to a bucket, so they need the same credential as a credit. The listen address of gRPC decides whether a token is needed, not
// that of HTTP.
func TestNegativeHitsNeedTheTokenOfACredit(t *testing.T) {
	for _, c := range []struct {
		listens         string
		tokens, require bool
		authorization   string
		take, credit    codes.Code
	}{
		{listens: "127.0.0.1:8081"},
		{listens: "10.0.0.1:8081", credit: codes.PermissionDenied},
		{listens: "127.0.0.1:8081", tokens: true, credit: codes.Unauthenticated},
		{listens: "10.0.0.1:8081", tokens: true, authorization: "Bearer guess", credit: codes.Unauthenticated},
		{listens: "10.0.0.1:8081", tokens: true, authorization: "Bearer " + fixture.ClientsToken},
		{listens: "10.0.0.1:8081", tokens: true, require: true, take: codes.Unauthenticated, credit: codes.Unauthenticated},
		{listens: "10.0.0.1:8081", tokens: true, require: true, authorization: "Bearer " + fixture.ClientsToken},
	} {
		config := fixture.EnvoyConfig(t)
		if c.tokens {
			config = fixture.WithTokens(t)
			config.Envoy = fixture.EnvoyConfig(t).Envoy
		}
		config.GRPC, config.APIRequireToken = c.listens, c.require
		config.APIAllowAnonymous = !c.require
		s := harness.IdleServer(t, config)
		ctx := metadata.NewIncomingContext(context.Background(), metadata.Pairs("authorization", c.authorization))
		for _, ask := range []struct {
			d    *fixture.DescriptorPB
			want codes.Code
		}{{fixture.Descriptor("user", "alice"), c.take}, {fixture.GivenBack(1, fixture.Descriptor("user", "alice")), c.credit}} {
			_, err := s.Envoy.ShouldRateLimit(ctx, &ratelimitv3.RateLimitRequest{Domain: "edge", Descriptors: []*fixture.DescriptorPB{fixture.Descriptor("user", "bob"), ask.d}})
			if status.Code(err) != ask.want {
				t.Errorf("%+v: %v, want %v", c, err, ask.want)
			}
		}
	}
}
