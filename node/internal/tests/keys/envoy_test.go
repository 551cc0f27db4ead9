package keys

import (
	"slices"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/openclaw/edge/node/config"
)

// descriptor is one shape of Envoy descriptor. Each has its own domain, with one rule.
type descriptor struct {
	domain   string
	match    []config.EnvoyEntry // nil: the descriptor brings its own limit, and is handled by envoy.overrides instead of a rule
	entries  func(values []string) (keys, sent []string)
	override bool // it carries its own limit
}

func (f *fixture) descriptors() []descriptor {
	shape := func(domain string, keys []string, pick func(v []string) []string) descriptor {
		d := descriptor{domain: domain, entries: func(v []string) ([]string, []string) { return keys, pick(v) }}
		for _, key := range keys {
			d.match = append(d.match, config.EnvoyEntry{Key: key})
		}
		return d
	}
	plus := func(list []string, last string) []string { return append(slices.Clone(list), last) }
	reversed := func(list []string) []string {
		list = slices.Clone(list)
		slices.Reverse(list)
		return list
	}
	more := func(v []string) []string { return plus(v, "More") }
	n := len(f.names)
	others := []string{"a", "b", "c"}[:n]

	fixed := shape("envoy-fixed", plus(others, "more"), more)
	fixed.match[n].Value = "More"
	all := []descriptor{
		shape("envoy", f.names, slices.Clone),
		shape("envoy-more", plus(f.names, "more"), more),
		shape("envoy-other", others, slices.Clone),
		shape("envoy-other-more", plus(others, "more"), more),
		fixed,
	}
	if n > 1 {
		shared := shape("envoy-shared", f.names, slices.Clone)
		shared.match[n-1].Pattern, shared.match[n-1].Shared = "*", true
		all = append(all, shared,
			shape("envoy-reversed", reversed(f.names), reversed),
			shape("envoy-first", f.names[:1], func(v []string) []string { return v[:1] }),
			shape("envoy-rest", f.names[1:], func(v []string) []string { return v[1:] }),
			shape("envoy-joined", others[:1], func(v []string) []string { return []string{join(v)} }))
	}
	if f.sized {
		sized := shape("envoy-size", f.names, slices.Clone)
		sized.override = true
		all = append(all, sized)
		if f.key == "" {
			all = append(all, descriptor{domain: "envoy-override", entries: sized.entries, override: true})
		}
	}
	return all
}

func (f *fixture) envoyCalls() (calls []call) {
	for _, d := range f.descriptors() {
		calls = append(calls, call{d.domain, func(v []string) string { return f.shouldRateLimit(d, v) }})
	}
	return calls
}

func (f *fixture) shouldRateLimit(d descriptor, values []string) string {
	message := new(commonv3.RateLimitDescriptor)
	keys, values := d.entries(values)
	for i, key := range keys {
		// Envoy sends values that are not UTF-8, which Go's encoder rejects unless the field is
		// passed as raw bytes.
		entry := &commonv3.RateLimitDescriptor_Entry{Key: key}
		entry.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, 2, protowire.BytesType), values[i]))
		message.Entries = append(message.Entries, entry)
	}
	if d.override {
		message.Limit = &commonv3.RateLimitDescriptor_RateLimitOverride{RequestsPerUnit: capacity, Unit: typev3.RateLimitUnit_YEAR}
	}
	res, err := f.envoy.ShouldRateLimit(f.t.Context(), &ratelimitv3.RateLimitRequest{Domain: d.domain, Descriptors: []*commonv3.RateLimitDescriptor{message}})
	switch {
	case err != nil:
		return status.Code(err).String()
	case res.GetOverallCode() == ratelimitv3.RateLimitResponse_OVER_LIMIT: // no bucket runs empty
		return blocked
	}
	return accepted
}
