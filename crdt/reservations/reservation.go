// Package reservations defines the replicated record of a reservation: an estimate of what a
// request will cost, and what it has really cost.
package reservations

import (
	"cmp"
	"encoding/binary"
	"math"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/wire"
)

// ID identifies a reservation, and encodes when it was made and when it expires. Integers are big
// endian:
//
//	┌───────────┬─────────────┬──────────────┬─────────────┬──────────┐
//	│ random 12 │ hash 2      │ term 2       │ deadline 4  │ check 4  │
//	│           │ of the next │ s, from when │ Unix s      │          │
//	│           │ two         │ it was made  │             │          │
//	└───────────┴─────────────┴──────────────┴─────────────┴──────────┘
//
// The term is the number of seconds from creation to deadline, and the hash covers the term and the
// deadline. In the IDs of the first release, the first 16 bytes are random, so only a matching hash
// shows that the term is valid. The check is a checksum that package reserve fills in and verifies.
type ID [24]byte

// NewID returns the ID of a reservation that is made at now and expires at deadline, both in Unix
// seconds. The check is left 0.
func NewID(random [12]byte, now, deadline int64) (id ID) {
	copy(id[:], random[:])
	binary.BigEndian.PutUint16(id[14:], uint16(min(deadline-now, math.MaxUint16)))
	binary.BigEndian.PutUint32(id[16:], uint32(deadline))
	binary.BigEndian.PutUint16(id[12:], id.termHash())
	return id
}

func (id *ID) termHash() uint16 { return uint16(xxhash.Sum64(id[14:20])) }

// Made returns when the reservation was made, in Unix seconds. known is false for an ID of the
// first release, which does not contain that time.
func (id *ID) Made() (at int64, known bool) {
	return id.Deadline() - int64(binary.BigEndian.Uint16(id[14:])), binary.BigEndian.Uint16(id[12:]) == id.termHash()
}

// Deadline returns the Unix second until which the estimate stays taken.
func (id *ID) Deadline() int64 { return int64(binary.BigEndian.Uint32(id[16:])) }

// Kept is how long after its deadline a reservation is remembered, so that a late settlement still
// counts.
const Kept = 5 * time.Minute

// Absent reports whether the deadline passed more than Kept before now, so that the reservation is
// treated as if it did not exist. Nodes do not merge such a reservation, or one that some nodes
// have forgotten would come back from the others.
func (id *ID) Absent(now int64) bool { return now > id.Deadline()+int64(Kept/time.Second) }

const (
	maxWriters = 64      // maximum number of slots in the account of one reservation
	maxMoved   = 1 << 50 // maximum number of tokens that one writer can take, or give back
)

// Reservation is an estimate that was taken from a bucket, and what was really used. Join merges
// two copies:
//
//   - Of two settlements, on two sides of a partition, the larger one counts, unless the other is
//     finalized.
//   - The estimate is known, or not yet: a settlement may arrive before it.
//   - The account is a PN-counter of tokens. Each writer has a slot: N is what it has taken from
//     the bucket for this reservation, P what it has given back. So Net is what the bucket has paid.
//
// A node that sees Net differ from Target charges or credits the difference to the bucket, and
// records that in the account. If several nodes do so at the same time, the merged account shows
// that they moved too much, and one of them moves the excess back. A single number that the
// responsible node writes would not be enough: during a partition, two nodes may both consider
// themselves responsible, and the change of one would be lost.
type Reservation struct {
	ID ID
	crdt.Estimate
	Request Request
	Void    bool   // another attempt of the request counts instead, or it was refunded
	Split   *Split // nil unless the request is divided among the quotas of a spending chain
	used    int64  // tokens used plus 1, or 0 if the reservation is not settled
	account crdt.PNCounter
}

// Known reports whether the estimate is known. If it is not, the record is a placeholder for a
// settlement that has arrived first.
func (r *Reservation) Known() bool { return r.Limit != "" }

// Settle records how many tokens were used, and reports whether the record has changed. It does
// nothing if the record was settled with more tokens, or is finalized.
func (r *Reservation) Settle(used int64) (changed bool) {
	if r.isFinalized() {
		return false
	}
	changed = used+1 > r.used
	r.used = max(r.used, used+1)
	return changed
}

// Used returns how many tokens were used, if that is known.
func (r *Reservation) Used() (tokens int64, settled bool) { return r.used - 1, r.used > 0 }

