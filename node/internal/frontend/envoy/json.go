package envoy

import (
	"context"
	"errors"
	"net/http"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/frontend/access"
)

// DecideJSON is ShouldRateLimit in protobuf JSON, with the status codes of POST /json in
// envoyproxy/ratelimit: 200, 429, or an *api.Refusal with 400 or 503. The error of authorize is
// returned unchanged. The context identifies the caller for the audit log.
func (e *Service) DecideJSON(ctx context.Context, body []byte, authorize func(access.Who) error) (code int, response []byte, err error) {
	var q ratelimitv3.RateLimitRequest
	if err := protojson.Unmarshal(body, &q); err != nil {
		return 0, nil, api.Refuse(`invalid JSON (%v); send an object such as {"domain":"edge","descriptors":[{"entries":[{"key":"user","value":"alice"}]}]}`, api.Redact(err.Error()))
	}
	// Here a charge needs the API token, as it does everywhere on the HTTP port. Otherwise an
	// operator who restricts only the gRPC port would leave charges open to anyone.
	a, err := e.decide(ctx, &q, access.Authorized, authorize)
	if err != nil {
		if s, ok := status.FromError(err); ok && s.Code() == codes.Unavailable {
			unavailable := &api.Refusal{Status: http.StatusServiceUnavailable, Detail: s.Message()}
			if cause, ok := errors.AsType[*api.Refusal](err); ok {
				unavailable.Code = cause.Code
			}
			err = unavailable
		} else if ok {
			err = api.Refuse("%s", s.Message())
		}
		return 0, nil, err
	}
	code = http.StatusOK
	if a.OverallCode == overLimit {
		code = http.StatusTooManyRequests
	}
	response, err = protojson.Marshal(a)
	return code, response, err
}
