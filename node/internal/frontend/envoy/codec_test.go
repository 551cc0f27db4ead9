package envoy

import (
	"testing"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// The standard protobuf decoder is the reference: Codec must decode the same message from the same
// bytes.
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
	f.Add([]byte("\x0a\x02\xff\xff"))           // invalid UTF-8
	f.Add([]byte("\x0a\x01a\x0a\x01b\x18\x80")) // a duplicate field, followed by a truncated one
	c := Codec()
	f.Fuzz(func(t *testing.T, b []byte) {
		var got, want, lenient ratelimitv3.RateLimitRequest
		err, wantErr := c.Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, &got), proto.Unmarshal(b, &want)
		if wantErr == nil && (!readRequest(b, &lenient) || !proto.Equal(&lenient, &want)) {
			t.Errorf("%q is read leniently as\n%v, want\n%v", b, &lenient, &want)
		}
		if _, invalid := proto.Marshal(&got); err == nil && invalid != nil { // an entry that is not UTF-8, which only our codec accepts
			return
		}
		if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(&got, &want) {
			t.Errorf("%q is\n%v, %v, want\n%v, %v", b, &got, err, &want, wantErr)
		}
	})
}
