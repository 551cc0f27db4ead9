package crdt

import (
	"time"

	"github.com/openclaw/edge/crdt/wire"
)

// MaxSubject is the longest subject of a rating, in bytes.
//
// Deprecated: Use MaxSubject of package crdt/ratings.
const MaxSubject = 255

// ReservationKept is how long a reservation is remembered after its deadline.
//
// Deprecated: Use Kept of package crdt/reservations.
const ReservationKept = 5 * time.Minute

// ErrBatch is wrapped by the error for an invalid batch.
//
// Deprecated: Use [wire.ErrBatch], which is the same error.
var ErrBatch = wire.ErrBatch

// Components are one node's contributions to the refill clocks, one for each Policy.
//
// Deprecated: Use [Readings].
type Components = Readings

// Clock is a grow-only counter for each Policy, with one component per node.
//
// Deprecated: Use [Readings]. Nodes no longer keep a component per node.
type Clock map[string]Components

// Sum returns the reading for policy p.
func (c Clock) Sum(p Policy) (sum Instant) {
	for _, v := range c {
		sum += v[p]
	}
	return sum
}

// Join raises the components of node to v where v is higher, and reports whether any grew.
func (c Clock) Join(node string, v Components) (grew bool) {
	before := c[node]
	v.Join(before)
	c[node] = v
	return v != before
}

// Append appends the batch to dst, and keeps it in the Packer.
//
// Deprecated: Use [Packer.Take], which also begins a new batch.
func (p *Packer) Append(dst []byte) []byte {
	clone := *p // Take truncates the clone's slices, but does not write to them
	return clone.Take(dst)
}

// Len returns the size of the batch in bytes.
//
// Deprecated: Use the length of the result of [Packer.Take]. Len encodes the batch.
func (p *Packer) Len() int { return len(p.Append(nil)) }

// Entries returns the number of entries in the batch, including the set of limits.
//
// Deprecated: Count the calls of [Packer.Add] that return true. [Packer.Take] appends nothing for
// an empty batch.
func (p *Packer) Entries() int { return p.batch.Entries() }

// ForgetErasure removes the records of NoteErasure and NoteRetry from a bucket that moves to
// another refill clock.
//
// Deprecated: Use [Bucket.Rebase].
func (b *Bucket) ForgetErasure() { b.removeNotes(erasureClock, retryClock) }

// RebaseSteps converts the expiry of the lockout count to another refill clock. The parameters from
// and to are simultaneous readings of the old and the new clock.
//
// Deprecated: Use [Bucket.Rebase].
func (b *Bucket) RebaseSteps(from, to Instant) { b.shiftNotes(to-from, stepClock) }
