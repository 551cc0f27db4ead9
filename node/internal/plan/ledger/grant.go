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
	Limit, Key string // identify the bucket
	ID         string // the caller's idempotency key
}

// Grant is a top-up: it adds to the capacity of one quota for one key, in one window. It is stored
// apart from the usage, so refunds and evictions do not affect it.
//
// Two copies of a grant differ if the top-up was revoked, or was retried on both sides of a
// partition. The merged grant belongs to the earlier window, where it may have been spent already.
// Every other field takes the maximum of the two.
type Grant struct {
	GrantName
	Owners  []Who  // the customers that make up the key; erasing any of them discards the grant
	Source  Source // where requests carried the limit's key when the grant was made; see Erasure.Sources
	Amount  crdt.Milli
	Window  uint32 // identifies the quota window that the grant is for; see crdt.Generation
	At      crdt.Stamp
	Until   int64 // Unix time in seconds after which the grant is no longer needed for spending, reports or retries
	Revoked bool
}

// Counts returns what the grant adds to the capacity.
func (g *Grant) Counts() crdt.Milli {
	if g.Revoked {
		return 0
	}
	return g.Amount
}

// Merge merges o, another copy of the same grant, into g, and reports whether g changed.
func (g *Grant) Merge(o *Grant) (changed bool) {
	raises := o.Amount > g.Amount || o.At > g.At || o.Until > g.Until
	revokes := o.Revoked && !g.Revoked
	changed = raises || revokes || o.Window < g.Window
	g.Amount = max(g.Amount, o.Amount)
	g.Window = min(g.Window, o.Window)
	g.At = max(g.At, o.At)
	g.Until = max(g.Until, o.Until)
	g.Revoked = g.Revoked || o.Revoked
	if slices.CompareFunc(o.Owners, g.Owners, func(a, b Who) int { return bytes.Compare(a[:], b[:]) }) > 0 {
		g.Owners, changed = o.Owners, true
	}
	if o.Source > g.Source {
		g.Source, changed = o.Source, true
	}
	return changed
}

// Erasure is the tombstone of an erased customer. Every node discards the customer's writes and
// usage up to At, even if they arrive later.
type Erasure struct {
	Who    Who
	At     crdt.Stamp
	Clock  crdt.Readings // the refill clock shortly before At; needed because buckets do not store wall-clock times
	Steady crdt.Instant  // the clock of strict limits at that time; 0: an older release wrote or relayed the tombstone

	// Sources identifies the limits that counted by the customer's key name, such as org, at the
	// time of the erasure. It decides about data that a limit stored under another key name. If the
	// key was only renamed before the erasure, its Source is in the set, and the data is the
	// customer's. If the key came from elsewhere in the request, or was renamed later, its Source
	// is not in the set.
	Sources Sources
}

// ErasureFor returns e adjusted for one bucket. If the bucket already records this erasure by its
// time on the refill clock (e.Clock), then the bucket was used after the erasure, while its limit
// was not strict. The clock of strict limits may have been ahead of the refill clock, so comparing
// with e.Steady could erase that newer usage too. In that case, ErasureFor sets Steady to 0.
func ErasureFor(e Erasure, b *crdt.Bucket) Erasure {
	const ms = crdt.Instant(time.Millisecond)
	if e.Steady > 0 && b.ErasedBefore() > 0 && b.ErasedBefore()/ms == e.Clock[crdt.Quorum]/ms {
		e.Steady = 0
	}
	return e
}

// Merge merges another tombstone into e, and reports whether e changed. It does not change e.Who.
func (e *Erasure) Merge(o *Erasure) (changed bool) {
	was := *e
	e.At, e.Steady = max(e.At, o.At), max(e.Steady, o.Steady)
	e.Clock.Join(o.Clock)
	e.Sources.join(o.Sources)
	return *e != was
}
