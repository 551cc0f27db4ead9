package stream

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"math"
)

// The node that dials sends the following, in big-endian order. With modeTLS, all that follows the
// mode is inside TLS.
//
//	mode (1) | hello | frame...
//	hello:     from (8) | to (8) | number (8) | length (1) | cluster
//	frame:     length (4) | message
//
// An empty frame is a keepalive. The other node only sends zero bytes as keepalives.
const (
	modePlain = 1
	modeTLS   = 2

	endOfStream = math.MaxUint32 // in place of a length
)

var errMalformed = errors.New("malformed stream")

type hello struct {
	from, to uint64 // gossip writer IDs
	number   uint64 // grows with each connection that the sender opens
	cluster  string
}

func (h hello) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, h.from)
	b = binary.BigEndian.AppendUint64(b, h.to)
	b = binary.BigEndian.AppendUint64(b, h.number)
	b = append(b, byte(len(h.cluster)))
	return append(b, h.cluster...)
}

func readHello(r io.Reader) (hello, error) {
	var head [25]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return hello{}, err
	}
	cluster := make([]byte, head[24])
	if _, err := io.ReadFull(r, cluster); err != nil {
		return hello{}, err
	}
	return hello{
		from:    binary.BigEndian.Uint64(head[0:]),
		to:      binary.BigEndian.Uint64(head[8:]),
		number:  binary.BigEndian.Uint64(head[16:]),
		cluster: string(cluster),
	}, nil
}

func writeLength(w *bufio.Writer, n uint32) {
	_, _ = w.Write(binary.BigEndian.AppendUint32(w.AvailableBuffer(), n))
}

func writeFrame(w *bufio.Writer, msg []byte) {
	writeLength(w, uint32(len(msg)))
	_, _ = w.Write(msg)
}

// readFrame returns the next message, which is empty for a keepalive. It returns io.EOF at the end
// of the stream.
func readFrame(r *bufio.Reader) ([]byte, error) {
	head, err := r.Peek(4)
	if err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(head)
	switch {
	case n == endOfStream:
		return nil, io.EOF
	case n > MaxMessage:
		return nil, errMalformed
	}
	_, _ = r.Discard(4)
	msg := make([]byte, n)
	_, err = io.ReadFull(r, msg)
	return msg, err
}
