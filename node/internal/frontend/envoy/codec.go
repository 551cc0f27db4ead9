package envoy

import (
	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // protobuf's own codec
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Codec returns gRPC's protobuf codec, extended to accept descriptor entries that are not valid
// UTF-8. Envoy copies raw header bytes into entries, and would let the request pass if decoding
// failed. The decoder in this file is only a fallback for such requests, because using it for all
// calls saves less than 10%.
func Codec() encoding.CodecV2 { return codec{encoding.GetCodecV2("proto")} }

type codec struct{ encoding.CodecV2 }

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	err := c.CodecV2.Unmarshal(data, v)
	if q, ok := v.(*ratelimitv3.RateLimitRequest); ok && err != nil {
		q.Reset()
		if readRequest(data.Materialize(), q) {
			return nil
		}
	}
	return err
}

// The tags of the length-delimited fields 1 and 2.
const (
	text1 = 1<<3 | uint64(protowire.BytesType)
	text2 = 2<<3 | uint64(protowire.BytesType)
)

// readFields passes each length-delimited field of a message to the callback. Fields for which the
// callback returns false are left to protobuf, which merges them into m. readFields returns false
// if the message is damaged.
func readFields(b []byte, m proto.Message, use func(tag uint64, text []byte) (taken bool)) bool {
	for len(b) > 0 {
		num, kind, n := protowire.ConsumeField(b)
		if n < 0 {
			return false
		}
		taken := false
		if kind == protowire.BytesType {
			_, _, head := protowire.ConsumeTag(b)
			text, _ := protowire.ConsumeBytes(b[head:])
			taken = use(protowire.EncodeTag(num, kind), text)
		}
		if !taken && (proto.UnmarshalOptions{Merge: true}).Unmarshal(b[:n], m) != nil {
			return false
		}
		b = b[n:]
	}
	return true
}

func readRequest(b []byte, q *ratelimitv3.RateLimitRequest) bool {
	return readFields(b, q, func(tag uint64, text []byte) bool {
		if tag != text2 {
			return false
		}
		d := new(commonv3.RateLimitDescriptor)
		q.Descriptors = append(q.Descriptors, d)
		return readDescriptor(text, d) // a damaged descriptor is passed on to protobuf, which also rejects it
	})
}

func readDescriptor(b []byte, d *commonv3.RateLimitDescriptor) bool {
	return readFields(b, d, func(tag uint64, text []byte) bool {
		if tag != text1 {
			return false
		}
		e := new(commonv3.RateLimitDescriptor_Entry)
		d.Entries = append(d.Entries, e)
		return readFields(text, e, func(tag uint64, text []byte) bool {
			switch tag {
			case text1:
				e.Key = string(text)
			case text2:
				e.Value = string(text)
			default:
				return false
			}
			return true
		})
	})
}
