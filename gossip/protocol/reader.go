package protocol

import "github.com/openclaw/edge/crdt/wire/varint"

// reader decodes the parts of a frame.
type reader struct{ varint.Reader }

// fixed reads a big-endian integer that is the given number of bytes long.
func (r *reader) fixed(bytes int) (v uint64) {
	for _, b := range r.Take(bytes) {
		v = v<<8 | uint64(b)
	}
	return v
}

func (r *reader) bytes(most int) []byte { return r.Take(r.CountUpTo(most)) }

// takeRest reads all remaining bytes. If there are none, the result is empty but not nil.
func (r *reader) takeRest() []byte { return r.Take(r.Len()) }
