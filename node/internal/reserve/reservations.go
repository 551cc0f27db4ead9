// Package reserve takes estimates from buckets, and replaces them by what was really used.
package reserve

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
)

// Reservations are estimates that were taken from buckets, to be replaced by what was really used (reserve.go). Peers
// get them in the same frames as the buckets (collection.go). Stores keep them with the buckets (stored.go).
//
//	Reserve ─▶ take the estimate ─┐                   ┌─ credit or charge the bucket
//	Settle ──▶ note what was used ┼▶ reservation ─▶ queue ─▶ review (apply.go)
//	peers, stores ─▶ join ────────┤                   └─ or leave it to the owner
//	its deadline has come ────────┘
//
// No reservation has a goroutine or a timer of its own: due lists them by the second in which something has to be done, and each tick of
// the refill clock looks at the seconds that have passed. A take does nothing for them.
type Reservations struct {
	Config
	held   atomic.Int64 // how many
	shares shares
	bounds bounds
	draft  *Draft // nil unless this is the table of a working copy

	locked *limiter.Limiter // replaces Takes for spending chains while mu is held

	mu       sync.Mutex              // guards what follows, and that bucket and account change as one; taken before a shard's lock, never held across I/O
	byHash   map[uint64]*reservation // those that are not frozen, by prefixOf, linked by attempt
	keyed    [budgets]int            // records of idempotency keys
	families map[family]*reservation // those whose limit is known, linked by sibling
	frozen   frozenRecords           // see freeze.go
	spare    []*reservation          // see retire
	checked  checkedID
	scratch  scratch
	places   []place  // 0 is not used
	free     []uint32 // places to reuse
	states   [reservationStates]int
	dirty    []uint32 // places that were changed here since the last drain

	due       map[int64][]uint32        // places, by the second in which something is to be done about them
	second    int64                     // all before it is done
	queue     []*reservation            // to be reviewed, each once
	unapplied map[*reservation]struct{} // the bucket has yet to be charged or credited
	seen      ownership                 // at the last review of all that is unapplied
	holds     int                       // above 0, credits wait: a snapshot is being packed
	cuts      []*Cut                    // of the backups that are being packed
	later     []*reservation
	aside     map[Part]*reservations.Reservation // from stores, see takesLate
	horizon   horizon
	unsaved   unsaved
	watched   map[bucketName]watch // see surplus.go
	awaiting  map[Part]struct{}    // see reviewLater

	caughtUpAt int64 // in Unix seconds; 0: this node is still starting

	undecidedAt int64 // Refill.Local when it last reached no leader

	limits        *limit.InForce // see noteLimits
	limitsBefore  *limit.InForce // nil: there was no edit
	limitsChanged int64          // when, in Unix seconds
	erased        int64          // the latest erasure covers nothing that was made after this Unix second; 0: there was none

	counts *counters
}

// counters is for the metrics.
type counters struct {
	reserved, refused, settled, repeated, contradicted, full atomic.Uint64 // requests
	renewed, keysIgnored                                     atomic.Uint64
	freed                                                    atomic.Uint64 // by this node: not settled in time
	early, noMemory                                          atomic.Uint64 // of peers and stores
}

// A reservation is in one state at a time.
type reservationState uint8

const (
	reservationOpen    reservationState = iota
	reservationSettled                  // what was used is known
	reservationFreed                    // past its deadline, and not settled
	reservationWaiting                  // only what was used is known
	reservationStates
)

// reservation is one item of gossip.
type reservation struct {
	reservations.Reservation
	share  *keyShare // that it is counted in; nil while the key is not known, and once it is finished
	open   hold      // that it has there
	place  uint32    // 0: gone or frozen
	state  reservationState
	queued bool
	linked bool // into its family
	fresh  bool // this node learned of it when it was made, so limit is the one that it was made on

	duplicate bool // see expireDuplicates

	family  family // if it is linked
	refunds limiter.Refunds
	slots   [2]crdt.Slot // memory for the usual account

	attempt *reservation   // the next one whose ID has the same start
	sibling *reservation   // the next one of its family
	limit   *limiter.Limit // as it was when this node learned of the reservation; nil: it was not in force

	prevUnsettled, nextUnsettled *reservation         // see listUnsettled
	summed                       [summedWindows]int64 // what it has added to keyShare.sums

	keptUntil int64 // though its end has come, in Unix seconds; see lateFor
	changed   int64 // Refill.Local at the last change
	linkedAt  int64 // Refill.Local when this node learned of its limit
}

