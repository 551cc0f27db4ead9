package envoy

import (
	"math"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/headers"
	"github.com/openclaw/edge/node/internal/limiter"
)

const (
	allOK     = ratelimitv3.RateLimitResponse_OK
	overLimit = ratelimitv3.RateLimitResponse_OVER_LIMIT
)

// answer is the response to a request: a status for each descriptor, that of its tightest limit.
func (e *Service) answer(parts []part, all *decision.Result) *ratelimitv3.RateLimitResponse {
	out := &ratelimitv3.RateLimitResponse{OverallCode: allOK, Statuses: make([]*ratelimitv3.RateLimitResponse_DescriptorStatus, len(parts))}
	statuses := make([]ratelimitv3.RateLimitResponse_DescriptorStatus, len(parts)) // one allocation for all
	for i := range parts {
		s := &statuses[i]
		out.Statuses[i], s.Code = s, allOK
		if parts[i].over() {
			s.Code = overLimit
		}
		switch a := parts[i].reported(); {
		case parts[i].unlimited, a != nil && a.Allowed && (a.Limit.Unlimited || a.Chain.Unlimited):
			s.LimitRemaining = math.MaxUint32
		case a != nil:
			s.CurrentLimit = e.currentLimit(parts[i].result, a)
			s.LimitRemaining = uint32(min(max(0, a.Level.Whole()), math.MaxUint32))
			if a.ResetAfter != api.Never {
				s.DurationUntilReset = durationpb.New(a.ResetAfter)
			}
		}
	}
	out.ResponseHeadersToAdd = e.headers(all)
	if !all.Allowed {
		out.OverallCode = overLimit
		out.DynamicMetadata = refusals(parts)
	}
	return out
}

// currentLimit describes a limit, or a whole spending chain.
func (e *Service) currentLimit(res *decision.Result, a *limiter.Ask) *ratelimitv3.RateLimitResponse_RateLimit {
	if !a.Chain.Summed {
		return *e.limits.Of(a.Limit)
	}
	t := res.Terms(a)
	l := limitOf(t.Window)
	l.Name, l.RequestsPerUnit = a.Limit.Name, uint32(min(t.Capacity.Whole(), math.MaxUint32))
	return l
}

// reported returns the limit that a descriptor's status describes, or nil.
func (p *part) reported() *limiter.Ask {
	switch a := limiter.Tightest(p.asks()); {
	case a != nil && !a.Limit.Shadow:
		return a
	case len(p.asks()) > 0 && p.rule.ReportShadow:
		return p.result.Tightest()
	}
	return nil
}

// headers returns the fields for Envoy to put on the response to its client.
func (e *Service) headers(all *decision.Result) []*corev3.HeaderValue {
	var room [headers.MaxFields]headers.Field
	fields := headers.Append(room[:0], all, headers.Options{Legacy: e.LegacyHeaders, UnixReset: e.UnixReset, Limiter: e.Limiter, Blocked: true})
	values, out := make([]corev3.HeaderValue, len(fields)), make([]*corev3.HeaderValue, len(fields))
	for i, f := range fields {
		values[i].Key, values[i].Value, out[i] = f.Name, strings.ToValidUTF8(f.Value, "?"), &values[i] // or protobuf would fail the call
	}
	return out
}

// refusals says which descriptors are over which limit; for access logs and later filters. It
// does not name keys: they may be secrets, and Envoy has them.
//
//	{"over_limit": [{"descriptor": 0, "limit": "per-user", "reason": "rate_limited", "retry_after_ms": 36000}]}
func refusals(parts []part) *structpb.Struct {
	over := &structpb.ListValue{}
	for i := range parts {
		asks := parts[i].asks()
		for j := range asks {
			if a := &asks[j]; !a.Allowed {
				over.Values = append(over.Values, structpb.NewStructValue(&structpb.Struct{Fields: map[string]*structpb.Value{
					"descriptor":     structpb.NewNumberValue(float64(i)),
					"limit":          structpb.NewStringValue(a.Limit.Name),
					"reason":         structpb.NewStringValue(string(decision.ReasonOf(a))),
					"retry_after_ms": structpb.NewNumberValue(float64(api.Millis(a.RetryAfter))),
				}}))
			}
		}
	}
	return &structpb.Struct{Fields: map[string]*structpb.Value{"over_limit": structpb.NewListValue(over)}}
}

// limitOf is a limit in Envoy's words: its capacity in the time in which it refills, as
// RateLimit-Policy has it, in the largest unit that this time is a multiple of. So what remains
// is never more than the limit, as it would be of the requests in one second.
func limitOf(of *limiter.Limit) *ratelimitv3.RateLimitResponse_RateLimit {
	l := &ratelimitv3.RateLimitResponse_RateLimit{Name: of.Name, RequestsPerUnit: uint32(min(of.Effective().Whole(), math.MaxUint32))}
	if of.Period() == api.Never {
		return l
	}
	window := max(1, api.Seconds(of.Period()))
	for _, u := range []struct {
		unit    ratelimitv3.RateLimitResponse_RateLimit_Unit
		seconds int64
	}{
		{ratelimitv3.RateLimitResponse_RateLimit_DAY, 86400}, {ratelimitv3.RateLimitResponse_RateLimit_HOUR, 3600},
		{ratelimitv3.RateLimitResponse_RateLimit_MINUTE, 60}, {ratelimitv3.RateLimitResponse_RateLimit_SECOND, 1},
	} {
		if window%u.seconds == 0 {
			l.Unit = u.unit
			if n := window / u.seconds; n > 1 {
				l.UnitMultiplier = wrapperspb.UInt32(uint32(min(n, math.MaxUint32)))
			}
			return l
		}
	}
	panic("unreachable: every window is a multiple of one second")
}
