// Package private gives internal packages, mainly the log of strict limits, access to the internals
// of packages limiter, rating and reserve. Users can import those packages, so any name that they
// exported for this purpose would have to be kept forever. Instead, each sets its hooks in an init
// function.
package private

import (
	"net/netip"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/rejections"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
	"github.com/openclaw/edge/node/internal/limiter/denials"
	"github.com/openclaw/edge/node/internal/replica/delta"
	"github.com/openclaw/edge/node/internal/store"
)

var (
	// Of returns the internals of a *limiter.Limiter. It does not allocate.
	Of func(limiter any) Limiter
	// CollectionOf returns what a *limiter.Buckets embeds.
	CollectionOf func(buckets any) *store.Collection
	// DeltasOf returns the part of a *rating.Pages that saves only what has changed.
	DeltasOf func(pages any) delta.Collection
	// StateOf returns the strict state of a *reserve.Reservations and its limiter.
	StateOf func(reservations any) State
	// RecordsOf returns a new view of a *reserve.Reservations for the snapshots of one run. lag is
	// the longest time from the change of a record until a store shows it to every reader, or 0 for
	// stores that show their values in the order of the writes.
	RecordsOf func(reservations any, lag time.Duration) Records
)

// Records is the reservations that snapshots store with their buckets.
type Records interface {
	store.Records
	// Replay merges a batch of records from the journal, before the stores are read. Those may show
	// that a record is obsolete, as they do for one from a snapshot.
	Replay(batch []byte, made time.Time, clock crdt.Readings) error
	// EndRestore must be called once, after the stores have been read at startup.
	EndRestore()
}

// Limiter is the internal API of a *limiter.Limiter. That is also the type of the results declared
// as any, which this package cannot import.
type Limiter interface {
	// Store returns the buckets.
	Store() *store.Store
	// Denials returns the denial log.
	Denials() *denials.Table
	// Rejections returns the monitor of misconfigured callers.
	Rejections() *rejections.Monitor
	// StartGate returns the gate at which calls wait for the node's start.
	StartGate() *startup.Gate
	// SetProxies sets the trusted proxies, which Count leaves out. It must be called before the
	// limiter is used.
	SetProxies(proxies []netip.Prefix)
	// TimeOfDay returns the cluster's agreed time, by which windows end.
	TimeOfDay() time.Time
	// PreciseTime is like TimeOfDay, but reads the system clock instead of returning the time of
	// the last tick.
	PreciseTime() time.Time
	// ResumeShares lets a node that was away only briefly spend what its previous run could. The
	// map is from limit.ShareOf, and must not change.
	ResumeShares(shares map[string]float64)

	// Charge adds tokens to a key's usage, like limiter.Limiter.AdjustAt. It also reports whether
	// the charge went to an overflow bucket, and if so, how many tokens fit there.
	Charge(l *store.Limit, key string, tokens int64) (fitted int64, overflowed bool)
	// HasUsage reports whether any bucket was used, even if it has been reset since. A denied take
	// uses none.
	HasUsage() bool
	// CheckNoAllowance returns an error if a reset of l would return a new top-up for a key.
	CheckNoAllowance(l *store.Limit, key string) error

	// Count counts one request in a limit with count_when, unless the key is exempt, a trusted
	// proxy or banned. It reports whether it did. The cause is logged if that starts a ban.
	Count(l *store.Limit, key string, cause denials.Cause) bool
	// ChargeBan charges a limit with count_when. The request is logged if that starts a ban.
	ChargeBan(l *store.Limit, key string, tokens int64, request denials.Request)
	// EachBan visits the keys that are banned or locked out by one of the limits.
	EachBan(limits []*store.Limit, visit func(*store.Limit, api.Ban))

	// WithStore returns a limiter that shares the limits and clocks of this one, but uses the
	// buckets in s, and freedBy to look up reservations.
	WithStore(s *store.Store, freedBy func(*store.Limit, string, int64) (time.Time, bool)) any
	// UseEstimates gives the limiter the estimates in its spending chains, before its first use. It
	// returns a view for callers that have locked them.
	UseEstimates(e Estimates) (locked any)
	// WithoutEstimates returns how much of a bucket's excess over its capacity is a debt.
	WithoutEstimates(l *store.Limit, key string, excess crdt.Milli) crdt.Milli
}

// Estimates tells a limiter what open reservations hold in the quotas of spending chains. While it
// is locked, no reservation changes a bucket.
type Estimates interface {
	sync.Locker
	// MayHold reports whether a key has estimates in the chain that starts at first, and that chain
	// is split by confirmed usage. It needs no lock.
	MayHold(first *store.Limit, key string) bool
	// MayPassOn reports whether a key has estimates in the quota l that later quotas pay for if
	// they no longer fit. It needs no lock.
	MayPassOn(l *store.Limit, key string) bool
	// Held returns the estimates in one quota. The caller holds the lock.
	Held(l *store.Limit, key string) crdt.Milli
	// Reserved returns the estimates of the open reservations on a bucket, and Keys the keys that
	// may have some. Neither needs the lock.
	Reserved(l *store.Limit, key string) crdt.Milli
	Keys(l *store.Limit) []string
}

// OpRenew is the limiter.OpKind of a renewal. The operation holds the reservation's ID and TTL, and
// the Cost of each ask is the usage of one limit.
const OpRenew = 7

// Effects holds the buckets and reservation records that an edit has produced, encoded in the
// gossip format.
type Effects struct{ Buckets, Records []byte }

// IsEmpty reports whether there is nothing to merge.
func (e Effects) IsEmpty() bool { return len(e.Buckets)+len(e.Records) == 0 }

// State is a node's buckets and records. It is safe for concurrent use.
type State interface {
	// Apply merges committed effects in one step, and returns an error unless it has stored all of
	// them. If the parameter spread is set, the node also gossips them.
	Apply(e Effects, made time.Time, spread bool) error
	// Owed returns the IDs of the records that are waiting for the leader to apply them to a
	// bucket. The parameter most limits the length of the result.
	Owed(most int) []reservations.ID
	// NextHorizon returns the Unix time in seconds up to which ended records could now be
	// forgotten, and whether any record is kept only because the horizon has not advanced yet. The
	// horizon is the time, set by the leader through the log, before which nodes may forget records.
	NextHorizon() (at int64, isDue bool)
	// NewDraft returns an empty working copy.
	NewDraft() Draft
}

// Draft is the leader's working copy. Reads fall through to the State, and changes stay in the
// Draft. It is not safe for concurrent use.
type Draft interface {
	// Edit calls the function change with a *reserve.Reservations whose field Takes is the working
	// copy's limiter. It returns all buckets and records that the function has used, and whether a
	// record has changed. The State's records are locked during the call. The parameter number must
	// increase with each call.
	Edit(number uint64, change func(reservations any)) (e Effects, changed bool)
	// Release discards the effects of the edits up to number, once they have been applied to the State.
	Release(number uint64)
}