// ownership is what decides which reservations of others this node owns.
type ownership struct {
	roster   uint64
	reach    refill.Members
	caughtUp bool
	time     bool         // quotas can be charged
	limits   crdt.Edition // a limit may be back

	coordinates, available bool // see limiter.Limiter.Coordinates
}

// Config is what reservations need to know.
type Config struct {
	Cluster, Node string
	Writer        crdt.Writer
	Takes         *limiter.Limiter
	Refill        *refill.Clock
	View          func() *gossip.View
	Settled       func() bool       // see caughtUp
	Wall          func() time.Time  // the clock that deadlines go by
	Precise       func() time.Time  // like Wall, but never as of an earlier tick; nil: Wall
	Quiet         time.Duration     // after a change every node has it
	Dropped       *dropped.Recorder // may be nil

	// Confirm calls ConfirmLack on another member; nil: members cannot be asked.
	Confirm func(ctx context.Context, member gossip.Member, id string) error

	// CountedAt returns the Amount and InFlight that a limit may have had in a Unix second, if they have changed since. It may be nil.
	CountedAt func(limit string, second int64) []crdt.Settings
	// WasCounted reports whether a limit counted an amount before a config change. It may be nil.
	WasCounted func(amount string) bool

	// IsSetAside tells whether a config change has set aside an estimate that was taken at a time in Unix milliseconds, for a quota in the window
	// with this start. EditedAt returns the time of the last change that may have. Both may be nil.
	IsSetAside func(limit string, at int64, start time.Time) bool
	EditedAt   func() int64

	// Journal writes records and their buckets to the journal of this node. It may be nil.
	Journal func([]Part)
	// Commit is like Journal, but fails unless a majority of the voters has them. It may be nil.
	Commit func([]Part) error
	// HasMajority reports whether Commit would succeed now. It must be set if Commit is.
	HasMajority func(context.Context) bool

	// WindowAt returns the first generation of the window in which a limit counted at such a time, or 0 if it was not a quota. It may be nil.
	WindowAt func(limit string, at int64) uint32

	// TookOver tells whether the window of such a time is a sibling of the one with this start, which means that it is another window that
	// started in the same minute, and whether config changes have merged their usage. It may be nil.
	TookOver func(limit string, at int64, start time.Time) (merged, sibling bool)
}

// New makes an empty table.
func New(cfg Config) *Reservations {
	r := &Reservations{
		Config: cfg, bounds: defaultBounds,
		byHash: map[uint64]*reservation{}, counts: new(counters),
		families: make(map[family]*reservation), shares: shares{of: map[string]*limitShares{}},
		due: make(map[int64][]uint32), unapplied: make(map[*reservation]struct{}), places: make([]place, 1),
	}
	if cfg.Takes != nil {
		r.locked = cfg.Takes.UseEstimates(estimates{r})
	}
	return r
}

// caughtUp tells whether this node knows what the cluster knew when it started. Before that, the bucket of a reservation may be missing.
func (r *Reservations) caughtUp() bool { return r.Settled() }

// local is a monotonic time.
func (r *Reservations) local() int64 { return r.Refill.Local.Load() }

// getOrCreate finds a record or makes an empty one. Caller holds mu, and has checked that there is room.
func (r *Reservations) getOrCreate(id reservations.ID, request reservations.Request, now int64) *reservation {
	rec := r.find(id)
	if rec != nil {
		return rec
	}
	if r.held.Load() == 0 {
		r.second = now
	}
	rec = r.newRecord()
	*rec = reservation{Reservation: reservations.Reservation{ID: id, Request: request}, state: reservationWaiting}
	rec.MoveInto(rec.slots[:])
	if now > rec.KeptUntil() {
		rec.keptUntil = now + lateFor
	}
	if n := len(r.free); n > 0 {
		rec.place = r.free[n-1]
		r.free = r.free[:n-1]
	} else {
		rec.place = uint32(len(r.places))
		r.places = append(r.places, place{})
	}
	r.places[rec.place] = place{rec: rec, keyed: request != reservations.Reserve}
	r.attach(rec)
	if request != reservations.Reserve {
		r.keyed[budgetOf(request)]++
	}
	r.states[rec.state]++
	r.held.Add(1)
	r.schedule(rec, now)
	return rec
}