// Target returns the number of tokens that the bucket should have paid at now, in Unix seconds.
// That is the usage once the reservation is settled. Until then it is the estimate, or 0 after the
// deadline. It is 0 for a void record, and negative for a credit or a quota reset.
func (r *Reservation) Target(now int64) int64 {
	switch {
	case r.Apart || !r.Known():
		return r.Net()
	case r.Void:
		return 0
	case r.AwaitsSplit():
		return min(r.used-1, max(0, r.Net()))
	case r.Split != nil && r.Split.Version > 0:
		return r.Split.Of(r.Limit).Used
	case r.Request == Credit || r.Request == QuotaReset:
		return 1 - r.used
	case r.used > 0:
		return r.used - 1
	case now > r.ID.Deadline():
		return 0
	}
	return r.Cost
}

// Net returns what the bucket has paid, as far as this node knows.
func (r *Reservation) Net() int64 { return -r.account.Value() }

// Apply records that a writer has taken additional tokens from the bucket, or has given tokens back
// if the parameter more is negative. It returns false if the account has no room for the writer.
// The caller must not change the bucket in that case.
//
// The node that makes a reservation applies its estimate, even if that is 0.
func (r *Reservation) Apply(w crdt.Writer, more int64) bool {
	if more == 0 {
		r.markZero()
		return true
	}
	if !r.AppliedBy(w) && len(r.Account()) >= maxWriters {
		return false
	}
	r.account.Raise(crdt.SlotID{Writer: w}, max(0, -more), max(0, more))
	return true
}

// takenSlot is the slot of the account in which SetTakenAt records a time, as both P and N. Its
// writer ID is 0, which no node has.
var takenSlot = crdt.SlotID{}

// TakenAt returns a time in Unix milliseconds that orders the estimate among resets and config
// changes: a reset or change at or after this time happened after the estimate was taken. It is the
// start of the second in the ID, unless SetTakenAt has set a later time. For an ID of the first
// release, which has no such second, it is math.MaxInt64.
func (r *Reservation) TakenAt() int64 {
	if s, found := r.account.Slot(takenSlot); found {
		return s.P
	}
	if made, known := r.ID.Made(); known {
		return made * 1000
	}
	return math.MaxInt64
}

// SetTakenAt raises TakenAt of a reservation whose estimate was taken from a bucket. An earlier
// time has no effect.
func (r *Reservation) SetTakenAt(at int64) {
	at = min(at, maxMoved)
	if at > r.TakenAt() {
		s, _ := r.account.Slot(takenSlot)
		r.account.Raise(takenSlot, at-s.P, at-s.P)
	}
}

// AppliedBy reports whether the account has a slot for the writer, which for a node means that it
// has moved tokens for the reservation.
func (r *Reservation) AppliedBy(w crdt.Writer) bool {
	_, found := r.account.Slot(crdt.SlotID{Writer: w})
	return found
}

// Account returns the slots of the account. The slice is not a copy, and must not be changed.
func (r *Reservation) Account() []crdt.Slot { return r.account.Slots() }

// AddSlot adds a slot of another copy's Account.
func (r *Reservation) AddSlot(s crdt.Slot) { r.account.Raise(s.SlotID, s.P, s.N) }

// MoveInto stores the account's slots in the given slice, to save an allocation. See
// crdt.PNCounter.MoveInto.
func (r *Reservation) MoveInto(room []crdt.Slot) { r.account.MoveInto(room) }

// Join merges another copy of the reservation into r, and reports whether r has changed.
func (r *Reservation) Join(o *Reservation) (learnt bool) {
	used := joinedUsed(r, o)
	learnt = used != r.used || o.Request > r.Request || o.Void && !r.Void
	r.used = used
	r.Request = max(r.Request, o.Request)
	r.Void = r.Void || o.Void
	if !o.Known() {
		return learnt
	}
	if compare(&r.Estimate, &o.Estimate) < 0 {
		r.Estimate = o.Estimate
		learnt = true
	}
	grown, _ := r.account.Join(&o.account, maxWriters)
	r.readZero()
	return r.JoinSplit(o.Split) || learnt || grown
}

// compare orders estimates, so that all nodes keep the same one: the largest. The estimates of one
// ID differ only if two nodes have made the same renewal, or if the ID is forged.
func compare(e, o *crdt.Estimate) int {
	return cmp.Or(strings.Compare(e.Limit, o.Limit), strings.Compare(e.Key, o.Key), strings.Compare(e.Node, o.Node),
		cmp.Compare(wireCost(e), wireCost(o)), cmp.Compare(wire.Bit(e.Apart), wire.Bit(o.Apart)))
}
