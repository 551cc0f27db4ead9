package envoy

import (
	"slices"
	"unicode/utf8"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // protobuf's own codec
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Codec reads and writes what most calls of Envoy hold, without reflection. All else is left to protobuf's own codec.
//
// Unlike that one, it accepts entries that are not UTF-8. Envoy copies header bytes into them, and would let the request pass on an error.
func Codec() encoding.CodecV2 { return codec{encoding.GetCodecV2("proto")} }

type codec struct{ encoding.CodecV2 }

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	if q, ok := v.(*ratelimitv3.RateLimitRequest); ok && readRequest(contiguous(data), q) {
		return nil
	}
	return c.CodecV2.Unmarshal(data, v) // it begins anew
}

func contiguous(data mem.BufferSlice) []byte {
	if len(data) == 1 {
		return data[0].ReadOnlyData()
	}
	return data.Materialize()
}

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	a, ok := v.(*ratelimitv3.RateLimitResponse)
	if !ok || len(a.RequestHeadersToAdd) > 0 || len(a.RawBody) > 0 || a.Quota != nil {
		return c.CodecV2.Marshal(v)
	}
	b, err := appendResponse(make([]byte, 0, 256), a)
	return mem.BufferSlice{mem.SliceBuffer(b)}, err
}

// What a field begins with: its number and kind.
const (
	text1, number1 = 1<<3 | uint64(protowire.BytesType), 1<<3 | uint64(protowire.VarintType)
	text2, number2 = 2<<3 | uint64(protowire.BytesType), 2<<3 | uint64(protowire.VarintType)
	text3, number3 = 3<<3 | uint64(protowire.BytesType), 3<<3 | uint64(protowire.VarintType)
	text4          = 4<<3 | uint64(protowire.BytesType)
	text6          = 6<<3 | uint64(protowire.BytesType)
)

// readFields calls use with each field of a message that is a text or a number. Fields that use does not take are left to protobuf, which
// merges them into m. It returns false if the message is damaged.
func readFields(b []byte, m proto.Message, use func(field uint64, text []byte, number uint64) (taken bool)) bool {
	for len(b) > 0 {
		num, kind, head := protowire.ConsumeTag(b)
		if head < 0 {
			return false
		}
		var text []byte
		var number uint64
		var n int
		switch kind {
		case protowire.BytesType:
			text, n = protowire.ConsumeBytes(b[head:])
		case protowire.VarintType:
			number, n = protowire.ConsumeVarint(b[head:])
		default:
			n = protowire.ConsumeFieldValue(num, kind, b[head:])
		}
		if n < 0 || !use(protowire.EncodeTag(num, kind), text, number) && (proto.UnmarshalOptions{Merge: true}).Unmarshal(b[:head+n], m) != nil {
			return false
		}
		b = b[head+n:]
	}
	return true
}

func readRequest(b []byte, q *ratelimitv3.RateLimitRequest) bool {
	return readFields(b, q, func(field uint64, text []byte, number uint64) bool {
		switch field {
		case text1:
			q.Domain = string(text)
			return utf8.Valid(text)
		case text2:
			d := new(commonv3.RateLimitDescriptor)
			q.Descriptors = append(q.Descriptors, d)
			return readDescriptor(text, d) // if it is damaged, protobuf rejects it too
		case number3:
			q.HitsAddend = uint32(number)
			return true
		}
		return false
	})
}

func readDescriptor(b []byte, d *commonv3.RateLimitDescriptor) bool {
	return readFields(b, d, func(field uint64, text []byte, _ uint64) bool {
		if field != text1 {
			return false
		}
		e := new(commonv3.RateLimitDescriptor_Entry)
		d.Entries = append(d.Entries, e)
		return readFields(text, e, func(field uint64, text []byte, _ uint64) bool {
			switch field {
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

func appendResponse(b []byte, a *ratelimitv3.RateLimitResponse) (_ []byte, err error) {
	b = appendNumber(b, number1, uint64(a.OverallCode))
	for _, s := range a.Statuses {
		at := len(b)
		b = appendNumber(b, number1, uint64(s.Code))
		if l := s.CurrentLimit; l != nil {
			at := len(b)
			b = appendNumber(b, number1, uint64(l.RequestsPerUnit))
			b = appendNumber(b, number2, uint64(l.Unit))
			b = appendText(b, text3, l.Name)
			if m := l.UnitMultiplier; m != nil {
				at := len(b)
				b = enclose(appendNumber(b, number1, uint64(m.Value)), text4, at)
			}
			b = enclose(b, text2, at)
		}
		b = appendNumber(b, number3, uint64(s.LimitRemaining))
		if d := s.DurationUntilReset; d != nil {
			at := len(b)
			b = enclose(appendNumber(appendNumber(b, number1, uint64(d.Seconds)), number2, uint64(d.Nanos)), text4, at)
		}
		b = enclose(b, text2, at)
	}
	for _, h := range a.ResponseHeadersToAdd {
		at := len(b)
		b = enclose(appendText(appendText(b, text1, h.Key), text2, h.Value), text3, at)
	}
	if a.DynamicMetadata != nil {
		at := len(b)
		if b, err = (proto.MarshalOptions{}).MarshalAppend(b, a.DynamicMetadata); err == nil {
			b = enclose(b, text6, at)
		}
	}
	return b, err
}

func appendNumber(b []byte, field, n uint64) []byte {
	if n == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendVarint(b, field), n)
}

func appendText(b []byte, field uint64, s string) []byte {
	if s == "" {
		return b
	}
	return protowire.AppendString(protowire.AppendVarint(b, field), s)
}

// enclose makes a field of what stands behind at.
func enclose(b []byte, field uint64, at int) []byte {
	var room [16]byte
	return slices.Insert(b, at, protowire.AppendVarint(protowire.AppendVarint(room[:0], field), uint64(len(b)-at))...)
}