// schedule puts a reservation under the next second in which time alone does something to it.
func (r *Reservations) schedule(rec *reservation, now int64) {
	at := rec.ID.Deadline() + 1
	if at <= now && !rec.isFinal() {
		at = rec.lastChance()
	}
	if at <= now {
		at = rec.rememberedUntil() + 1
	}
	at = max(at, r.second) // the wall clock was set back
	r.due[at] = append(r.due[at], rec.place)
}

// farBehind is when age looks for the next second with something to do, rather than at each: the wall clock
// was set forward, by years perhaps.
const farBehind = 3600

// age does what time alone does, to so many reservations at most.
func (r *Reservations) age(now int64, most int) {
	for most > 0 && r.second <= now {
		due, known := r.due[r.second]
		if !known && now-r.second > farBehind {
			r.second = now + 1
			for at := range r.due {
				r.second = min(r.second, at)
			}
			continue
		}
		n := min(most, len(due))
		most -= n
		for _, at := range due[:n] {
			rec := r.at(at)
			if rec == nil { // it was erased. If its place was reused, another record is looked at once more
				continue
			}
			if now > rec.rememberedUntil() {
				r.expire(rec, at)
				continue
			}
			if r.schedule(rec, now); r.places[at].rec != nil {
				r.enqueue(rec)
			}
		}
		if n == len(due) {
			delete(r.due, r.second)
			r.second++
		} else {
			r.due[r.second] = due[n:]
		}
	}
}

// remove forgets a reservation whose end has come, or whose customer was erased.
func (r *Reservations) remove(at uint32) {
	rec := r.places[at].rec
	if rec != nil {
		r.detach(rec)
	} else {
		rec = r.scratch.empty()
		r.frozen.take(r.places[at].call, at, rec)
	}
	if r.draft == nil {
		r.reportUnmatched(rec)
	}
	if rec.Request != reservations.Reserve {
		r.keyed[budgetOf(rec.Request)]--
	}
	r.states[rec.state]--
	r.places[at], r.free = place{}, append(r.free, at)
	r.held.Add(-1)
	if r.held.Load() == 0 && r.draft == nil { // a flood is over: do not keep its memory
		r.places, r.free, r.frozen, r.scratch = make([]place, 1), nil, frozenRecords{}, scratch{}
		r.dirty, r.queue, r.families = nil, nil, make(map[family]*reservation)
		r.byHash, r.unapplied = map[uint64]*reservation{}, make(map[*reservation]struct{})
	}
}

// enqueue has a reservation reviewed at the next tick.
func (r *Reservations) enqueue(rec *reservation) {
	if !rec.queued {
		rec.queued = true
		r.queue = append(r.queue, rec)
	}
}

// touch notes that the next round is to send a reservation. charged: the bucket bears more for it.
func (r *Reservations) touch(rec *reservation, charged bool) {
	p := &r.places[rec.place]
	p.charged = p.charged || charged
	if !p.dirty {
		p.dirty = true
		r.dirty = append(r.dirty, rec.place)
	}
}

// note follows a change of any origin.
func (r *Reservations) note(rec *reservation, local int64) {
	rec.changed = local
	r.updateSums(rec)
	r.resave(rec)
	r.enqueue(rec)
}

// restate counts a reservation under the state that it has come to.
func (r *Reservations) restate(rec *reservation, now int64) {
	state := reservationOpen
	_, settled := rec.Used()
	switch {
	case !rec.Known():
		state = reservationWaiting
	case settled:
		state = reservationSettled
	case now > rec.ID.Deadline() || rec.duplicate:
		state = reservationFreed
	}
	if rec.isFinished() {
		r.shares.forget(rec)
	} else if rec.Known() {
		r.shares.count(rec, state == reservationOpen && rec.Cost > 0 && !r.isSkipped(rec))
		rec.listUnsettled(!rec.isFinal())
		r.updateSums(rec)
	}
	if rec.Known() && !rec.linked {
		r.link(rec, now)
	}
	r.states[rec.state]--
	r.states[state]++
	rec.state, r.places[rec.place].keyed = state, rec.Tagged()
}

// inStates is how many there are in each state.
func (r *Reservations) inStates() [reservationStates]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	states := r.states
	states[reservationSettled] -= r.keyed[keysBudget] + r.keyed[resetsBudget]
	return states
}
