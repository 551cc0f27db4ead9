package statecopy

import (
	"math"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/strict/codec"
)

// Each message has its fields in order, as package codec writes them.

// state is a batch of buckets and a batch of records.
type state struct{ buckets, reservations []byte }

func (st state) appendTo(w codec.Writer) codec.Writer {
	return w.Bytes(st.buckets).Bytes(st.reservations)
}

func readState(r *codec.Reader) state { return state{r.Bytes(), r.Bytes()} }

// copyPage is the request for a page of a copy, and the response. The cursor of the first request
// and of the last response is 0.
type copyPage struct {
	part, cursor uint64 // parts below copyParts are buckets, and the last is reservations
	state        state
}

func (p *copyPage) encode() []byte { return p.state.appendTo(codec.Writer{}.Uint(p.part, p.cursor)) }

func decodeCopyPage(b []byte) (copyPage, error) {
	r := codec.NewReader(b)
	p := copyPage{r.UpTo(copyParts), r.UpTo(math.MaxUint32), readState(r)}
	return p, r.Err()
}

// overview is the response to peerapi.MethodCopySummary, the first call of a copy.
type overview struct {
	summary summary
	horizon uint64 // see node/internal/reserve/horizon.go
	clock   crdt.Instant
}

func (o *overview) encode() []byte {
	var w codec.Writer
	for _, part := range o.summary {
		w = w.Uint(part.count, part.sum)
	}
	return w.Uint(o.horizon).Int(int64(o.clock))
}

func decodeOverview(b []byte) (o overview, err error) {
	r := codec.NewReader(b)
	for i := range o.summary {
		o.summary[i].count, o.summary[i].sum = r.Uint(), r.Uint()
	}
	o.horizon = r.Uint()
	o.clock = crdt.Instant(r.Int())
	return o, r.Err()
}

// comparison is the request of peerapi.MethodCopyDifferences. It asks for the items of one part
// that are in ranges whose checksums differ from the sender's.
type comparison struct {
	part   uint64
	cursor uint64   // the lowest name to send
	size   uint64   // the maximum size of the response in bytes, unless its only item is larger
	sums   []uint64 // the sender's checksum of each range
}

func (c *comparison) encode() []byte {
	return codec.Writer{}.Uint(c.part, c.cursor, c.size).Sums(c.sums)
}

func decodeComparison(b []byte) (comparison, error) {
	r := codec.NewReader(b)
	c := comparison{r.UpTo(copyParts - 1), r.Uint(), r.UpTo(pageSize), r.Sums()}
	return c, r.Err()
}

// differences is the response to a comparison. It ends with a retired field, an empty state, which
// 270fc67 requires.
type differences struct {
	cursor uint64 // for the next request; 0: there is no more
	state  state
}

func (d *differences) encode() []byte {
	return state{}.appendTo(d.state.appendTo(codec.Writer{}.Uint(d.cursor)))
}

func decodeDifferences(b []byte) (differences, error) {
	r := codec.NewReader(b)
	d := differences{r.Uint(), readState(r)}
	return d, r.Err()
}

// topUpPage is the request for a page of top-ups, and the response. The cursor of the first request
// and of the last response is 0.
type topUpPage struct {
	cursor uint32
	batch  []byte
}

func (p *topUpPage) encode() []byte { return codec.Writer{}.Uint(uint64(p.cursor)).Bytes(p.batch) }

func decodeTopUpPage(b []byte) (topUpPage, error) {
	r := codec.NewReader(b)
	p := topUpPage{uint32(r.UpTo(math.MaxUint32)), r.Bytes()}
	if len(p.batch) > durable.MaxBatch {
		r.Fail()
	}
	return p, r.Err()
}
