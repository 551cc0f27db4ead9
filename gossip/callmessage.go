package gossip

import "encoding/binary"

// callMessage is a request or a response. Its first byte distinguishes it from a protocol frame.
// Integers are big endian.
//
//	┌──────┬────────┬─────────────────────┬───────────────────────┬────────┬──────┬─────────────┐
//	│ type │ method │ sender's writer (8) │ receiver's writer (8) │ id (8) │ body │ CRC-32C (4) │
//	└──────┴────────┴─────────────────────┴───────────────────────┴────────┴──────┴─────────────┘
type callMessage struct {
	typ      byte
	method   Method
	from, to uint64
	id       uint64 // chosen by the caller
	body     []byte
}

const (
	callRequest  = 0x80
	callResponse = 0x81
	callFailure  = 0x82 // the body is the text of an error

	callHeader = 26
)

func isCallMessage(b []byte) bool { return len(b) > 0 && b[0] >= callRequest && b[0] <= callFailure }

func (m *callMessage) encode() []byte {
	b := append(make([]byte, 0, callHeader+len(m.body)+4), m.typ, byte(m.method))
	for _, n := range []uint64{m.from, m.to, m.id} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	b = append(b, m.body...)
	return binary.BigEndian.AppendUint32(b, checksum(b))
}

// decodeCallMessage returns a message whose body points into b.
func decodeCallMessage(b []byte) (m callMessage, ok bool) {
	end := len(b) - 4
	if end < callHeader || end > callHeader+MaxCall || !isCallMessage(b) || checksum(b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return m, false
	}
	u64 := binary.BigEndian.Uint64
	return callMessage{typ: b[0], method: Method(b[1]), from: u64(b[2:]), to: u64(b[10:]), id: u64(b[18:]), body: b[callHeader:end]}, true
}
