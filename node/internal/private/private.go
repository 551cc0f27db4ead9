// Package private gives internal packages, mainly the log of strict limits, access to the packages limiter and reserve. Those can be imported by users, so any name that
// they exported for this purpose would have to be kept forever. Each sets its variables when it is initialized.
package private

import (
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/denials"
	"github.com/openclaw/edge/node/internal/store"
)

var (
	// Store returns the buckets of a *limiter.Limiter.
	Store func(limiter any) *store.Store
	// Denials returns the denial log of a *limiter.Limiter.
	Denials func(limiter any) *denials.Table
	// LimiterOn returns a *limiter.Limiter with the limits and clocks of another one, which works on other buckets and reservations.
	LimiterOn func(limiter any, s *store.Store, freedBy func(*store.Limit, string, int64) (time.Time, bool)) any
	// StateOf returns the strict state of a *reserve.Reservations and its limiter.
	StateOf func(reservations any) State
)

// OpRenew is the limiter.OpKind of a renewal. The operation has the ID and the TTL, and each ask has the usage of one limit as its Cost.
const OpRenew = 7

// Effects is some buckets and records, each in the format that gossip uses.
type Effects struct{ Buckets, Records []byte }

// IsEmpty reports whether there is nothing to merge.
func (e Effects) IsEmpty() bool { return len(e.Buckets)+len(e.Records) == 0 }

// State is a node's buckets and records. It is safe for concurrent use.
type State interface {
	// Apply merges committed effects in one step, and returns an error unless it has kept all of them. With spread, the node gossips them.
	Apply(e Effects, made time.Time, spread bool) error
	// Owed returns up to so many records that wait for the leader to change a bucket.
	Owed(most int) []reservations.ID
	// NextHorizon returns the time up to which records could be forgotten now, and whether any record waits for that.
	NextHorizon() (at int64, isDue bool)
	// NewDraft returns an empty working copy.
	NewDraft() Draft
}

// Draft is the leader's working copy. It reads through to the State, and keeps its own changes. It is for one goroutine at a time.
type Draft interface {
	// Edit calls change with a *reserve.Reservations whose Takes is the limiter of the working copy. It returns all items that were used, and
	// whether a record has changed. The records of the State are locked meanwhile. Numbers must ascend.
	Edit(number uint64, change func(reservations any)) (e Effects, changed bool)
	// Release forgets the effects of the edits up to a number, which have been applied.
	Release(number uint64)
}
