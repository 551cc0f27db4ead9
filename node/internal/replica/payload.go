package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// A payload is batches of the collections, in the order of the changes:
//
//	┌────────┬─────────────┬───────┐
//	│ ID     │ len: varint │ batch │  and so on, to the end
//	│ 1 byte │             │       │
//	└────────┴─────────────┴───────┘

// batchHead is the most that stands before a batch, which is never empty.
const batchHead = 1 + binary.MaxVarintLen32

var errPayload = errors.New("replica: invalid payload")

// Pack appends a payload with the leading items of ids.
func (r *Replica) Pack(dst []byte, ids []uint32, max, version int) (payload []byte, covered int) {
	r.Together.Lock() // a bucket and its reservations are as of one moment
	defer r.Together.Unlock()
	begin := len(dst)
	for covered < len(ids) {
		kind := r.kindOf(ids[covered])
		first, size := r.firstItem(kind), r.Kinds[kind].size()
		r.run = r.run[:0]
		for _, id := range ids[covered:min(len(ids), covered+longestRun(max))] {
			if id < first || uint64(id-first) >= size {
				break
			}
			r.run = append(r.run, id-first)
		}
		if !r.Kinds[kind].sharedWith(version) {
			covered += len(r.run)
			continue
		}
		n := 0
		r.batch, n = r.packRun(kind, max-(len(dst)-begin)-batchHead, version)
		if len(dst) > begin && len(dst)-begin+batchHead+len(r.batch) > max {
			break // one item alone is larger than what was left
		}
		if len(r.batch) > 0 {
			dst = binary.AppendUvarint(append(dst, r.wireID(kind)), uint64(len(r.batch)))
			dst = append(dst, r.batch...)
		}
		if covered += n; n < len(r.run) {
			break
		}
	}
	return dst, covered
}

// longestRun is how many items are offered to a collection at a time: more than usually fit into room bytes. Offering the whole queue for each
// packet would take quadratic time.
func longestRun(room int) int { return 16 + max(0, room)/8 }

// Versioned is a Collection with items that only some versions can read.
type Versioned interface {
	// PackFor is Pack for a peer of a gossip.Version. Items that the peer cannot read take no room.
	PackFor(dst []byte, ids []uint32, max, version int) ([]byte, int)
}

// packRun packs the leading items of r.run into r.batch.
func (r *Replica) packRun(kind, max, version int) ([]byte, int) {
	c := r.Kinds[kind].Collection
	if v, ok := c.(Versioned); ok {
		return v.PackFor(r.batch[:0], r.run, max, version)
	}
	return c.Pack(r.batch[:0], r.run, max)
}

// Beyond tells whether there are kinds that a node of this version does not know.
func (r *Replica) Beyond(version int) bool {
	return slices.ContainsFunc(r.Kinds, func(k Kind) bool { return k.Since > version })
}

// Unpack joins a payload, and appends the items that it changed. What a later version says of kinds that are not known here is
// skipped. An error spoils its own batch only.
func (r *Replica) Unpack(payload []byte, ids []uint32) (_ []uint32, err error) {
	if r.Unpacking != nil {
		r.Unpacking.RLock()
		defer r.Unpacking.RUnlock()
	}
	for len(payload) > 0 {
		wireID, rest := payload[0], payload[1:]
		n, size := binary.Uvarint(rest)
		if size <= 0 || n == 0 || n > uint64(len(rest)-size) || size != len(binary.AppendUvarint(nil, n)) {
			return ids, errors.Join(err, fmt.Errorf("%w: %d bytes starting at kind %d", errPayload, len(rest), wireID))
		}
		batch := rest[size:][:n]
		payload = rest[size:][n:]
		if kind := r.position(wireID); kind >= 0 {
			first := r.firstItem(kind)
			err = errors.Join(err, r.Kinds[kind].Join(batch, func(id uint32) { ids = append(ids, first+id) }))
		}
	}
	return ids, err
}
