// Package store holds all buckets of a node. A bucket belongs to a series: one limit in one window,
// or on one refill clock. A config edit or a new window only changes which series are active. The
// buckets of an inactive series are set aside: kept for a while, in case the edit is reverted.
//
// Other packages access a bucket between Open and Close, or through Each, TryTake and OpenAll. Open
// applies erasures and expired overrides, and looks up the customer's capacity and rate. Close
// checks whether the bucket has changed, and if so marks it for gossip and the next snapshot.
package store

import (
	"encoding/json"
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/limit"
)

// Limit selects a series, and has the capacity and rate that apply to its buckets.
type Limit = limit.Limit

// Config configures a Store. Most fields are documented in limiter.Config.
type Config struct {
	Node                           string
	Writer                         crdt.Writer
	Lease, MaxExtrapolation, Quiet time.Duration
	Dropped                        *dropped.Recorder
	View                           func() *gossip.View
	Previous                       func() (last, before *crdt.Set)
	UsesBackup                     func(*Limit) bool // whether an empty bucket is served from its backup bucket now

	*limit.Registry // provides the clocks and the customers. New sets its SeriesOf and NewSlots
}

// Store is safe for concurrent use, except that calls of Activate and Roll must not overlap.
type Store struct {
	*table
	draft *Draft // nil: changes go to the table
}

// table is what a Store shares with its drafts.
type table struct {
	shards [Shards]shard // first, so that each begins a cache line
	seed   maphash.Seed
	fixed  uint64        // replaces seed unless it is 0; see FixHash
	serial atomic.Uint32 // the serial of the slots that this node opens now; see retireSlot
	force  atomic.Pointer[limit.InForce]
	active atomic.Pointer[holders]
	cfg    Config
	urgent chan struct{} // see NoteUse

	hasUnmarkedLoss atomic.Bool // see NoteLoss
	hasDiscarded    atomic.Bool // see MayLackTokenBuckets

	resumedAt map[uint32]crdt.Instant // by series, the reading at the last RefillDowntime; owned by the node's tick
	upAt      map[uint32]crdt.Instant // by series, the reading at the end of the downtime, if that was added before Begin; read-only after Begin

	catalog     catalog
	reach       reach
	meter       meter
	editing     sync.Mutex                      // held during an edit, which a sweep must not see half done
	restart     atomic.Pointer[edit]            // see previousRun
	earlier     atomic.Pointer[crdt.Set]        // see noteEarlier
	steps       atomic.Pointer[json.RawMessage] // see RestoreSteps
	ahead       sync.Map                        // a set of aheadMark; see rewind
	caughtUp    atomic.Bool
	unsaved     [families]atomic.Uint64 // the segments with a change that is no longer on a dirty list
	whole       [families]atomic.Uint64 // those with a change that no delta can express
	changes     [Shards][families]changes
	hasCells    atomic.Bool     // a sliding window's bucket has been in this run's memory or snapshots
	isRestoring atomic.Bool     // Collection.Restore is merging a batch
	aside       [2]atomic.Int64 // how many buckets are set aside: [0] token buckets and lockouts, [1] quotas

	isReserved func(limit, key string) bool // see SetReserved

	invalid, noMemory atomic.Uint64 // how many buckets from peers and stores were dropped for each reason
}

// New returns a Store without limits or buckets.
func New(cfg Config) *Store {
	s := &Store{table: &table{
		cfg: cfg, urgent: make(chan struct{}, 1), seed: maphash.MakeSeed(),
		catalog: catalog{byID: map[uint32]*series{}, byWindow: map[window][]*series{}},
	}}
	cfg.NewSlots, cfg.SeriesOf = func() { s.serial.Add(1) }, s.seriesOf
	s.serial.Store(1)
	s.publish(holdersOf(new(limit.InForce)))
	for i := range s.shards {
		s.shards[i] = shard{index: make([]uint64, 16), segments: new([]uint8), next: 1, number: uint32(i)}
	}
	return s
}

// InForce returns the active limits.
func (s *Store) InForce() *limit.InForce { return s.force.Load() }

// CaughtUp reports whether the node has received the data of its peers and stores after its start,
// which Begin records.
func (s *Store) CaughtUp() bool { return s.caughtUp.Load() }

func (s *Store) now() time.Time { return s.cfg.Time.Now() }
