package replica

import (
	"encoding/binary"
	"fmt"

	"github.com/openclaw/edge/crdt"
)

// The audit compares what two nodes hold, by sums over ranges of names. What changed lately is left out, as not every node
// has it yet. All is hashed as it will be at one reading of the refill clock, so that it does not matter when a bucket
// was last refilled.

// AuditPoint is a reading that no node is beyond.
func (r *Replica) AuditPoint(dst []byte) []byte {
	for _, now := range r.Refill.Readings() {
		dst = binary.BigEndian.AppendUint64(dst, uint64(now)+uint64(r.Refill.MaxExtrapolation))
	}
	return dst
}

func decodePoint(b []byte) (c crdt.Readings, err error) {
	if len(b) != 8*crdt.Policies {
		return c, fmt.Errorf("replica: invalid anti-entropy point (%d bytes)", len(b))
	}
	for p := range c {
		c[p] = crdt.Instant(binary.BigEndian.Uint64(b[8*p:]))
	}
	return c, nil
}

// AuditItems passes on the Sums of all collections that a peer of this version knows. Package gossip compares them one by one.
func (r *Replica) AuditItems(point []byte, version int, each func(id uint32, name, state uint64)) error {
	at, err := decodePoint(point)
	if err != nil {
		return err
	}
	for kind, c := range r.Kinds {
		if !c.sharedWith(version) {
			continue
		}
		first := r.firstItem(kind)
		c.Sums(at, func(id uint32, name, state uint64) { each(first+id, name, state) })
	}
	return nil
}
