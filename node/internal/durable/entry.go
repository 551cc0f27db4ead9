package durable

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/openclaw/edge/crdt"
)

// entry is the unit that is journaled and sent to peers. A write of up to maxEntry bytes is one
// entry, so a crash keeps all of it or nothing. Integers are big endian.
//
//	┌────────┬──────────────────┬──────────────────────┬─ for each batch ─────────────┐
//	│ format │ Unix time ms (8) │ refill clock (3 × 8) │ kind (1) │ length (4) │ data │
//	└────────┴──────────────────┴──────────────────────┴──────────┴────────────┴──────┘
type entry struct {
	at      time.Time
	clock   crdt.Readings
	batches []Batch
}

const (
	entryFormat = 1
	entryHeader = 1 + 8 + 8*crdt.Policies
	batchHeader = 1 + 4
	maxEntry    = entryHeader + 2*(batchHeader+MaxBatch)
)

var errEntry = errors.New("durable: malformed entry")

// encode returns as many entries as the batches need, in their order.
func (e entry) encode() (entries [][]byte) {
	for _, batch := range e.batches {
		if len(entries) == 0 || len(entries[len(entries)-1])+batchHeader+len(batch.Data) > maxEntry {
			b := binary.BigEndian.AppendUint64([]byte{entryFormat}, uint64(e.at.UnixMilli()))
			for _, reading := range e.clock {
				b = binary.BigEndian.AppendUint64(b, uint64(reading))
			}
			entries = append(entries, b)
		}
		last := &entries[len(entries)-1]
		*last = append(binary.BigEndian.AppendUint32(append(*last, batch.Kind), uint32(len(batch.Data))), batch.Data...)
	}
	return entries
}

// decodeEntry returns an entry whose batches point into b.
func decodeEntry(b []byte) (e entry, err error) {
	if len(b) <= entryHeader || len(b) > maxEntry || b[0] != entryFormat {
		return e, errEntry
	}
	e.at = time.UnixMilli(int64(binary.BigEndian.Uint64(b[1:])))
	for p := range e.clock {
		e.clock[p] = crdt.Instant(binary.BigEndian.Uint64(b[9+8*p:]))
	}
	for b = b[entryHeader:]; len(b) > 0; {
		if len(b) < batchHeader {
			return e, errEntry
		}
		size := binary.BigEndian.Uint32(b[1:])
		if size > MaxBatch || int(size) > len(b)-batchHeader {
			return e, errEntry
		}
		e.batches = append(e.batches, Batch{Kind: b[0], Data: b[batchHeader:][:size]})
		b = b[batchHeader+size:]
	}
	return e, nil
}
