package envoy

import (
	"strings"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// protobuf's own codec is the judge: both read the same from the same bytes.
func FuzzRequestsAreReadAsByProtobuf(f *testing.F) {
	entry := &commonv3.RateLimitDescriptor_Entry{Key: "user", Value: "alice"}
	for _, q := range []*ratelimitv3.RateLimitRequest{
		{}, {Domain: "edge", Descriptors: []*commonv3.RateLimitDescriptor{{Entries: []*commonv3.RateLimitDescriptor_Entry{entry}}}, HitsAddend: 5},
		{Domain: "edge", Descriptors: []*commonv3.RateLimitDescriptor{{}, {Entries: []*commonv3.RateLimitDescriptor_Entry{entry, entry, entry}, IsNegativeHits: true, HitsAddend: wrapperspb.UInt64(1 << 40)}}},
	} {
		b, err := proto.Marshal(q)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Add([]byte("\x0a\x02\xff\xff"))           // no UTF-8
	f.Add([]byte("\x0a\x01a\x0a\x01b\x18\x80")) // twice, and cut off
	c := Codec()
	f.Fuzz(func(t *testing.T, b []byte) {
		var got, want ratelimitv3.RateLimitRequest
		err, wantErr := c.Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, &got), proto.Unmarshal(b, &want)
		if _, invalid := proto.Marshal(&got); err == nil && invalid != nil { // an entry that is not UTF-8, which only our codec accepts
			return
		}
		if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(&got, &want) {
			t.Errorf("%q is\n%v, %v, want\n%v, %v", b, &got, err, &want, wantErr)
		}
	})
}

func TestResponsesAreWrittenForProtobuf(t *testing.T) {
	metadata, _ := structpb.NewStruct(map[string]any{"over_limit": []any{map[string]any{"limit": strings.Repeat("per-user", 50)}}})
	for _, a := range []*ratelimitv3.RateLimitResponse{
		{}, {OverallCode: allOK, Statuses: []*ratelimitv3.RateLimitResponse_DescriptorStatus{{}, {Code: overLimit, LimitRemaining: 1 << 31, DurationUntilReset: durationpb.New(1500e6),
			CurrentLimit: &ratelimitv3.RateLimitResponse_RateLimit{Name: strings.Repeat("n", 200), RequestsPerUnit: 300, Unit: ratelimitv3.RateLimitResponse_RateLimit_HOUR, UnitMultiplier: wrapperspb.UInt32(10)}}}},
		{ResponseHeadersToAdd: []*corev3.HeaderValue{{Key: "RateLimit", Value: `"a";r=1`}, {}}, DynamicMetadata: metadata},
		{RequestHeadersToAdd: []*corev3.HeaderValue{{Key: "a", Value: "b"}}, RawBody: []byte("body")},
	} {
		b, err := Codec().Marshal(a)
		if err != nil {
			t.Fatal(err)
		}
		var got ratelimitv3.RateLimitResponse
		if err := proto.Unmarshal(b.Materialize(), &got); err != nil || !proto.Equal(&got, a) {
			t.Errorf("%v was written as\n%v, %v", a, &got, err)
		}
	}
}
