package envoy

import (
	"context"
	"strings"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
)

// callerOf describes the sender of a request for the audit log. For POST /json, the HTTP API has
// already put the caller into ctx.
func (e *Service) callerOf(ctx context.Context) *audit.Caller {
	if c := audit.FromContext(ctx); c != nil {
		return c
	}
	return &audit.Caller{
		Log: e.Audit, Via: "envoy", Credential: e.Gate.Credential(metadataOf(ctx, "authorization")),
		Peer: peerOf(ctx), Actor: metadataOf(ctx, api.HeaderActor),
	}
}

func peerOf(ctx context.Context) string {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr.String()
	}
	return ""
}

func metadataOf(ctx context.Context, name string) string {
	return strings.Join(metadata.ValueFromIncomingContext(ctx, name), ",")
}
