package ledger

import (
	"bytes"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
)

// MaxGrantID is the length of the longest id of a grant, in bytes.
const MaxGrantID = 255

// GrantName identifies a grant.
type GrantName struct {
	Limit, Key string // of the bucket
	ID         string // the caller's idempotency key
}

// Grant is a top-up: it adds to the capacity of one quota for one key, in one window. It is stored apart from the usage, so refunds and
// evictions do not affect it.
//
// Copies differ if a top-up was retried on both sides of a partition, or revoked. It then belongs to the earlier window, where it may have
// been spent already. Each other field merges by its maximum.
type Grant struct {
	GrantName
	Owners  []Who // the parts of the key, for erasures
	Amount  crdt.Milli
	Window  uint32 // the first generation of its window, see crdt.Generation
	At      crdt.Stamp
	Until   int64 // Unix second after which it is neither spent, reported nor retried
	Revoked bool
}

// Counts returns what the grant adds to the capacity.
func (g *Grant) Counts() crdt.Milli {
	if g.Revoked {
		return 0
	}
	return g.Amount
}

// Merge adds what another copy knows, and tells whether that changed g.
func (g *Grant) Merge(o *Grant) (changed bool) {
	changed = o.Amount > g.Amount || o.Window < g.Window || o.At > g.At || o.Until > g.Until || o.Revoked && !g.Revoked
	g.Amount, g.Window, g.At, g.Until = max(g.Amount, o.Amount), min(g.Window, o.Window), max(g.At, o.At), max(g.Until, o.Until)
	g.Revoked = g.Revoked || o.Revoked
	if slices.CompareFunc(o.Owners, g.Owners, func(a, b Who) int { return bytes.Compare(a[:], b[:]) }) > 0 {
		g.Owners, changed = o.Owners, true
	}
	return changed
}

// Erasure is the tombstone of an erased customer. Whatever was written or used up to At is discarded wherever it turns up.
type Erasure struct {
	Who    Who
	At     crdt.Stamp
	Clock  crdt.Readings // the refill clock shortly before At, as buckets have no time of day
	Steady crdt.Instant  // the clock of strict limits at that time; 0: an older release wrote or relayed the tombstone
}

// ErasureFor returns the erasure as it applies to a bucket. One that records its reading of the quorum clock was in use after the erasure, when its limit
// was not strict. The strict clock may have been ahead then, and must not cover it.
func ErasureFor(e Erasure, b *crdt.Bucket) Erasure {
	const ms = crdt.Instant(time.Millisecond)
	if e.Steady > 0 && b.ErasedBefore() > 0 && b.ErasedBefore()/ms == e.Clock[crdt.Quorum]/ms {
		e.Steady = 0
	}
	return e
}

// Merge adds what another tombstone knows, and tells whether that changed e. It keeps Who.
func (e *Erasure) Merge(o *Erasure) (changed bool) {
	was := *e
	e.At, e.Steady = max(e.At, o.At), max(e.Steady, o.Steady)
	e.Clock.Join(o.Clock)
	return *e != was
}
